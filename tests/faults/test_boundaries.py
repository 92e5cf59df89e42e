"""A random sample of the edge values that ``make faults`` tries in full."""

import gc
from types import FrameType

import pytest

from tests.faults.boundaries.cases import KEYS, command_examples
from tests.faults.boundaries.checking import faults, sample
from tests.support.engine_client import EngineClient


@pytest.mark.wire
@pytest.mark.parametrize(
    ("mode", "count"), [("plain", 150), ("production", 60), ("logged", 150), ("options", 30), ("cluster", 50)]
)
def test_edge_values_are_served_or_refused(mode: str, count: int, seed: int) -> None:
    assert list(faults(mode, sample(mode, seed, count))) == []


def test_error_replies_leave_no_frames_to_the_cycle_collector() -> None:
    """Such frames would keep their requests in memory: a node never collects its oldest generation."""
    kv = EngineClient()
    kv.pipeline(["HSET", "h", "f", "text"], ["SET", "s", "text"], ["TOPK.RESERVE", "tk", 2])
    requests = [[b"HINCRBY", b"h", b"f", b"1"], [b"TOPK.INCRBY", b"tk", b"a", b"x"]]
    for example in command_examples():
        if example.setup:
            words = example.words
            requests.append([b"s" if word.decode("latin-1") in KEYS else word for word in words])
            requests.append([b"x" if word.isdigit() else word for word in words])
    kv.pipeline(["MULTI"], *requests, ["DISCARD"])
    gc.collect()
    gc.set_debug(gc.DEBUG_SAVEALL)
    try:
        for words in requests:
            kv.pipeline(["MULTI"], ["SET", "s", "text"], words, ["EXEC"])
        gc.collect()
        kept = {found.f_code.co_qualname for found in gc.garbage if isinstance(found, FrameType)}
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
    assert kept == set()
