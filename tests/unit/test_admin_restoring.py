"""``restore`` and live ``import`` turn every key of a snapshot into a RESTORE request."""

from pathlib import Path
from random import Random

import pytest
from shardkv_cli.files.check_backup import verify
from shardkv_cli.live.servers import PORTION_BYTES
from shardkv_cli.live.snapshot import Restores
from shardkv_cli.restoration.chosen_keys import ChosenKeys, KeyFilter, end_of

from shardkv.config import Config
from shardkv.persist.rdb.writer import Snapshot
from tests.support.engine_client import BEGIN, EngineClient


@pytest.fixture(params=[1 << 18, 1 << 20])
def file(tmp_path: Path, request: pytest.FixtureRequest) -> Path:
    """A value that ends just after a chunk boundary, and one more key. The reader may yield both only at the end of
    the input, because it waits for an incomplete large value to grow by half."""
    kv = EngineClient()
    kv("SET", "large", b"x" * (request.param + 1000))
    kv("SELECT", 1)
    kv("SET", "last", "value")
    return snapshot_of(kv, tmp_path)


def snapshot_of(kv: EngineClient, folder: Path) -> Path:
    config = Config()
    config.rdbcompression = False
    path = folder / "dump.rdb"
    path.write_bytes(b"".join(Snapshot(kv.engine.keys.databases, config, BEGIN, [], [])))
    return path


def test_restore_keeps_the_keys_from_a_large_value_to_the_end_of_the_file(file: Path) -> None:
    chosen = ChosenKeys(file.parent, verify(file.parent).intact, KeyFilter())
    assert [portion[:2] for portion in chosen.portions()] == [(0, [b"large"]), (1, [b"last"])]


def test_restore_leaves_out_an_empty_value_as_a_server_does(tmp_path: Path) -> None:
    empty_hash = b"\x10\x05empty\x07\x07\0\0\0\0\0\xff"
    (tmp_path / "dump.rdb").write_bytes(b"REDIS0010" + empty_hash + b"\0\x01k\x01v\xff" + bytes(8))
    chosen = ChosenKeys(tmp_path, verify(tmp_path).intact, KeyFilter())
    assert (chosen.total, [portion.keys for portion in chosen.portions()]) == (1, [[b"k"]])


def test_restore_keeps_a_blessing_and_still_knows_when_the_key_ends(tmp_path: Path) -> None:
    expiry = b"\xfc" + (77).to_bytes(8, "little")
    (tmp_path / "dump.rdb").write_bytes(b"REDIS0017" + expiry + b"\xf1\0\x01k\x01v\xff" + bytes(8))
    [(_, _, [request])] = ChosenKeys(tmp_path, verify(tmp_path).intact, KeyFilter()).portions()
    assert (b"\xf1\0\x01v" in request, end_of(request)) == (True, 77)


def test_import_keeps_the_keys_from_a_large_value_to_the_end_of_the_file(file: Path) -> None:
    with file.open("rb") as source:
        assert [portion[:2] for portion in Restores(source)] == [(0, [b"large"]), (1, [b"last"])]


def test_import_sends_large_values_in_portions_of_megabytes(tmp_path: Path) -> None:
    """Each portion waits for two round trips to the target."""
    kv = EngineClient()
    for number in range(300):
        kv("SET", number, Random(number).randbytes(20_000))
    with snapshot_of(kv, tmp_path).open("rb") as source:
        sizes = [sum(map(len, portion.requests)) for portion in Restores(source)]
    assert [size // PORTION_BYTES for size in sizes] == [1, 0]
