"""The compiled fast path answers and changes what the Python commands do."""

from __future__ import annotations

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from shardkv.resp.parser import RequestParser
from tests.support.engine_client import EngineClient, FastPathClient

from . import fast_path_comparison as common

ANY = st.sampled_from([b"a", b"{a}1", b"{", b"l", b"h", b"s", b"z"])
NUMBER = st.sampled_from(
    [b"0", b"1", b"-1", b"7", b"3000", b"9223372036854775807", b"-9223372036854775808", b"01", b"x"]
)
request, NAME, TEXT, ELEMENT, FEW = common.request, common.NAME, common.TEXT, common.ELEMENT, common.FEW
LIST, HASH, SET, ZSET = common.LIST, common.HASH, common.SET, common.ZSET

STREAM = st.sampled_from([b"x"] * 6 + [b"a", b"z"])
PLACE = st.sampled_from([b"0", b"-0", b"13.361389", b"-85.0511", b"90", b"-180", b"181", b"nan", b"1e1", b"x"])
GROUP = st.sampled_from([b"g", b"g", b"g", b"no"])
ID = st.sampled_from(
    [b"0", b"0-0", b"1-1", b"1-2", b"2", b"3-1", b"-", b"+", b"$", b">", b"(1-1", b"1-", b"01-1", b"%d" % (2**64 - 1)]
)

SCORE = st.one_of(common.SCORE, st.sampled_from([b"0.5", b"-2.25", b"3.", b".5", b"12345678901234.5", b"0.1", b"1e3"]))
BOUND = st.one_of(common.FEW, st.sampled_from([b"(1", b"(0.5", b"inf", b"+INF", b"-inf", b"(-inf", b"(inf", b"-0"]))


def named(*names: bytes) -> st.SearchStrategy[bytes]:
    """One of these commands."""
    return st.sampled_from(names)


def options(*words: Any) -> st.SearchStrategy[list[bytes]]:
    """These words, or none."""
    return st.one_of(st.just([]), request(*words))


def joined(*parts: st.SearchStrategy[list[bytes]]) -> st.SearchStrategy[list[bytes]]:
    """A request of several parts."""
    return st.tuples(*parts).map(lambda found: [word for part in found for word in part])


STREAM_REQUEST = st.one_of(
    joined(
        request(b"XADD", STREAM),
        options(st.sampled_from([b"MAXLEN", b"maxlen"]), st.sampled_from([b"~", b"="]), FEW),
        options(named(b"NOMKSTREAM", b"MAXLEN"), FEW),
        request(st.sampled_from([b"*", b"*", b"*", b"1-1", b"1-2", b"2", b"2-0", b"0", b"0-0", b"3-*"])),
        st.lists(TEXT, min_size=1, max_size=5),
    ),
    request(b"XADD", STREAM, b"*", b"f", TEXT),
    request(b"XADD", STREAM, b"MAXLEN", b"~", b"5", b"*", FEW, NUMBER),
    request(b"XADD", STREAM, b"MAXLEN", b"3", b"*", b"f", NUMBER, b"g", TEXT),
    request(b"XDEL", STREAM, ID),
    request(b"XTRIM", STREAM, b"MAXLEN", FEW),
    request(b"XLEN", STREAM),
    joined(request(named(b"XRANGE", b"XREVRANGE"), STREAM, ID, ID), options(b"COUNT", FEW)),
    request(named(b"XRANGE", b"xrange"), STREAM, b"-", b"+"),
    request(b"XREVRANGE", STREAM, b"+", b"-"),
    joined(request(b"XREAD"), options(b"COUNT", FEW), request(b"STREAMS", STREAM, ID)),
    joined(
        request(b"XREADGROUP", b"GROUP", GROUP, named(b"c", b"d")),
        options(b"count", FEW),
        options(b"NOACK"),
        request(b"STREAMS", STREAM, st.sampled_from([b">", b">", b">", b"0", b"$"])),
    ),
    request(b"XGROUP", b"CREATE", STREAM, b"g", ID, b"MKSTREAM"),
    request(b"XGROUP", b"SETID", STREAM, b"g", ID),
    request(b"XACK", STREAM, GROUP, ID),
    request(b"XACK", STREAM, GROUP, ID, ID),
    request(b"XPENDING", STREAM, GROUP),
    request(b"XPENDING", STREAM, GROUP, b"-", b"+", b"10"),
    request(b"XINFO", named(b"STREAM", b"GROUPS", b"stream", b"no"), STREAM),
    request(b"XINFO", b"STREAM", STREAM, b"FULL"),
    request(b"PUBLISH", ANY, TEXT),
)

SMALL = st.sampled_from([b"0", b"1", b"2", b"9", b"30", b"-1", b"-2", b"-30", b"01", b"x", b"9223372036854775807"])
WIDTH = st.sampled_from([b"u8", b"u1", b"i5", b"i64", b"u63", b"u64", b"i0", b"i65", b"U8", b"x"])
SKETCH = st.sampled_from([b"p"] * 6 + [b"a", b"l"])
#: What the fast path has handlers for beside the most common requests, right and wrong.
REQUEST = st.one_of(
    request(named(b"EXISTS", b"TOUCH", b"TYPE", b"TTL", b"PTTL", b"DEL", b"UNLINK", b"PERSIST"), ANY),
    request(named(b"EXISTS", b"TOUCH", b"DEL", b"UNLINK"), ANY, ANY),
    request(named(b"EXPIRE", b"PEXPIRE"), ANY, NUMBER),
    request(b"PEXPIREAT", ANY, NUMBER | named(b"99999999999999")),
    request(named(b"EXPIRE", b"PEXPIRE"), ANY, NUMBER, named(b"NX", b"XX", b"GT", b"LT", b"no")),
    request(named(b"ECHO", b"echo"), TEXT),
    joined(request(named(b"MGET", b"MSET", b"DEL", b"EXISTS", b"TOUCH")), st.lists(NAME, min_size=130, max_size=131)),
    request(named(b"STRLEN", b"GETEX", b"DECR", b"GETDEL"), NAME),
    request(b"MGET", ANY, NAME, ANY),
    request(b"SET", NAME, TEXT, named(b"EX", b"px", b"PX", b"EXAT"), NUMBER),
    request(b"SET", NAME, TEXT, named(b"NX", b"xx", b"KEEPTTL"), named(b"EX", b"NX", b"keepttl", b"GET"), NUMBER),
    request(b"SET", NAME, TEXT, named(b"NX", b"XX"), b"PX", NUMBER),
    request(named(b"SETEX", b"PSETEX"), NAME, NUMBER, TEXT),
    request(named(b"SETNX", b"GETSET", b"APPEND"), NAME, TEXT),
    request(b"GETEX", NAME, named(b"EX", b"PX", b"PERSIST", b"PXAT"), NUMBER),
    request(b"GETEX", NAME, b"PERSIST"),
    request(named(b"GETRANGE", b"SETBIT"), NAME, SMALL, SMALL),
    request(b"SETRANGE", NAME, SMALL, TEXT),
    request(b"GETBIT", NAME, SMALL),
    request(b"APPEND", NAME, TEXT),
    request(b"SMISMEMBER", SET, ELEMENT, FEW),
    request(b"ZMSCORE", ZSET, ELEMENT, ELEMENT),
    request(named(b"INCRBY", b"DECRBY"), NAME, NUMBER),
    request(b"MSET", NAME, TEXT, NAME, TEXT, ANY, TEXT),
    request(b"SCAN", st.sampled_from([b"0", b"1", b"3000", b"16383", b"16384", b"-1", b"01", b"x"])),
    request(b"SCAN", b"0", named(b"COUNT", b"match"), NUMBER),
    request(named(b"SRANDMEMBER", b"HRANDFIELD"), ANY),
    request(named(b"SRANDMEMBER", b"HRANDFIELD"), ANY, FEW),
    request(b"GEOADD", ZSET, PLACE, PLACE, FEW),
    request(named(b"HGETALL", b"HKEYS", b"HVALS", b"HLEN"), HASH),
    request(named(b"HEXISTS", b"HSTRLEN", b"HDEL", b"HGET"), HASH, ELEMENT),
    request(named(b"HMGET", b"HDEL"), HASH, FEW, FEW, ELEMENT),
    request(named(b"HSETNX", b"HSET"), HASH, ELEMENT, TEXT),
    request(named(b"HSET", b"HMSET"), HASH, FEW, TEXT, FEW, TEXT),
    request(b"HINCRBY", HASH, FEW, NUMBER),
    request(named(b"LLEN", b"LPOP", b"RPOP"), LIST),
    request(named(b"LPUSH", b"RPUSH"), LIST, TEXT, NUMBER),
    request(b"LINDEX", LIST, NUMBER),
    request(b"LTRIM", LIST, st.sampled_from([b"0", b"-5", b"1"]), st.sampled_from([b"-1", b"0", b"500"])),
    request(named(b"SCARD", b"SMEMBERS", b"SPOP"), SET),
    request(named(b"SISMEMBER", b"SREM"), SET, ELEMENT),
    request(b"SADD", SET, ELEMENT, FEW, ELEMENT),
    request(b"SMOVE", SET, st.one_of(SET, ANY), ELEMENT),
    request(b"BITOP", named(b"AND", b"or", b"XOR", b"NOT"), NAME, NAME),
    request(b"BITOP", named(b"AND", b"OR", b"xor", b"DIFF"), NAME, NAME, ANY, NAME),
    request(b"BITPOS", NAME, named(b"0", b"1", b"1", b"2")),
    request(b"BITPOS", NAME, b"1", SMALL),
    request(b"BITFIELD", NAME, named(b"GET", b"get"), WIDTH, SMALL),
    request(b"BITFIELD", NAME, named(b"SET", b"INCRBY", b"incrby", b"NO"), WIDTH, SMALL, NUMBER),
    request(b"BITFIELD", NAME, b"GET", WIDTH, SMALL, b"GET", WIDTH, b"#1"),
    request(b"PFADD", SKETCH, FEW),
    request(b"PFADD", SKETCH, FEW, FEW, FEW),
    request(b"PFADD", SKETCH),
    request(b"PFCOUNT", SKETCH),
    request(b"PFCOUNT", SKETCH, NAME),
    request(b"RPOPLPUSH", LIST, LIST),
    request(b"LMOVE", LIST, LIST, named(b"LEFT", b"right"), named(b"LEFT", b"RIGHT", b"no")),
    request(b"LMOVE", LIST, ANY, b"LEFT", b"LEFT"),
    request(b"ZCARD", ZSET),
    request(named(b"ZSCORE", b"ZRANK", b"ZREVRANK", b"ZREM"), ZSET, ELEMENT),
    request(b"ZINCRBY", ZSET, SCORE, ELEMENT),
    request(b"ZADD", ZSET, SCORE, ELEMENT, SCORE, ELEMENT),
    request(named(b"ZCOUNT", b"ZRANGEBYSCORE", b"ZREVRANGEBYSCORE"), ZSET, BOUND, BOUND),
    request(named(b"ZRANGE", b"ZREVRANGE"), ZSET, FEW, FEW),
    request(named(b"ZRANGE", b"ZREVRANGE"), ZSET, FEW, FEW, named(b"WITHSCORES", b"REV", b"no")),
    request(b"ZRANGE", ZSET, BOUND, BOUND, b"BYSCORE", named(b"WITHSCORES", b"REV")),
    request(b"ZRANGE", ZSET, BOUND, BOUND, b"byscore", b"LIMIT", FEW, FEW),
    request(named(b"ZRANGEBYSCORE", b"ZREVRANGEBYSCORE"), ZSET, BOUND, BOUND, b"LIMIT", FEW, FEW, b"withscores"),
    STREAM_REQUEST,
)
STEP = st.one_of(common.STEP, REQUEST.map(lambda one: [one]), st.lists(st.one_of(REQUEST, common.REQUEST), max_size=40))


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
