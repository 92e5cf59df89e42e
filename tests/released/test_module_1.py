"""A module written for version 1 of the interface runs unchanged, and its data load."""

from shardkv.testing import check_module
from tests.released.module_1.frozen import module
from tests.support.engine_client import EngineClient

#: DUMP after ``SEEN.ADD a ada SIZE 16``.
PAYLOAD = bytes.fromhex("0781b1e7a7f9b8adb0010207051000000400400000040040000004040040000a00bd94d2a04ab8d6dc")


def test_the_frozen_module_passes_the_checks() -> None:
    check_module(module, ["SEEN.ADD a ada SIZE 16", "SEEN.HAS a ada"])


def test_a_value_of_the_frozen_module_loads() -> None:
    kv = EngineClient()
    kv.engine.modules.add(module)
    kv("RESTORE", "a", 0, PAYLOAD)
    assert [kv("SEEN.HAS", "a", name) for name in ("ada", "bob")] == [1, 0]
