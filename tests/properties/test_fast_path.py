"""The compiled fast path answers and changes what the Python commands do."""

from hypothesis import given
from hypothesis import strategies as st

from shardkv.resp.parser import RequestParser
from tests.properties.fast_path_steps import (
    REQUEST,
    SCORE,
    STEP,
    STREAM_REQUEST,
    TEXT,
    named,
    request,
)
from tests.support.engine_client import EngineClient, FastPathClient

from . import fast_path_comparison as common


@given(
    steps=st.lists(STEP, min_size=4, max_size=20),
    limits=common.LIMITS,
    resp3=st.booleans(),
    watched=st.booleans(),
    heard=st.booleans(),
    accounted=st.booleans(),
    awaited=st.booleans(),
    crowded=st.booleans(),
)
def test_fast_path_and_plain_commands_are_one(
    steps: list[list[list[bytes]] | int],
    limits: list[bytes],
    resp3: bool,
    watched: bool,
    heard: bool,
    accounted: bool,
    awaited: bool,
    crowded: bool,
) -> None:
    conditions = {"watched": watched, "heard": heard, "accounted": accounted, "awaited": awaited, "crowded": crowded}
    common.compare(FastPathClient(resp3=resp3), steps, limits, resp3, **conditions)


@given(steps=st.lists(STEP, min_size=4, max_size=20), limits=common.LIMITS, resp3=st.booleans(), crowded=st.booleans())
def test_fast_path_and_plain_commands_are_one_where_nothing_shuts_it(
    steps: list[list[list[bytes]] | int], limits: list[bytes], resp3: bool, crowded: bool
) -> None:
    common.compare(FastPathClient(resp3=resp3), steps, limits, resp3, crowded=crowded)


@given(
    steps=st.lists(st.lists(STREAM_REQUEST, min_size=4, max_size=30) | st.sampled_from([1, 2000]), max_size=12),
    node=st.sampled_from([0, 1, 3, 100]),
    resp3=st.booleans(),
    heard=st.booleans(),
    accounted=st.booleans(),
)
def test_fast_path_and_plain_commands_are_one_for_streams(
    steps: list[list[list[bytes]] | int], node: int, resp3: bool, heard: bool, accounted: bool
) -> None:
    limits = [b"CONFIG", b"SET", b"stream-node-max-entries", b"%d" % node]
    groups = [[b"XGROUP", b"CREATE", b"x", b"g", b"0", b"MKSTREAM"], [b"XGROUP", b"CREATECONSUMER", b"x", b"g", b"c"]]
    common.compare(FastPathClient(resp3=resp3), [groups, *steps], limits, resp3, heard=heard, accounted=accounted)


#: What gives all keys of a database up, or to another.
EMPTYING = st.sampled_from(
    [
        [b"FLUSHALL"],
        [b"FLUSHDB", b"ASYNC"],
        [b"SWAPDB", b"0", b"1"],
        [b"EVAL", b"redis.call('set', 'a', 1) redis.call('flushall') return redis.call('incr', 'a')", b"0"],
    ]
)


@given(steps=st.lists(st.lists(st.one_of(REQUEST, REQUEST, EMPTYING), min_size=4, max_size=30), max_size=8))
def test_fast_path_and_plain_commands_are_one_where_databases_are_emptied(steps: list[list[list[bytes]]]) -> None:
    full = [[b"MSET", *(word for name in range(20) for word in (b"{a}%d" % name, b"1"))]]
    common.compare(FastPathClient(), [word for step in steps for word in (full, step)], [b"PING"], False)


CHANNEL = st.sampled_from([b"a", b"a", b"b", b"c"])
MESSAGE_REQUEST = st.one_of(
    request(named(b"PUBLISH", b"publish"), CHANNEL, TEXT),
    request(b"PUBLISH", CHANNEL, TEXT),
    request(b"SPUBLISH", CHANNEL, TEXT),
    request(named(b"SUBSCRIBE", b"UNSUBSCRIBE"), CHANNEL),
    request(named(b"UNSUBSCRIBE", b"PUNSUBSCRIBE")),
    request(b"ECHO", TEXT),
)


@given(
    steps=st.lists(st.lists(MESSAGE_REQUEST, min_size=1, max_size=12), min_size=1, max_size=8),
    resp3=st.booleans(),
    patterns=st.booleans(),
    replicated=st.booleans(),
)
def test_fast_path_and_plain_commands_send_the_same_messages(
    steps: list[list[list[bytes]]], resp3: bool, patterns: bool, replicated: bool
) -> None:
    told = []
    for publisher in (FastPathClient(resp3=resp3), EngineClient(resp3=resp3)):
        common.gate_transactions(publisher)
        sent: list[list[bytes]] = []
        if replicated:
            sent = publisher.propagated()
            publisher.engine.replication.propagation.listeners += publisher.engine.replication.propagation.sinks
        listeners = [publisher.other(), publisher.other(resp3=True), publisher.other()]
        for listener, channels in zip(listeners, ([b"a"], [b"a", b"b"], [b"b"]), strict=True):
            listener.raw("SUBSCRIBE", *channels)
        if patterns:
            listeners[2].raw("PSUBSCRIBE", "[ac]")
        told.append(
            [(publisher.pipeline(*step), [listener.taken() for listener in listeners], list(sent)) for step in steps]
        )
    assert told[0] == told[1]


LINE = st.lists(
    st.sampled_from(
        [b"PING", b"get", b"SET", b"INCR", b"ECHO", b"MGET", b"a", b"b", b"1", b'"q q"', b"'", b"\xe9", b"\t", b""]
    ),
    max_size=5,
).map(b" ".join)


@given(lines=st.lists(st.tuples(LINE, st.sampled_from([b"\n", b"\r\n", b"\r\r\n", b" \r\n"])), min_size=1, max_size=12))
def test_inline_requests_are_read_alike(lines: list[tuple[bytes, bytes]]) -> None:
    data = b"".join(line + end for line, end in lines)
    tuned, untuned = FastPathClient(), EngineClient()
    parser = RequestParser()
    answered = tuned.feed(data)
    untuned.engine.run(untuned.session, parser.feed(data))
    assert answered == untuned.taken()
    assert common.state(tuned) == common.state(untuned)


@given(accounted=st.booleans(), before=st.integers(1010, 1024), names=st.lists(st.integers(1000, 1040), min_size=20))
def test_mset_goes_on_where_the_slot_becomes_crowded(accounted: bool, before: int, names: list[int]) -> None:
    told = [[b"MSET", *(word for name in range(before) for word in (b"{a}%d" % name, b"1"))]]
    again = [[b"MSET", *(word for name in names for word in (b"{a}%d" % name, b"%d" % (name * 10**20)))]]
    common.compare(FastPathClient(), [told, again, [[b"DBSIZE"]]], [b"PING"], False, accounted=accounted)


@given(size=st.integers(1000, 2500), left=st.integers(1, 30), counts=st.lists(st.integers(-3, 900), min_size=8))
def test_fast_path_draws_the_same_elements(size: int, left: int, counts: list[int]) -> None:
    names = [b"m%d" % number for number in range(size)]
    full = [[b"SADD", b"s", *names], [b"HSET", b"h", *(word for name in names for word in (name, b"1"))]]
    draws = [[b"SRANDMEMBER", b"s"], [b"HRANDFIELD", b"h"], [b"SPOP", b"s"]]
    draws += [
        [name, key, b"%d" % count] for count in counts for name, key in ((b"SRANDMEMBER", b"s"), (b"HRANDFIELD", b"h"))
    ]
    few = [[b"SREM", b"s", *names[left:]], [b"HDEL", b"h", *names[left:]]]
    common.compare(FastPathClient(), [full, draws, few, draws], [b"PING"], False)


MEMBERS = st.lists(
    st.one_of(
        st.integers(-(2**63), 2**63 - 1).map(lambda number: b"%d" % number),
        st.integers(-200, 40_000).map(lambda number: b"%d" % number),
        st.binary(max_size=4),
        st.binary(min_size=30, max_size=70),
    ),
    min_size=1,
    max_size=40,
)
SCORES = st.one_of(SCORE, st.integers(-(2**33), 2**33).map(lambda number: b"%d" % number))


@given(members=MEMBERS, scores=st.lists(SCORES, min_size=40, max_size=40), limits=common.LIMITS)
def test_new_collections_are_packed_alike_with_and_without_the_fast_path(
    members: list[bytes], scores: list[bytes], limits: list[bytes]
) -> None:
    requests = [
        [b"SADD", b"set", *members],
        [b"RPUSH", b"right", *members],
        [b"LPUSH", b"left", *members],
        [b"HSET", b"hash", *members, *members[: len(members) & 1]],
        [b"ZADD", b"zset", *(word for pair in zip(scores, members, strict=False) for word in pair)],
    ]
    clients = FastPathClient(), EngineClient()
    for client in clients:
        client.pipeline(limits, *requests)
    for name in (b"set", b"right", b"left", b"hash", b"zset"):
        ours, theirs = (client.db.view(name) for client in clients)
        assert common.content(ours) == common.content(theirs)


def test_new_keys_count_as_used_alike() -> None:
    pair = b"1", b"a"
    creations = [
        [b"ZADD", b"z", *pair],
        [b"ZINCRBY", b"i", *pair],
        [b"GEOADD", b"g", b"1", *pair],
        [b"SADD", b"s", b"a"],
    ]
    creations += [[b"ZADD", b"many", *pair, b"2", b"b"], [b"RPUSH", b"l", b"a"], [b"XADD", b"x", b"1-1", *pair]]
    clients = FastPathClient(), EngineClient()
    for client in clients:
        client("CONFIG", "SET", "maxmemory", 2**40, "maxmemory-policy", "allkeys-lfu")
        client.engine.keys.memory.tick()
        client.pipeline(*creations, [b"HSET", b"h", *pair])
    assert common.uses(clients[0].db) == common.uses(clients[1].db)
