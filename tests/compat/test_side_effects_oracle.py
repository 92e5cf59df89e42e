"""A request marks keys as used, and is counted by INFO, as in Redis."""

import pytest

from tests.support.engine_client import EngineClient
from tests.support.oracle import Redis88
from tests.support.side_effects import WRAPPERS, WRONG_VALUE, may_wait, pipeline_of, side_effects, situations

pytestmark = pytest.mark.extended


#: Redis looks their key up a second time, which an LFU counter shows.
LOOKED_UP_TWICE = (b"BZPOPMIN", b"BZPOPMAX", b"BZMPOP", b"BLMOVE", b"BRPOPLPUSH")


def may_differ(policy, setup, words):
    name = words[0]
    # The type of the key bm, and these options, came after Redis 8.8.
    is_later = b"bm" in words or b"MAXSIZE" in words or (name == b"MOVE" and len(words) > 3)
    # Redis 8.8 starts the counter of a renamed key anew. Earlier versions keep it, and so does shardkv.
    counts_otherwise = policy.endswith("lfu") and name in (*LOOKED_UP_TWICE, b"RENAME", b"RENAMENX")
    # Redis makes one more lookup before it finds these errors.
    is_invalid = name == b"XAUTOCLAIM" and words[-1] in (b"x", b"nonsense")
    is_invalid |= name in (b"SET", b"SMOVE") and any(each[-1] == WRONG_VALUE for each in setup)
    # XREADGROUP counts one hit less than Redis when it reads a consumer's history.
    return is_later or counts_otherwise or is_invalid or name == b"XREADGROUP"


@pytest.mark.parametrize(
    ("policy", "wrapper"), [*(("allkeys-lfu", wrapper) for wrapper in WRAPPERS), ("allkeys-lru", "alone")]
)
def test_the_side_effects_are_those_of_redis(policy, wrapper):
    differences, engine = [], pipeline_of(EngineClient())
    with Redis88(save="") as server, server.client() as redis:
        known = {name.upper() for name in redis("COMMAND", "LIST")}
        for setup, words in situations():
            is_known = known.issuperset(each[0] for each in (*setup, words))
            if is_known and not (may_differ(policy, setup, words) or (may_wait(words) and wrapper == "alone")):
                requests = WRAPPERS[wrapper](words)
                ours, theirs = (side_effects(each, policy, setup, requests, words) for each in (engine, redis.pipeline))
                differences += [(words, ours - theirs, theirs - ours)] * (ours != theirs)
    assert differences == []
