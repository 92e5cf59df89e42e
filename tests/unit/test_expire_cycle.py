"""The active expire cycle removes only expired keys and keeps to its time budget."""

from collections.abc import Callable

from hypothesis import given, settings
from hypothesis import strategies as st

from shardkv.keyspace.bulk_delete import delete_keys
from shardkv.keyspace.database import Database
from shardkv.keyspace.expiry import SLOTS_PER_CHECK, ExpireCycle
from shardkv.keyspace.slots import SLOT_COUNT, key_slot
from shardkv.keyspace.table.compact_pure import DUE_MAX

NOW = 10_000


def filled(times: dict[bytes, int | None]) -> Database:
    """A database of these keys and their expiry times."""
    database = Database(0, bytearray(b"\x01" * SLOT_COUNT))
    for name, at in times.items():
        database.put(name, b"v")
        database.expire_at(name, at)
    return database


def remove(database: Database, names: list[bytes]) -> None:
    """Remove keys as the engine does, without side effects."""
    assert sorted(delete_keys(database, names)) == sorted(names)


def budget(looks: int) -> Callable[[], bool]:
    """A budget that is spent after a number of checks."""
    left = [looks]

    def spent() -> bool:
        left[0] -= 1
        return left[0] < 0

    return spent


def never() -> bool:
    """An unlimited budget."""
    return False


TIMES = st.dictionaries(
    st.one_of(st.integers(0, 500).map(lambda n: b"k%d" % n), st.integers(0, 50).map(lambda n: b"{tag}%d" % n)),
    st.one_of(st.none(), st.integers(NOW - 5, NOW + 5)),
    max_size=80,
)


@given(times=TIMES)
def test_one_round_deletes_what_has_passed_and_nothing_else(times: dict[bytes, int | None]) -> None:
    database = filled(times)
    assert ExpireCycle(database).step(NOW, remove, never)
    database.check()
    assert set(database) == {name for name, at in times.items() if at is None or at >= NOW}


@settings(max_examples=10)
@given(times=TIMES, looks=st.integers(0, 20))
def test_rounds_that_are_cut_short_go_on_where_they_stopped(times: dict[bytes, int | None], looks: int) -> None:
    database = filled(times)
    cycle = ExpireCycle(database)
    for _ in range(SLOT_COUNT // SLOTS_PER_CHECK + 2):
        if cycle.step(NOW, remove, budget(looks)):
            break
    database.check()
    assert set(database) == {name for name, at in times.items() if at is None or at >= NOW}


def test_a_slot_with_very_many_expiry_times_is_looked_at_in_portions() -> None:
    count = 5 * DUE_MAX
    database = filled({b"{tag}%d" % number: NOW - 1 for number in range(count)})
    cycle = ExpireCycle(database)
    deleted: list[bytes] = []

    def note(held: Database, names: list[bytes]) -> None:
        deleted.extend(names)
        remove(held, names)

    cycle.cursor = key_slot(b"tag")
    cycle.step(NOW, note, budget(0))
    assert len(deleted) == DUE_MAX
    while database.expiring:
        cycle.step(NOW, note, never)
    assert len(deleted) == count
    database.check()


def test_live_keys_of_a_large_slot_do_not_hide_the_dead_ones() -> None:
    times: dict[bytes, int | None] = {b"{tag}live%d" % number: NOW + 1000 for number in range(3 * DUE_MAX)}
    times |= {b"{tag}dead%d" % number: NOW - 1 for number in range(100)}
    database = filled(times)
    cycle = ExpireCycle(database)
    for _ in range(10):
        cycle.step(NOW, remove, never)
    assert database.expiring == 3 * DUE_MAX
    database.check()


def test_nothing_that_expires_costs_nothing() -> None:
    assert ExpireCycle(filled({b"a": None})).step(NOW, remove, budget(0))


def test_the_mean_time_left_is_learnt() -> None:
    cycle = ExpireCycle(filled({b"a": NOW + 500}))
    cycle.step(NOW, remove, never)
    assert (cycle.average_ttl(NOW), cycle.average_ttl(NOW + 100)) == (500, 400)


@given(times=TIMES)
def test_no_slot_is_visited_until_the_earliest_expiry_or_a_change(times: dict[bytes, int | None]) -> None:
    database = filled({name: at and at + 100 for name, at in times.items()} | {b"first": NOW + 90})
    cycle = ExpireCycle(database)
    cycle.step(NOW, remove, never)
    walked = cycle.walked
    assert cycle.step(NOW + 90, remove, budget(0))
    assert cycle.walked == walked
    cycle.step(NOW + 91, remove, never)
    assert database.get(b"first") is None
    database.put(b"new", b"v")
    database.expire_at(b"new", NOW + 91)
    cycle.step(NOW + 92, remove, never)
    assert database.get(b"new") is None
