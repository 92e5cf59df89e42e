"""A replica hides the expired fields and members that its primary has not deleted yet, without copying the others."""

import pytest

from shardkv.values.timed import TimedCollection
from tests.support.engine_client import EngineClient
from tests.support.lines import ask

READS = (
    "SINTER few s; SINTER s s; SINTERCARD 2 s few LIMIT 2; SDIFF few s; SDIFF s few; SDIFFCARD 2 s few LIMIT 3; "
    "SUNION s few; SUNIONCARD 2 s few; SMEMBERS s; SCARD s; SORT_RO s; SRANDMEMBER s 900; "
    "HGETALL h; HKEYS h; HVALS h; HLEN h; HRANDFIELD h 900 WITHVALUES"
)
SIZE = 600


def with_expired(count, *, is_replica):
    kv = EngineClient()
    kv("SADD", "few", 0, 1, SIZE - 1, SIZE)
    kv.pipeline(*(words for name in range(SIZE) for words in (["SADD", "s", name], ["HSET", "h", name, name])))
    for names, milliseconds in (range(0, SIZE, 2), 9000), (range(count), 5):
        kv("SPEXPIRE", "s", milliseconds, "MEMBERS", len(names), *names)
        kv("HPEXPIRE", "h", milliseconds, "FIELDS", len(names), *names)
    if is_replica:
        kv.engine.replication.replicate_from("primary", 1)
    kv.wait(10)
    return kv


def sorted_replies(kv):
    return [sorted(reply) if isinstance(reply, list) else reply for reply in ask(kv, READS)]


@pytest.mark.parametrize("expired", [1, SIZE - 1, SIZE])
def test_a_replica_answers_as_its_primary(expired, monkeypatch):
    primary, replica = (with_expired(expired, is_replica=role) for role in (False, True))
    monkeypatch.setattr(TimedCollection, "copy", lambda self: pytest.fail("the value was copied"))
    assert sorted_replies(replica) == sorted_replies(primary)
    left = set(primary("SMEMBERS", "s"))
    for drawn in ask(replica, "SRANDMEMBER s 3; SRANDMEMBER s -20; HRANDFIELD h 300; HRANDFIELD h -20 WITHVALUES"):
        assert set(drawn) <= left
        assert bool(drawn) == bool(left)
    for _, found in ask(replica, "SSCAN s 0 COUNT 9999; HSCAN h 0 COUNT 9999"):
        assert set(found) == left
    assert len(replica.db.view(b"s")) == len(replica.db.view(b"h")) == SIZE
