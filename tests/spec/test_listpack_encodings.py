"""Small collections lie in their keys' entries, whichever code has used them."""

import pytest

from shardkv.commands.server.digest import digest_all
from shardkv.extensions import PURE
from shardkv.keyspace.database import CHECKED_OUT_MAX
from tests.support.engine_client import EngineClient

pytestmark = pytest.mark.skipif(PURE, reason="the plain key table embeds nothing")

#: A request that makes a key, and one that only Python carries out.
USES = [
    (("RPUSH", "a", "b"), ("LINSERT", "BEFORE", "b", "c")),
    (("SADD", "a", "b"), ("SPOP", 1)),
    (("SADD", 1, 2), ("SRANDMEMBER", -2)),
    (("ZADD", 1, "a"), ("ZADD", "INCR", 1, "b")),
    (("HSET", "a", "b"), ("HEXPIRE", 100, "FIELDS", 1, "a")),
    (("HSET", "a", "b" * 500), ("HSETEX", "FIELDS", 1, "c", "d")),
]


def objects(kv: EngineClient) -> int:
    return sum(kv.db.values[slot].objects for slot in kv.db.live)


def test_commands_leave_a_bounded_number_of_collections_checked_out(kv: EngineClient) -> None:
    for number in range(120):
        for name, *words in USES[number % len(USES)]:
            kv(name, number, *words)
        assert objects(kv) <= CHECKED_OUT_MAX
    digest = digest_all([kv.db])
    kv.db.check_in(CHECKED_OUT_MAX)
    assert (objects(kv), digest_all([kv.db])) == (0, digest)


def test_lpop_embeds_a_list_again_once_it_has_shrunk(kv: EngineClient) -> None:
    kv("RPUSH", "list", *["x" * 100] * 200)
    kv.db.check_in(CHECKED_OUT_MAX)
    assert objects(kv) == 1
    for _ in range(190):
        kv("LPOP", "list")
    kv.db.check_in(CHECKED_OUT_MAX)
    assert (objects(kv), kv("OBJECT", "ENCODING", "list"), kv("LLEN", "list")) == (0, "listpack", 10)


def test_set_over_a_checked_out_list_survives_the_check_in(kv: EngineClient) -> None:
    kv("RPUSH", "key", "a")
    kv("LINSERT", "key", "AFTER", "a", "b")
    kv("SET", "key", "x" * 2000)
    kv.db.check_in(CHECKED_OUT_MAX)
    assert (kv("GET", "key"), list(kv.db.checked_out)) == ("x" * 2000, [])


@pytest.mark.parametrize("kind", ["hash", "set", "zset"])
def test_listpack_limits_are_capped_at_what_a_listpack_can_count(kv: EngineClient, kind: str) -> None:
    kv("CONFIG", "SET", f"{kind}-max-listpack-entries", 10**6, f"{kind}-max-listpack-value", 10**6)
    add = {"hash": ("HSET", "x"), "set": ("SADD",), "zset": ("ZADD", 1)}[kind]
    kv(add[0], "long", *add[1:], "y" * 16_000)
    assert kv("OBJECT", "ENCODING", "long") == "listpack"
    kv(add[0], "longer", *add[1:], "y" * 16_001)
    kv(add[0], "many", *(word for number in range(10_001) for word in (*add[1:], f"m{number}")))
    assert "listpack" not in (kv("OBJECT", "ENCODING", "longer"), kv("OBJECT", "ENCODING", "many"))


def test_rpush_accepts_more_elements_than_a_listpack_can_count(kv: EngineClient) -> None:
    assert kv("RPUSH", "list", *[""] * 70_000) == kv("LLEN", "list") == 70_000
