"""Large values are freed incrementally, but their keys disappear at once."""

from collections.abc import Callable

import pytest

from shardkv.keyspace.lazy_free import PIECE, SMALL, allowance
from tests.support.engine_client import EngineClient, Word

MANY = 3 * SMALL


def always() -> bool:
    """An exhausted time budget: a step frees one batch."""
    return True


def never() -> bool:
    """An unlimited time budget."""
    return False


def fill_list(kv: EngineClient) -> None:
    """A large list at ``big``."""
    kv("RPUSH", "big", *(f"{number:0100}" for number in range(MANY)))


def fill_hash(kv: EngineClient) -> None:
    """A large hash whose fields expire."""
    kv("HSET", "big", *(word for number in range(MANY) for word in (number, number)))
    kv("HPEXPIRE", "big", 10_000, "FIELDS", MANY, *range(MANY))


def fill_set(kv: EngineClient) -> None:
    """A large set."""
    kv("SADD", "big", *range(MANY))


def fill_zset(kv: EngineClient) -> None:
    """A large sorted set."""
    kv("ZADD", "big", *(word for number in range(MANY) for word in (number, number)))


def fill_stream(kv: EngineClient) -> None:
    """A large stream, all of it pending."""
    for number in range(1, SMALL + 200):
        kv("XADD", "big", number, "field", number)
    kv("XGROUP", "CREATE", "big", "group", 0)
    kv("XREADGROUP", "GROUP", "group", "me", "STREAMS", "big", ">")


FILL = pytest.mark.parametrize("fill", [fill_list, fill_hash, fill_set, fill_zset, fill_stream])


def steps_to_free(kv: EngineClient) -> int:
    """How many portions it takes."""
    steps = 1
    while kv.db.freeing.step(always):
        steps += 1
    return steps


@FILL
def test_del_frees_a_large_value_in_steps(kv: EngineClient, fill: Callable[[EngineClient], None]) -> None:
    fill(kv)
    assert kv("DEL", "big") == 1
    assert kv("EXISTS", "big") == 0
    assert kv.db.freeing.pending == 1
    fill(kv)  # the name is free at once
    assert steps_to_free(kv) > 3
    assert (kv.db.freeing.pending, kv.db.freeing.freed) == (0, 1)
    assert kv("EXISTS", "big") == 1


@FILL
def test_set_frees_the_overwritten_value_in_steps(kv: EngineClient, fill: Callable[[EngineClient], None]) -> None:
    fill(kv)
    kv("SET", "big", "small")
    assert kv.db.freeing.pending == 1
    kv.db.freeing.step(never)
    assert kv("GET", "big") == "small"
    assert kv.db.freeing.freed == 1


#: Every way to overwrite or delete a value. ``other`` is a string, ``few`` a set.
OVER: tuple[tuple[Word, ...], ...] = (
    ("DEL", "big"),
    ("UNLINK", "big"),
    ("SET", "big", "x"),
    ("SETEX", "big", 100, "x"),
    ("PSETEX", "big", 100_000, "x"),
    ("MSET", "a", "x", "big", "x"),
    ("RENAME", "other", "big"),
    ("COPY", "other", "big", "REPLACE"),
    ("BITOP", "NOT", "big", "other"),
    ("SUNIONSTORE", "big", "none"),
    ("SUNIONSTORE", "big", "few"),
    ("SINTERSTORE", "big", "few"),
    ("SDIFFSTORE", "big", "few"),
    ("ZUNIONSTORE", "big", 1, "few"),
    ("ZINTERSTORE", "big", 1, "few"),
    ("ZDIFFSTORE", "big", 1, "few"),
    ("ZRANGESTORE", "big", "ranked", 0, -1),
    ("GEOSEARCHSTORE", "big", "places", "FROMLONLAT", 15, 37, "BYRADIUS", 500, "km"),
    ("SORT", "few", "ALPHA", "STORE", "big"),
    ("EXPIREAT", "big", 1),
    ("FLUSHALL",),
    ("FLUSHALL", "SYNC"),
    ("FLUSHDB", "ASYNC"),
)


@FILL
@pytest.mark.parametrize("words", OVER, ids=lambda words: "_".join(map(str, words)))
def test_every_way_to_replace_or_delete_a_value_leaves_it_to_be_freed_in_steps(
    kv: EngineClient, fill: Callable[[EngineClient], None], words: tuple[Word, ...]
) -> None:
    kv("SET", "other", "x")
    kv("SADD", "few", "a", "b")
    kv("ZADD", "ranked", 1, "a")
    kv("GEOADD", "places", 13.361389, 38.115556, "a")
    fill(kv)
    kv(*words)
    assert kv.db.freeing.pending >= 1
    assert steps_to_free(kv) > 3


def test_xgroup_destroy_frees_many_pending_entries_in_steps(kv: EngineClient) -> None:
    fill_stream(kv)
    assert kv("XGROUP", "DESTROY", "big", "group") == 1
    assert kv.db.freeing.pending == 1
    kv("XGROUP", "CREATE", "big", "group", 0)
    assert steps_to_free(kv) > 3
    assert kv("XPENDING", "big", "group")[0] == 0
    assert kv("XLEN", "big") == SMALL + 199


@FILL
def test_restore_replace_frees_the_old_value_in_steps(kv: EngineClient, fill: Callable[[EngineClient], None]) -> None:
    kv("SET", "other", "x")
    dumped = kv.raw("DUMP", "other").partition(b"\r\n")[2][:-2]
    fill(kv)
    kv("RESTORE", "big", 0, dumped, "REPLACE")
    assert kv.db.freeing.pending == 1
    assert steps_to_free(kv) > 3


@pytest.mark.parametrize(
    "words", [("DEL", "long"), ("SET", "long", "x", "PX", 100_000), ("GETDEL", "long"), ("FLUSHALL",)]
)
def test_a_deleted_string_of_many_megabytes_is_freed_in_steps(kv: EngineClient, words: tuple[Word, ...]) -> None:
    kv("SET", "long", b"x" * (5 * PIECE + 1))
    kv.raw(*words)
    assert kv.db.freeing.pending == 1
    assert steps_to_free(kv) >= 5
    assert kv.db.freeing.freed == 1


def test_del_leaves_a_string_intact_while_it_is_being_sent(kv: EngineClient) -> None:
    kv("SET", "long", b"x" * (5 * PIECE + 1))
    sent = kv.db.get(b"long")
    kv("DEL", "long")
    kv.db.freeing.step(never)
    assert sent == b"x" * (5 * PIECE + 1)


def test_del_frees_a_small_value_at_once(kv: EngineClient) -> None:
    kv("SADD", "small", *range(100))
    kv("DEL", "small")
    assert kv.db.freeing.pending == 0


def test_an_expired_value_is_freed_in_steps(kv: EngineClient) -> None:
    fill_set(kv)
    kv("PEXPIRE", "big", 5)
    kv.wait(10)
    assert kv("EXISTS", "big") == 0
    assert kv.db.freeing.pending == 1


def test_rename_frees_only_the_value_that_it_replaces(kv: EngineClient) -> None:
    fill_set(kv)
    kv("RENAME", "big", "new")
    fill_zset(kv)
    kv("RENAME", "new", "big")
    assert kv.db.freeing.pending == 1
    kv.db.freeing.step(never)
    assert kv("SCARD", "big") == MANY
    assert kv("SISMEMBER", "big", 7) == 1


def test_sunionstore_onto_its_own_source_keeps_the_members(kv: EngineClient) -> None:
    fill_set(kv)
    kv("SADD", "few", 1, 2, "x")
    kv("SUNIONSTORE", "big", "big", "few")
    kv.db.freeing.step(never)
    assert kv("SCARD", "big") == MANY + 1


def test_a_flushed_database_is_freed_in_steps_and_reported_by_info(kv: EngineClient) -> None:
    fill_list(kv)
    for number in range(MANY):
        kv("SET", number, "x")
    kv("FLUSHALL")
    assert kv("DBSIZE") == 0
    assert "lazyfree_pending_objects:3073" in kv("INFO", "memory")
    kv("SET", "new", "x")
    assert steps_to_free(kv) > 10
    assert "lazyfree_pending_objects:0" in kv("INFO", "memory")
    assert "lazyfreed_objects:3073" in kv("INFO", "memory")
    assert kv("DBSIZE") == 1
    kv.db.check()


def test_expired_keys_are_propagated_as_unlink_if_configured(kv: EngineClient) -> None:
    sent = kv.propagated()
    for yes, word in (("no", b"DEL"), ("yes", b"UNLINK")):
        kv("CONFIG", "SET", "lazyfree-lazy-expire", yes)
        kv("SET", "name", "ada", "PX", 5)
        kv.wait(10)
        kv("GET", "name")
        assert sent[-1] == [word, b"name"]


def test_flushall_of_few_keys_defers_only_the_large_values(kv: EngineClient) -> None:
    kv("SET", "small", "x")
    kv("FLUSHALL")
    assert not kv.db.freeing
    fill_list(kv)
    kv("FLUSHALL")
    assert kv.db.freeing.pending == 1
    kv.db.freeing.step(never)
    assert not kv.db.freeing


def used_memory(kv: EngineClient) -> int:
    return int(kv("INFO", "memory").partition("used_memory:")[2].split()[0])


def fill_megabytes(kv: EngineClient, key: str) -> None:
    """A list of about six megabytes."""
    kv("RPUSH", key, *["x" * 3000] * (2 * SMALL))


@pytest.mark.parametrize("request_", [("DEL", "big"), ("SET", "big", 1), ("FLUSHDB",)])
def test_used_memory_counts_a_deleted_value_until_it_is_freed(kv: EngineClient, request_: tuple[Word, ...]) -> None:
    empty = used_memory(kv)
    fill_megabytes(kv, "big")
    full = used_memory(kv)
    kv(*request_)
    assert used_memory(kv) == pytest.approx(full, abs=1000)
    kv.db.freeing.step(never)
    assert used_memory(kv) == pytest.approx(empty, abs=1000)


def test_copy_replace_frees_values_itself_when_freeing_falls_behind(kv: EngineClient) -> None:
    fill_megabytes(kv, "source")
    for _ in range(20):
        kv("COPY", "source", "copy", "REPLACE")
    assert 0 < kv.db.freeing.bytes < 25_000_000
    assert kv.db.freeing.pending + kv.db.freeing.freed == 19


def test_del_defers_freeing_however_many_values_are_pending(kv: EngineClient) -> None:
    for number in range(8):
        fill_megabytes(kv, f"big{number}")
    kv("DEL", *(f"big{number}" for number in range(8)))
    assert kv.db.freeing.pending == 8


@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lru"])
def test_at_the_limit_unfreed_values_are_freed_before_keys_are_evicted_or_refused(
    kv: EngineClient, policy: str
) -> None:
    limit = 55_000_000
    kv("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", policy)
    for name in ("old", "new"):
        kv("FLUSHALL")
        for number in range(8):
            fill_megabytes(kv, f"{name}{number}")
            kv.engine.keys.memory.measure()  # as a node does ten times a second
            for _ in range(50):
                kv("INCR", "count")
    assert kv("DBSIZE") == 9
    assert used_memory(kv) < limit + allowance(limit)
