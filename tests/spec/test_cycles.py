"""Requests leave no reference cycles for the garbage collector."""

from __future__ import annotations

import gc

import pytest

from tests.support.engine_client import EngineClient

FAILING = {
    "in a transaction": [("MULTI",), ("LPUSH", "a", "x"), ("EXEC",)],
    "in a script": [("EVAL", "return redis.call('LPUSH', KEYS[1], 'x')", 1, "a")],
    "caught by a script": [("EVAL", "return redis.pcall('LPUSH', KEYS[1], 'x')", 1, "a")],
    "alone": [("LPUSH", "a", "x")],
}


@pytest.mark.parametrize("requests", FAILING.values(), ids=FAILING)
def test_errors_leave_no_cycles(kv: EngineClient, requests: list[tuple[str | int, ...]]) -> None:
    kv("SET", "a", "1")
    kv.pipeline(*requests)  # warm up one-time allocations
    gc.collect()
    gc.disable()
    try:
        for _ in range(10):
            assert b"WRONGTYPE" in kv.pipeline(*requests)
        assert gc.collect() == 0
    finally:
        gc.enable()
