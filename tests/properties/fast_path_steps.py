"""Random requests for the tests of the fast path."""

from typing import Any

from hypothesis import strategies as st

from tests.properties import fast_path_comparison as common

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
