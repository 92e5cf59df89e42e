"""The compiled key tables know the peak of a collection that has grown and shrunk between two measurements."""

import pytest

from tests.support.engine_client import EngineClient, FastPathClient


@pytest.mark.parametrize("kind", [EngineClient, FastPathClient])
@pytest.mark.parametrize(("add", "take"), [("RPUSH", "LPOP"), ("SADD", "SPOP")])
def test_a_queue_that_was_filled_and_drained_counts(kind: type[EngineClient], add: str, take: str) -> None:
    kv = kind()
    memory = kv.engine.keys.memory
    memory.measure()
    before = memory.footprint.used
    kv.pipeline(*([add, "jobs", f"{job:2}" * 2**19] for job in range(20)), *[[take, "jobs"]] * 20)
    memory.measure()
    assert memory.footprint.used - before < 2**20
    assert 20 * 2**20 <= memory.footprint.peak - before < 24 * 2**20
