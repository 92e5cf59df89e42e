"""Eviction candidates, access tracking, and its memory cost."""

from random import Random
from runpy import run_path

import pytest

from shardkv.config import Config
from shardkv.keyspace import sampling
from shardkv.keyspace.bulk_delete import delete_keys
from shardkv.keyspace.database import Database
from shardkv.keyspace.eviction import Eviction, Policy, eviction
from shardkv.keyspace.key_usage import Frequency, Recency, Usage
from shardkv.keyspace.lru_walk import gather
from shardkv.keyspace.size_estimate import weight
from shardkv.keyspace.slots import SLOT_COUNT, key_slot

NOW = 1_700_000_000_000


class Now:
    """A clock that the test moves."""

    def __init__(self) -> None:
        self.now = NOW


def a_database(usage: Usage | None = None, index: int = 0) -> Database:
    database = Database(index, bytearray(b"\x01" * SLOT_COUNT))
    database.now = NOW
    database.track_usage(usage)
    return database


def put(database: Database, key: bytes, at: int | None = None) -> None:
    database.put(key, b"v")
    if at is not None:
        database.expire_at(key, at)


def choosing(name: str) -> Eviction:
    return eviction(Policy.named(name), Random(1))


def chosen(eviction: Eviction, databases: list[Database], count: int, samples: int = 5) -> list[bytes]:
    """Evict a number of keys and return them in order."""
    gone: list[bytes] = []
    for _ in range(100 * count):
        for database, keys in eviction.choose(databases, samples, 8):
            for key in keys:
                if len(gone) < count and database.remove(key) is not None:
                    gone.append(key)
        if len(gone) == count:
            break
    return gone


@pytest.mark.parametrize(
    ("name", "order", "volatile"),
    [("noeviction", "", False), ("allkeys-lru", "lru", False), ("volatile-ttl", "ttl", True)],
)
def test_a_policy_name_gives_the_eviction_order_and_the_candidates(name: str, order: str, volatile: bool) -> None:
    assert Policy.named(name) == Policy(order, volatile)


def test_the_longest_unused_goes_first_among_keys_that_are_spread() -> None:
    clock = Now()
    database = a_database(Recency(clock))
    for number in range(2000):
        put(database, b"key:%d" % number)
        clock.now += 100
    gone = chosen(choosing("allkeys-lru"), [database], 500, samples=10)
    assert len(gone) == 500
    assert sum(int(key[4:]) for key in gone) / 500 < 400  # random choice would give 1000


def test_the_longest_unused_goes_first_in_one_large_slot() -> None:
    clock = Now()
    usage = Recency(clock)
    database = a_database(usage)
    for number in range(3000):
        put(database, b"{tag}:%d" % number)
        clock.now += 100
    gone = chosen(choosing("allkeys-lru"), [database], 500, samples=10)
    assert sum(int(key[6:]) for key in gone) / 500 < 700


def test_keys_of_one_large_slot_are_drawn_as_often_as_others() -> None:
    database = a_database()
    for number in range(5000):
        put(database, b"{tag}:%d" % number)
        put(database, b"key:%d" % number)
    gone = chosen(choosing("allkeys-random"), [database], 2000)
    tagged = sum(key.startswith(b"{") for key in gone)
    assert 700 < tagged < 1300


def test_only_keys_with_a_time_are_chosen_and_the_next_goes_first() -> None:
    database = a_database()
    for number in range(1000):
        put(database, b"stays:%d" % number)
        put(database, b"key:%d" % number, NOW + 1000 + number)
    eviction = choosing("volatile-ttl")
    gone = chosen(eviction, [database], 300, samples=10)
    assert all(key.startswith(b"key:") for key in gone)
    assert sum(int(key[4:]) for key in gone) / 300 < 250
    assert len(chosen(eviction, [database], 700)) == 700
    assert eviction.choose([database], 5, 8) == []


def test_keys_are_evicted_from_all_databases() -> None:
    databases = [a_database(index=number) for number in range(3)]
    for database in databases:
        for number in range(300):
            put(database, b"key:%d" % number)
    chosen(choosing("allkeys-random"), databases, 300)
    assert all(150 < database.size < 250 for database in databases)


def test_a_use_after_the_draw_is_seen() -> None:
    clock = Now()
    usage = Recency(clock)
    database = a_database(usage)
    for number in range(200):
        put(database, b"key:%d" % number, NOW + 1_000_000)
        clock.now += 1000
    policy = choosing("volatile-lru")
    policy.choose([database], 5, 1)  # the pool keeps further candidates
    for number in range(100):
        usage.used(key_slot(b"key:%d" % number), b"key:%d" % number)
    gone = chosen(policy, [database], 50, samples=10)
    assert sum(int(key[4:]) >= 100 for key in gone) > 45


def test_a_key_whose_expiry_was_removed_is_not_evicted() -> None:
    database = a_database()
    for number in range(40):
        put(database, b"key:%d" % number, NOW + 1000 + number)
    policy = choosing("volatile-ttl")
    policy.choose([database], 5, 1)
    for number in range(20):
        database.expire_at(b"key:%d" % number, None)
    assert len(chosen(policy, [database], 20)) == 20
    assert database.size == 20
    assert policy.choose([database], 5, 8) == []


def test_no_more_are_chosen_than_asked_for_where_all_are_worth_the_same() -> None:
    databases = [a_database(Recency(Now()), number) for number in range(2)]
    for database in databases:
        for number in range(1000):
            put(database, b"key:%d" % number)
    policy = choosing("allkeys-lru")
    for count in (1, 2, 50):
        assert sum(len(keys) for _, keys in policy.choose(databases, 5, count)) == count


def test_the_walk_comes_by_every_key_once_a_round() -> None:
    usage = Recency(Now())
    database = a_database(usage)
    for number in range(5000):
        put(database, b"{tag}:%d" % number)
        put(database, b"key:%d" % number)
    met: list[bytes] = []
    cursor = 0
    while len(met) < 10_000:
        cursor, keys, stamps = gather(database.values, database.occupied, cursor, 1)
        assert list(stamps) == [usage.fresh()] * len(keys)
        met += keys
    assert len(met) == 10_000
    assert set(met) == set(database)


# ---- eviction


@pytest.mark.parametrize("tag", [b"", b"{tag}"])
def test_an_evicted_key_leaves_nothing_behind(tag: bytes) -> None:
    usage = Recency(Now())
    database = a_database(usage)
    accounting = database.accounting
    for number in range(3000):
        key = tag + b"key:%d" % number
        put(database, key, NOW + number if number % 3 == 0 else None)
        if number % 5 == 0:
            database.put(key, number if number % 2 else bytearray(b"buffer"))
    keys = list(database)
    gone = delete_keys(database, [b"nobody", *keys[:1500], keys[0]])
    assert sorted(gone) == sorted(keys[:1500])
    database.check()
    assert set(database) == set(keys[1500:])
    weights = [weight(key, value, expires=bool(database.expiry(key)), samples=None) for key, value in database.items()]
    assert accounting.used == sum(weights)
    delete_keys(database, keys[1500:])
    assert database.size == database.expiring == accounting.size == 0
    database.check()


def test_a_large_evicted_value_is_freed_in_the_background() -> None:
    database = a_database()
    accounting = database.accounting
    database.put(b"large", bytes(9 << 20))
    assert delete_keys(database, [b"large"]) == [b"large"]
    assert database.freeing.pending == 1
    assert accounting.used == 0


# ---- access tracking


SLOT = key_slot(b"k")


def test_stamps_of_an_earlier_policy_are_not_read() -> None:
    clock = Now()
    database = a_database(Recency(clock))
    put(database, b"k")
    database.track_usage(Frequency(clock, Config(), Random(1)))
    assert database.frequency(b"k") == 5


def test_the_last_access_is_reported_in_seconds() -> None:
    clock = Now()
    usage = Recency(clock)
    put(a_database(usage), b"k")
    clock.now += 5_500
    assert usage.idle_seconds(SLOT, b"k") == 5
    usage.set_idle(SLOT, b"k", 100)
    assert usage.idle_seconds(SLOT, b"k") == 100
    assert usage.idle_seconds(SLOT, b"{k}other") is None


def test_a_counter_rises_fades_and_ends_at_its_most() -> None:
    clock, config = Now(), Config()
    usage = Frequency(clock, config, Random(1))
    put(a_database(usage), b"k")
    assert usage.count(SLOT, b"k") == 5
    usage.used(SLOT, b"k")
    assert usage.count(SLOT, b"k") == 6  # the first use always counts
    config.set([(b"lfu-log-factor", b"0")])
    for _ in range(300):
        usage.used(SLOT, b"k")
    assert usage.count(SLOT, b"k") == 255
    clock.now += 10 * 60_000
    assert usage.count(SLOT, b"k") == 245
    config.set([(b"lfu-decay-time", b"5")])
    assert usage.count(SLOT, b"k") == 253
    clock.now += 10_000 * 60_000
    assert usage.count(SLOT, b"k") == 0


def test_keys_that_nothing_is_known_of_take_the_time_of_their_slot() -> None:
    clock = Now()
    usage = Recency(clock)
    database = a_database()
    put(database, b"{k}other")
    database.track_usage(usage)
    put(database, b"k")
    usage.fill(SLOT, NOW // 1000 - 60)
    assert usage.idle_seconds(SLOT, b"k") == 0
    assert usage.idle_seconds(SLOT, b"{k}other") == 60


def test_ties_in_one_database_do_not_displace_older_keys_of_another() -> None:
    clock = Now()
    first, second = (a_database(Recency(clock), number) for number in range(2))
    put(second, b"old")
    clock.now += 1000
    for number in range(1000):
        put(first, b"key:%d" % number)
    assert choosing("allkeys-lru").choose([first, second], 5, 50)[0] == (second, [b"old"])


# ---- keys that cannot be evicted


class CountedTables(list):
    """The tables of a database, which count how often one is fetched."""

    visits = 0

    def __getitem__(self, slot):
        self.visits += 1
        return super().__getitem__(slot)


@pytest.mark.parametrize("name", ["volatile-lru", "volatile-ttl", "volatile-random"])
def test_slots_without_an_expiring_key_are_not_visited(name: str) -> None:
    database, policy = a_database(Recency(Now())), choosing(name)
    for number in range(5000):
        put(database, b"key:%d" % number, NOW + 1 if number < 10 else None)
    database.values = tables = CountedTables(database.values)
    assert sorted(chosen(policy, [database], 10)) == [b"key:%d" % number for number in range(10)]
    assert tables.visits < 500


@pytest.mark.parametrize("name", ["allkeys-lru", "allkeys-random"])
def test_a_few_keys_among_many_blessed_ones_are_found_at_once(name: str) -> None:
    database, policy = a_database(Recency(Now())), choosing(name)
    for number in range(5000):
        put(database, b"key:%d" % number)
        database.blessed.add(b"key:%d" % number)
    for key in (b"key:7", b"key:4000"):
        database.blessed.discard(key)
        assert policy.choose([database], 5, 1) == [(database, [key])]
        database.remove(key)


@pytest.mark.parametrize(("volatile", "by_expiry"), [(False, False), (True, False), (True, True)])
def test_compiled_sampling_equals_the_plain_one(volatile, by_expiry, seed, monkeypatch) -> None:
    monkeypatch.setattr("shardkv.extensions.is_compiled", lambda *_: False)
    plain = run_path(sampling.__file__, run_name="shardkv.keyspace.plain_sampling")
    clock, rng = Now(), Random(seed)
    database = a_database(Recency(clock))
    for number in range(4000):
        clock.now += 20
        key = rng.choice([b"", b"{large}", b"{%d}" % (number % 50)]) + b"%d" % number
        put(database, key, rng.choice([None, clock.now + 9]))
        if number % 3 == 0:
            database.blessed.add(key)

    def results(functions):
        tables, blessed, flags = database.values, database.blessed, database.occupied.copy()
        known = functions["count_evictable"](tables, flags, blessed.counts, volatile)
        yield known, flags
        for count in (1, 100, 9000):
            yield functions["draw"](tables, *known, blessed.by_slot, Random(seed), count, volatile, by_expiry)

    assert list(results(plain)) == list(results(vars(sampling)))
