"""BACKUP, ``preload-file`` and ``aof-load-corrupt-tail-max-size``."""

from collections.abc import Callable
from pathlib import Path

import pytest
from shardkv_testing import ServerFault

from tests.support.oracle import Redis88
from tests.support.processes import Node, wait_for
from tests.support.replication import fill, link_to
from tests.support.wire import Client, request

pytestmark = pytest.mark.wire

Start = Callable[..., Node]


def reach(client: Client, state: bytes) -> None:
    """Wait until the backup is in a state."""
    wait_for(lambda: client.must("BACKUP", "STATUS")[1] == state, 20)


@pytest.mark.parametrize("appendonly", ["no", "yes"])
@pytest.mark.extended
def test_a_backup_restores_the_moment_of_its_seal(start_node: Start, appendonly: str, tmp_path: Path) -> None:
    with start_node(appendonly=appendonly, enable_debug_command="yes").client() as client:
        fill(client, 0, 10)
        client.pipeline([("MULTI",), ("INCR", "n"), ("BACKUP", "START"), ("INCR", "n"), ("EXEC",)])
        reach(client, b"incrementing")
        assert len(client.must("BACKUP", "LIST")) == 1
        fill(client, 1, 10)
        client.must("BGREWRITEAOF")
        client.pipeline([("INCR", "n"), ("BACKUP", "SEAL"), ("SET", "late", 1)])
        client.must("DEL", "late")
        digest, manifest = client.must("DEBUG", "DIGEST"), Path(client.must("BACKUP", "LIST")[-1].decode())
    options = {"dir": str(tmp_path), "appendonly": appendonly, "save": "3600 1", "enable_debug_command": "yes"}
    with Node(**options) as former, former.client() as client:
        client.must("SET", "former", 1)
    for more in ({"preload_file": f"aof:{manifest}"}, {}):
        with Node(**options, **more) as restored, restored.client() as client:
            assert client.must("DEBUG", "DIGEST") == digest
            if appendonly == "no":
                client.must("SAVE")
    options |= {"dir": str(manifest.parents[1]), "appendonly": "yes", "appenddirname": "backupdir"}
    with Redis88(**options) as redis, redis.client() as client:
        assert client.must("DEBUG", "DIGEST") == digest


def test_a_backup_that_ends_otherwise_leaves_no_files(start_node: Start, tmp_path: Path) -> None:
    folder = tmp_path / "backupdir"
    with start_node(dir=str(tmp_path), rdb_key_save_delay=60_000_000).client() as client:
        client.must("MSET", "a", 1, "b", 2)
        client.must("BACKUP", "START")
        reach(client, b"snapshotting")
        for verb in ("START", "SEAL", "CLEANUP"):
            assert client("BACKUP", verb).text.endswith("but the backup is snapshotting")
        client.must("BACKUP", "ABORT")
        assert not list(folder.iterdir())
        client.must("CONFIG", "SET", "rdb-key-save-delay", 0, "backup-sealed-ttl", 1)
        client.must("BACKUP", "START")
        reach(client, b"incrementing")
        link_to(start_node(repl_diskless_sync_delay=0), client)
        assert b"full sync" in client.must("BACKUP", "STATUS")[3]
        client.must("BACKUP", "START")
        reach(client, b"incrementing")
        client.must("BACKUP", "SEAL")
        reach(client, b"idle")
        (folder / "foreign").touch()
        assert "not empty" in client("BACKUP", "START").text
        client.must("BACKUP", "CLEANUP")
        assert [path.name for path in folder.iterdir()] == ["foreign"]


@pytest.mark.parametrize("content", [None, b"", b"REDIS0012", request("SET", "a", 1)[:-3]])
def test_a_bad_preload_file_stops_the_start(start_node: Start, content: bytes | None, tmp_path: Path) -> None:
    path = tmp_path / "damaged"
    if content is not None:
        path.write_bytes(content)
    with pytest.raises(ServerFault, match="damaged") as raised:
        start_node(preload_file=f"aof:{path}")
    assert "Traceback" not in str(raised.value)
    assert content is None or path.read_bytes() == content


def test_a_corrupt_tail_is_cut_only_within_the_limit(start_node: Start, tmp_path: Path) -> None:
    sound, tail = request("SET", "a", 1), request("MULTI") + request("SET", "b", 1) + b"?" * 50
    (tmp_path / "appendonly.aof").write_bytes(sound + tail)
    with pytest.raises(ServerFault, match="Bad file format"):
        start_node(dir=str(tmp_path), appendonly="yes", aof_load_corrupt_tail_max_size=len(tail) - 1)
    with start_node(dir=str(tmp_path), appendonly="yes", aof_load_corrupt_tail_max_size=len(tail)).client() as client:
        assert client("KEYS", "*") == [b"a"]
        client.must("SAVE")
    assert (tmp_path / "appendonlydir" / "appendonly.aof").read_bytes() == sound
    with start_node(preload_file=f"rdb:{tmp_path}/dump.rdb").client() as client:
        assert client("KEYS", "*") == [b"a"]
