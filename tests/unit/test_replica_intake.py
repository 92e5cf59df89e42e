"""The ways in which a replica takes a snapshot: each gives the same data, and none loses any to a bad one."""

from contextlib import closing
from pathlib import Path

import pytest
from shardkv_node.disk.own_files import OwnFiles
from shardkv_node.replication.replica_intake import Intake, IntakeFault

from shardkv.config import Config
from shardkv.persist.rdb.payload import sealed
from shardkv.persist.rdb.writer import Snapshot
from tests.support.engine_client import BEGIN, EngineClient

WAYS = pytest.mark.parametrize(
    ("load", "has_data"), [("disabled", True), ("disabled", False), ("swapdb", True), ("on-empty-db", False)]
)


def client_with(**options: object) -> EngineClient:
    config = Config()
    for name, value in {"enable_debug_command": "yes", "maxmemory_policy": "allkeys-lfu", **options}.items():
        config.assign(getattr(Config, name), value)
    return EngineClient(config=config)


def primary() -> EngineClient:
    client = client_with(rdbcompression=False)
    client("XADD", "stream", "1-1", "field", "value")
    client("SADD", "large", *(f"member:{number}" for number in range(2000)))
    client("SELECT", 3)
    client("RESTORE", "hot", 0, sealed(b"\0\4text"), "FREQ", 200)
    return client


def snapshot_of(client: EngineClient, *remarks: tuple[bytes, bytes]) -> bytes:
    return b"".join(Snapshot(client.engine.keys.databases, client.engine.config, BEGIN, remarks))


def replica(folder: Path, load: str, has_data: bool, **options: object) -> EngineClient:
    client = client_with(dir=str(folder), repl_diskless_load=load, **options)
    (folder / "dump.rdb").write_bytes(b"the old file")
    if has_data:
        client("SET", "old", "data")
    return client


def receive(client: EngineClient, data: bytes) -> None:
    with closing(Intake(client.engine, OwnFiles(client.engine, print), None, print, same_history=False)) as intake:
        for at in range(0, len(data), 1000):
            intake.take(data[at : at + 1000])
        for steps in (intake.prove, intake.steps):
            list(steps())


def without_checksum(data: bytes) -> bytes:
    return data[:-8] + bytes(8)


@WAYS
@pytest.mark.parametrize("prepare", [bytes, without_checksum])
def test_the_keys_arrive_with_their_use_counts(tmp_path, load, has_data, prepare):
    source, client = primary(), replica(tmp_path, load, has_data)
    receive(client, data := prepare(snapshot_of(source)))
    assert client("DEBUG", "DIGEST") == source("DEBUG", "DIGEST")
    client("SELECT", 3)
    assert client("OBJECT", "FREQ", "hot") == 200
    assert [path.read_bytes() for path in tmp_path.iterdir()] == [data if load == "disabled" else b"the old file"]


@WAYS
@pytest.mark.parametrize("rdbchecksum", [True, False])
@pytest.mark.parametrize("fault", ["checksum", "ends too early", "listpack", "no database 99"])
def test_a_bad_snapshot_changes_nothing(tmp_path, load, has_data, rdbchecksum, fault):
    data = snapshot_of(primary())
    bad = {
        "checksum": data.replace(b"text", b"test"),
        "ends too early": data[:-20],
        "listpack": without_checksum(data.replace(b"\x85value", b"\x8fvalue")),
        "no database 99": snapshot_of(primary(), (b"repl-stream-db", b"99")),
    }[fault]
    client = replica(tmp_path, load, has_data, rdbchecksum=rdbchecksum)
    before = client("DEBUG", "DIGEST")
    with pytest.raises(IntakeFault, match=fault):
        receive(client, bad)
    assert client("DEBUG", "DIGEST") == before
    assert [path.read_bytes() for path in tmp_path.iterdir()] == [b"the old file"]


def test_an_empty_node_answers_during_the_transfer_and_frees_a_broken_one_in_the_background(tmp_path):
    source, client = primary(), replica(tmp_path, "disabled", has_data=False)
    source("DEBUG", "POPULATE", 5000)
    with closing(Intake(client.engine, OwnFiles(client.engine, print), None, print, same_history=False)) as intake:
        intake.take(snapshot_of(source)[:-9])
        assert client("DBSIZE") == 0
    assert client.engine.keys.databases.open(3).freeing.pending == 5001
