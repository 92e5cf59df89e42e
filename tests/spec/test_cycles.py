"""Requests leave no reference cycles for the garbage collector."""

import gc
from types import FrameType

import pytest

from tests.support.engine_client import EngineClient

FAILING = {
    "in a transaction": [("MULTI",), ("LPUSH", "a", "x"), ("EXEC",)],
    "in a script": [("EVAL", "return redis.call('LPUSH', KEYS[1], 'x')", 1, "a")],
    "caught by a script": [("EVAL", "return redis.pcall('LPUSH', KEYS[1], 'x')", 1, "a")],
    "alone": [("LPUSH", "a", "x")],
}


def is_of_the_engine(item: object) -> bool:
    """Whether an object or a frame belongs to the library. Threads of other tests may make garbage too."""
    module = item.f_globals.get("__name__") if isinstance(item, FrameType) else type(item).__module__
    return str(module).startswith("shardkv.")


@pytest.mark.parametrize("requests", FAILING.values(), ids=FAILING)
def test_error_replies_leave_no_reference_cycles(kv: EngineClient, requests: list[tuple[str | int, ...]]) -> None:
    kv("SET", "a", "1")
    kv.pipeline(*requests)  # warm up one-time allocations
    while gc.collect():  # finalizers of earlier tests' objects can release further cycles
        pass
    gc.disable()
    gc.set_debug(gc.DEBUG_SAVEALL)
    try:
        for _ in range(10):
            assert b"WRONGTYPE" in kv.pipeline(*requests)
        gc.collect()
        assert not [item for item in gc.garbage if is_of_the_engine(item)]
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
        gc.enable()
