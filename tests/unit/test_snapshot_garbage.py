"""A full sync that breaks off leaves no cycle of references, which a node would never collect."""

import gc
import weakref

import pytest
from shardkv_node.disk.own_files import OwnFiles
from shardkv_node.replication.replica_intake import Intake

from tests.support.engine_client import EngineClient

HALF_A_SNAPSHOT = b"REDIS0011\xfe\x00\x00\x01k\x3fhalf of the value"


@pytest.mark.parametrize("loading", ["disabled", "swapdb"])
def test_the_received_bytes_are_freed_without_the_collector(tmp_path, monkeypatch, loading):
    monkeypatch.chdir(tmp_path)
    kv = EngineClient()
    kv("SET", "old", 1)
    kv("CONFIG", "SET", "repl-diskless-load", loading)
    gc.disable()
    try:
        intake = Intake(kv.engine, OwnFiles(kv.engine, print), None, print, same_history=False)
        intake.take(HALF_A_SNAPSHOT)
        parts = [weakref.ref(part) for part in (intake, intake.loader.reader, intake._parser.reader)]
        intake.close()
        del intake
        assert [part() for part in parts] == [None] * 3
    finally:
        gc.enable()
