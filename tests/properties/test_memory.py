"""The count of memory is exact after any request, and nothing outlives its key."""

import re
from random import Random

import pytest

from shardkv.extensions import PURE
from tests.properties.embedding_requests import a_request
from tests.support.accounting import assert_counted
from tests.support.engine_client import EngineClient, FastPathClient

from . import handler_requests

#: Requests that put keys into schedules, or change objects without a write that is reported.
MORE = """
HSETEX session EX 900 FIELDS 1 token <long> | HEXPIRE large-hash 900 FIELDS 2 1 2 | HEXPIRE hash 900 FIELDS 1 f
HPEXPIRE large-hash 1 FIELDS 1 3 | HGET large-hash 3 | HPERSIST hash FIELDS 1 f | COPY session hash REPLACE
RENAME session moved | SET moved text | SUNIONSTORE array set other | MOVE ring 3 | XADD stream IDMP p i * f v
XGROUP CREATECONSUMER stream g d | XAUTOCLAIM stream g d 0 0 | RPUSH queue <long> <long> <long> | LSET queue 1 x
LREM queue 1 <long> | LINSERT queue BEFORE x <long> | LMOVE queue list LEFT RIGHT | LPOP queue 2 | SWAPDB 0 3
VADD vectors VALUES 2 1 2 a SETATTR {} | VADD vectors VALUES 2 2 1 b | VREM vectors a | APPEND grown <long>
"""
REQUESTS = [
    *(words for words in handler_requests.INDEPENDENT if words[0] not in ("EVAL", "EVAL_RO", "WATCH")),
    *(line.replace("<long>", "v" * 5000).split() for line in re.split(r"\||\n", MORE.strip())),
]
ENDINGS = {
    "deleted": lambda key: ("DEL", key),
    "overwritten": lambda key: ("SET", key, "v", "PX", 1),
    "expired": lambda key: ("PEXPIRE", key, 1),
    "flushed": lambda key: ("FLUSHDB",),
}


def used_memory(kv: EngineClient) -> int:
    """Without what scripts and indexes keep, which does not belong to keys."""
    found = re.search(r"used_memory:(\d+)", kv("INFO", "memory"))
    assert found is not None
    return int(found[1]) - sum(size() for size in kv.engine.keys.memory.footprint.overheads)


@pytest.mark.parametrize("ending", [*ENDINGS, "evicted"])
@pytest.mark.parametrize("client", [EngineClient] if PURE else [EngineClient, FastPathClient])
def test_used_memory_is_what_it_was_once_all_keys_are_gone(client: type[EngineClient], ending: str, seed: int) -> None:
    kv, rng = client(), Random(seed)
    empty = used_memory(kv)
    handler_requests.fill(kv)
    kv("MSET", *(word for number in range(1100) for word in (f"{{crowded}}{number}", number)))
    for words in rng.sample(REQUESTS, len(REQUESTS)):
        kv.pipeline(words, a_request(rng))
        if rng.random() < 0.05:
            kv.wait(1)
            assert_counted(kv)
    for database in kv.engine.keys.databases.opened:
        database.check()
        kv("SELECT", database.index)
        if ending == "evicted":
            kv(
                "CONFIG",
                "SET",
                "maxmemory",
                1,
                "maxmemory-policy",
                "allkeys-random",
                "maxmemory-eviction-tenacity",
                100,
            )
        else:
            kv.pipeline(*map(ENDINGS[ending], list(database)))
        kv.wait(2)
        kv("EXISTS", "none", *database)
        assert database.size == len(database.hash_times) == len(database.extended) == 0
    kv.engine.keys.databases.free(lambda: False)
    assert used_memory(kv) == empty
