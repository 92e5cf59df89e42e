"""Compares an engine that has a fast path with one that has none; strategies for the most common requests."""

from typing import Any

from hypothesis import strategies as st

from shardkv.config import Config
from shardkv.keyspace.database import Database
from shardkv.keyspace.slot_tags import tag_of_slot
from shardkv.keyspace.slots import key_slot
from shardkv.keyspace.table import LARGE_SLOT
from shardkv.persist.rdb.payload import dump
from shardkv.state.clients.transactions import Transactions
from shardkv.state.session import Session
from shardkv.values.hashes import HashValue
from shardkv.values.lists import ListValue
from shardkv.values.packs import Collection
from shardkv.values.streams import StreamValue
from tests.support.accounting import assert_counted
from tests.support.engine_client import EngineClient

type Step = list[bytes] | int

# Few names, so that most requests meet what others have left.
NAME = st.sampled_from([b"a", b"{a}1", b"{"])
TEXT = st.one_of(
    st.sampled_from([b"", b"0", b"-1", b"9223372036854775806", b"x" * 1022, b"x" * 1023, b"x" * 1024, b"x" * 2000]),
    st.integers(-3, 2000).map(lambda number: b"%d" % number),
)
# One name for each type, so that most requests meet their own, and some another's.
LIST, HASH, SET, ZSET = (st.sampled_from([own] * 6 + [b"a", b"{l}2", b"z"]) for own in (b"l", b"h", b"s", b"z"))
ELEMENT = st.one_of(st.integers(-2, 12).map(lambda number: b"%d" % number), TEXT)
FEW = st.integers(-2, 12).map(lambda number: b"%d" % number)
SCORE = st.sampled_from([b"0", b"-0", b"1", b"1.5", b"inf", b"-inf", b"nan", b"1e400", b"NX", b"0x10"])
LIMITS = st.sampled_from(
    [
        [b"CONFIG", b"SET", b"list-max-listpack-size", b"4"],
        [b"CONFIG", b"SET", b"list-max-listpack-size", b"-1"],
        [b"CONFIG", b"SET", b"hash-max-listpack-entries", b"3"],
        [b"CONFIG", b"SET", b"set-max-intset-entries", b"3"],
        [b"CONFIG", b"SET", b"set-max-listpack-entries", b"5"],
        [b"CONFIG", b"SET", b"zset-max-listpack-entries", b"3"],
        [b"CONFIG", b"SET", b"hll-sparse-max-bytes", b"0"],
        [b"PING"],
    ]
)

SEALED = [
    dump(value, Config())
    for value in (b"text" * 20, b"", b"short", bytes(range(70)), 7, ListValue.of([b"a", b"b"], -2))
]
PAYLOAD = st.sampled_from([*SEALED, b"", b"broken", SEALED[2][:-1] + b"?"])


def request(*words: Any) -> st.SearchStrategy[list[bytes]]:
    """Requests of this form."""
    return st.tuples(*(st.just(word) if isinstance(word, bytes) else word for word in words)).map(list)


REQUEST = st.one_of(
    request(st.sampled_from([b"GET", b"get", b"GeT"]), NAME),
    request(st.sampled_from([b"SET", b"set", b"sEt"]), NAME, TEXT),
    request(st.sampled_from([b"INCR", b"incr", b"Incr"]), NAME),
    request(st.sampled_from([b"PING", b"ping", b"PinG"])),
    request(b"PING", TEXT),
    request(b"GET"),
    request(b"SET", NAME, TEXT, b"PX", st.sampled_from([b"1", b"5", b"3000"])),
    request(b"SET", NAME, TEXT, st.sampled_from([b"NX", b"XX", b"GET", b"KEEPTTL"])),
    request(b"INCRBY", NAME, st.sampled_from([b"1", b"9223372036854775806"])),
    request(b"APPEND", NAME, TEXT),
    request(b"PEXPIRE", NAME, st.sampled_from([b"-1", b"1", b"5", b"3000"])),
    request(b"PERSIST", NAME),
    request(b"DEL", NAME),
    request(
        st.sampled_from([b"RESTORE-ASKING", b"restore-asking"]), NAME, st.sampled_from([b"0", b"5", b"x"]), PAYLOAD
    ),
    request(b"RESTORE-ASKING", NAME, b"0", PAYLOAD, st.sampled_from([b"REPLACE", b"replace", b"ABSTTL", b"?"])),
    request(b"RESTORE-ASKING", NAME, b"0"),
    request(b"OBJECT", st.sampled_from([b"ENCODING", b"IDLETIME"]), NAME),
    request(b"MSET", NAME, TEXT, NAME, TEXT),
    request(b"MSET", NAME, TEXT, NAME),
    request(st.sampled_from([b"LPUSH", b"rpush"]), LIST, ELEMENT),
    request(st.sampled_from([b"LPUSH", b"RPUSH"]), LIST, ELEMENT, ELEMENT, FEW),
    st.tuples(st.sampled_from([b"LPUSH", b"RPUSH"]), LIST, st.integers(300, 600)).map(
        lambda many: [many[0], many[1], *(b"%d" % number for number in range(many[2]))]
    ),
    request(st.sampled_from([b"LPOP", b"RPOP"]), LIST),
    request(st.sampled_from([b"LPOP", b"RPOP"]), LIST, FEW),
    request(b"LTRIM", LIST, FEW, FEW),
    request(b"LRANGE", LIST, ELEMENT, ELEMENT),
    request(b"LRANGE", LIST, FEW, st.sampled_from([b"-1", b"0", b"5", b"05", b"+5", b"500", b"18446744073709551615"])),
    request(b"HSET", HASH, ELEMENT, TEXT),
    request(b"HSET", HASH, FEW, TEXT, FEW, TEXT),
    request(b"HSET", HASH, FEW, TEXT, FEW),
    request(b"HGET", HASH, ELEMENT),
    request(b"HDEL", HASH, FEW),
    request(b"HPEXPIRE", HASH, st.sampled_from([b"1", b"3000"]), b"FIELDS", b"1", FEW),
    request(b"HGETEX", HASH, b"PX", st.sampled_from([b"1", b"3000"]), b"FIELDS", b"1", FEW),
    request(b"HSETEX", HASH, b"PX", st.sampled_from([b"1", b"3000"]), b"FIELDS", b"1", FEW, ELEMENT),
    request(b"SADD", SET, ELEMENT),
    request(b"SADD", SET, FEW, TEXT),
    request(b"SPOP", SET),
    request(b"SPOP", SET, FEW),
    request(b"ZADD", ZSET, SCORE, ELEMENT),
    request(b"ZADD", ZSET, FEW, FEW),
    request(b"ZADD", ZSET, b"NX", FEW, FEW),
    request(b"ZPOPMIN", ZSET),
    request(b"ZPOPMIN", ZSET, FEW),
    request(b"ZPOPMAX", ZSET),
    request(b"ZPOPMAX", ZSET, FEW),
    request(
        st.sampled_from([b"PEXPIRE"]), st.sampled_from([b"l", b"h", b"s", b"z"]), st.sampled_from([b"1", b"5", b"3000"])
    ),
)


def run(name: bytes, *words: st.SearchStrategy[bytes]) -> st.SearchStrategy[list[list[bytes]]]:
    """A pipeline of one command."""
    return st.lists(request(name, *words), min_size=4, max_size=12)


RUN = st.one_of(
    run(b"PING"),
    run(b"RESTORE-ASKING", NAME, st.just(b"0"), PAYLOAD),
    run(b"GET", NAME),
    run(b"SET", NAME, TEXT),
    run(b"INCR", NAME),
    run(b"LPUSH", st.just(b"l"), ELEMENT),
    run(b"RPUSH", LIST, ELEMENT),
    run(b"LPOP", st.just(b"l")),
    run(b"RPOP", LIST),
    run(b"HSET", st.just(b"h"), ELEMENT, TEXT),
    run(b"SADD", st.just(b"s"), ELEMENT),
    run(b"ZADD", st.just(b"z"), SCORE, ELEMENT),
)
STEP = st.one_of(
    REQUEST.map(lambda one: [one]),
    RUN,
    st.lists(REQUEST, min_size=4, max_size=25),
    st.sampled_from([1, 4, 2000]),
)


def compare(
    tuned: EngineClient,
    steps: list[list[list[bytes]] | int],
    limits: list[bytes],
    resp3: bool,
    *,
    watched: bool = False,
    heard: bool = False,
    accounted: bool = False,
    policy: str = "allkeys-lru",
    awaited: bool = False,
    crowded: bool = False,
) -> None:
    """Assert that an engine whose client takes every short way does what one without any does.

    Where it is ``crowded`` all keys are in slots that had very many.
    """
    untuned = EngineClient(resp3=resp3)
    gate_transactions(untuned)
    sent: list[list[list[bytes]]] = []
    for kv in (tuned, untuned):
        kv.pipeline(limits)
        if crowded:
            for name in (b"a", b"{", b"l", b"h", b"s", b"z", b"x"):
                split(kv.db, key_slot(name))
        if accounted:
            kv("CONFIG", "SET", "maxmemory", 2**40, "maxmemory-policy", policy)
        if heard:
            sent.append(kv.propagated())
        if watched:
            watcher = kv.other()
            kv.engine.clients.transactions.watch(watcher.session, [b"a", b"{a}1"])
    waiters = [kv.other() for kv in (tuned, untuned)] if awaited else []
    for step in steps:
        for waiter in waiters:
            if waiter.session.blocked is None:
                waiter.pipeline([b"BLPOP", b"l", b"0"])
        if isinstance(step, int):
            tuned.wait(step)
            untuned.wait(step)
            continue
        assert tuned.pipeline(*step) == untuned.pipeline(*step), step
        assert state(tuned) == state(untuned), step
        assert broken(tuned) == broken(untuned), step
        if waiters:
            assert waiters[0].taken() == waiters[1].taken(), step
        if accounted:
            assert uses(tuned.db) == uses(untuned.db), step
        assert_counted(tuned)
        assert_counted(untuned)
    tuned.db.check()
    assert counted(tuned) == counted(untuned)
    if heard:
        assert sent[0] == sent[1]


def gate_transactions(kv: EngineClient) -> None:
    """Make every request of a transaction pass the gates."""

    class Unhurried(Transactions):
        __slots__ = ()

        def enqueue(self, session: Session, requests: list[list[bytes]], at: int) -> int:
            """Every request of a transaction meets the gates."""
            return at

    kv.engine.clients.transactions.__class__ = Unhurried


def split(db: Database, slot: int) -> None:
    """Give a slot the buckets of a large one. One key stays, to keep them."""
    db.put(b"{%b}stays" % tag_of_slot(slot), b"")
    table, keys = db.values[slot], [b"%d" % number for number in range(LARGE_SLOT)]
    for key in keys:
        table.put(key, b"")
    for key in keys:
        table.pop(key)


def state(kv: EngineClient) -> Any:
    """All that can be told of a database: values with their encoding, expiry times, access times, counts. Changes are
    counted for all databases together: a script's may be accounted where it began, or where it made them."""
    db = kv.db
    held = {name: (content(value), db.expiry(name), db.access[key_slot(name)]) for name, value in db.items()}
    return held, db.size, db.expiring, dict(db.hash_times.items()), kv.engine.keys.databases.changes


def content(value: Any) -> Any:
    """A value, the encoding that it is held in, and what it says of itself."""
    if isinstance(value, bytes | int | bytearray | None):
        return type(value), value
    value.check()
    more = stream_state(value) if isinstance(value, StreamValue) else None
    if isinstance(value, HashValue):
        more, elements = (value.rests, value.expiries()), value.items()
    elif isinstance(value, ListValue):
        elements = map(bytes, value.nodes)
    elif isinstance(value, Collection):
        more, elements = value.small and bytes(value.small), value
    else:
        elements = value.digest_items()
    return type(value), value.encoding, len(value), list(elements), more


def stream_state(held: StreamValue) -> Any:
    """What a stream knows beside its entries: its counters, its nodes, and how far its groups are."""
    counters = held.last_id, held.first_id, held.max_deleted_id, held.entries_added, held.top_id, held.memory()
    nodes = [(node.first, node.last, node.count, node.deleted, node.size, bytes(node.data)) for node in held.nodes]
    groups = [
        (
            name,
            group.last_id,
            group.entries_read,
            [(id, found.owner.name, found.time, found.count) for id, found in sorted(group.pending.items())],
            [(consumer.name, consumer.seen, consumer.active) for consumer in group.sorted_consumers()],
        )
        for name, group in held.sorted_groups()
    ]
    return counters, nodes, groups


def uses(db: Database) -> dict[bytes, int]:
    """The stamps of all keys. Every key must have one."""
    assert db.usage is not None
    known = {key: db.values[key_slot(key)].stamp(key) for key in db}
    assert all(known.values())
    return known


def broken(kv: EngineClient) -> list[bool]:
    """Which clients' watches were broken since the last look."""
    sessions = kv.engine.clients.sessions.values()
    found = [session.watch_broken for session in sessions]
    for session in sessions:
        session.watch_broken = False
    return found


def counted(kv: EngineClient) -> Any:
    """Hits, misses and calls."""
    stats = kv.engine.statistics.stats
    return stats.hits, stats.misses, stats.commands, stats.error_replies, stats.expired
