"""Every type and encoding goes between a node and Redis 8.8 or Valkey 9.1, in both directions and by every route."""

import subprocess
import sys
from pathlib import Path

import pytest
from shardkv_cli.exits import Failure
from shardkv_cli.live.snapshot import Restores

from tests.support.differential import requests_of
from tests.support.oracle import SETTINGS, Redis, Redis88, Valkey
from tests.support.processes import Node, Server, wait_for
from tests.support.replication import fill, link_to, replication
from tests.support.wire import Client
from tests.wire.admin.following import bring, lone
from tests.wire.disk.redis88_content import COMMON, REDIS_ONLY, contents

pytestmark = [pytest.mark.wire, pytest.mark.extended]

OPTIONS = {**SETTINGS, "repl_diskless_sync_delay": 0}
PAIRS = pytest.mark.parametrize(("old", "new"), [(Redis88, Node), (Node, Redis88), (Valkey, Node), (Node, Valkey)])


def write(client: Client, turn: int, *kinds: type[Server]) -> None:
    """Values of all kinds that both servers know."""
    fill(client, turn, 10)
    for words in requests_of((COMMON if Valkey in kinds else COMMON + REDIS_ONLY).replace("@", str(turn))):
        client.must(*words)


def agree(one: Client, two: Client) -> bool:
    """For ``wait_for``, which then shows the difference."""
    assert contents(one) == contents(two)
    return True


@PAIRS
def test_a_replica_gets_everything(old: type[Server], new: type[Server]) -> None:
    with old(**OPTIONS) as primary, new(**OPTIONS) as replica, primary.client() as one, replica.client() as two:
        write(one, 0, old, new)
        link_to(primary, two)
        write(one, 1, old, new)
        wait_for(lambda: agree(one, two), 20)
        assert replication(two, "stats")["unexpected_error_replies"] == "0"


@pytest.mark.parametrize(("old", "new"), [(Redis88, Node), (Node, Redis88), (Valkey, Node)])
@pytest.mark.parametrize("form", ["rdb", "aof", "aof-of-commands"])
def test_files_and_payloads(old: type[Server], new: type[Server], form: str, tmp_path: Path) -> None:
    options = OPTIONS | {"dir": str(tmp_path), "appendonly": "no" if form == "rdb" else "yes"}
    with old(**options, aof_use_rdb_preamble="yes" if form == "aof" else "no") as server, server.client() as client:
        write(client, 0, old)
        client.must("SAVE" if form == "rdb" else "BGREWRITEAOF")
        wait_for(lambda: replication(client, "persistence")["aof_rewrite_in_progress"] == "0", 20)
        if form != "rdb":
            write(client, 1, old)
        before = contents(client)
        payloads = [(key, max(client("PEXPIRETIME", key), 0), client("DUMP", key)) for key in before]
    with new(**options) as server, server.client() as client:
        assert contents(client) == before
        client.must("FLUSHALL")
        for payload in payloads:
            client.must("RESTORE", *payload, "ABSTTL")
        assert contents(client) == before


@PAIRS
def test_a_live_import_brings_everything(old: type[Server], new: type[Server], tmp_path: Path) -> None:
    with old(**OPTIONS) as source, new(**OPTIONS) as target, source.client() as one, target.client() as two:
        write(one, 0, old, new)
        places = [f"redis://127.0.0.1:{source.port}", "--to", f"127.0.0.1:{target.port}"]
        command = [sys.executable, "-m", "shardkv_cli.admin", "import", *places, "--yes", "--position", tmp_path / "at"]
        with subprocess.Popen(list(map(str, command)), stdin=subprocess.DEVNULL) as importing:
            try:
                wait_for(lambda: agree(one, two), 40)
                write(one, 1, old, new)
                wait_for(lambda: agree(one, two), 20)
            finally:
                importing.kill()


@pytest.mark.parametrize("kind", [Redis, Redis88, Valkey])
def test_a_live_import_gives_each_server_its_form_of_a_disputed_stream(kind: type[Server], tmp_path: Path) -> None:
    with Node(**OPTIONS) as source, lone(kind) as target, source.client() as one, target.client() as two:
        for length in (1, 16_378, 2):
            one.must("XADD", "events", "*", "body", b"x" * length)
        assert bring(source, target, tmp_path / "at", "--hold", "1").returncode == 0
        assert two("XRANGE", "events", "-", "+") == one("XRANGE", "events", "-", "+")


def test_a_snapshot_that_valkey_takes_during_a_slot_import(tmp_path: Path) -> None:
    options = OPTIONS | {"cluster_enabled": "yes"}
    with (
        Valkey(**options) as one,
        Valkey(**options, dir=str(tmp_path)) as two,
        one.client() as source,
        two.client() as target,
    ):
        source.must("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        target.must("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        source.must("CLUSTER", "MEET", two.host, two.port)
        wait_for(lambda: all(b"state:ok" in side.must("CLUSTER", "INFO") for side in (source, target)), 30)
        source.must("SET", "b", "migrating")
        target.must("SET", "a", "owned")
        source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
        source.must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 1, 5, 3300, 3301, "NODE", target.must("CLUSTER", "MYID"))
        wait_for(lambda: target.must("SAVE") and b"migrating" in (tmp_path / "dump.rdb").read_bytes(), 30)
        with (tmp_path / "dump.rdb").open("rb") as file, pytest.raises(Failure, match="when resharding has finished"):
            next(iter(Restores(file)))
        with Node(**OPTIONS, preload_file=f"rdb:{tmp_path / 'dump.rdb'}") as node, node.client() as client:
            assert client("KEYS", "*") == target("KEYS", "*") == [b"a"]
            link_to(two, client)
            source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)
            wait_for(lambda: target("SET", "{b}later", 1) == "OK", 30)
            wait_for(lambda: agree(target, client), 20)
