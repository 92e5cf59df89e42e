"""``restore`` and live ``import`` turn every key of a snapshot into a RESTORE request."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest
from shardkv_cli.commands.restore import restores_of
from shardkv_cli.live.servers import PORTION_BYTES
from shardkv_cli.live.snapshot import Restores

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
    assert [(database, request[1]) for database, _, request in restores_of(file)] == [(0, b"large"), (1, b"last")]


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
