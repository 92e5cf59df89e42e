"""What the data folders of the released version hold: the commands that wrote it, and what must be read again."""

from collections.abc import Iterable
from typing import Any, Final

from tests.support.wire import Word

type Words = tuple[Word, ...]

#: A time that will not come while this is tested: the year 2100, in milliseconds.
LATE: Final = 4_102_444_800_000
LIBRARY: Final = (
    "#!lua name=released\nredis.register_function('greet', function(keys, args) return 'hello ' .. args[1] end)"
)


def _pairs(count: int) -> Iterable[Word]:
    """Names and numbers in turn."""
    return (word for number in range(count) for word in (f"n{number}", number))


WRITES: Final[list[Words]] = [
    ("FUNCTION", "LOAD", LIBRARY),
    ("SET", "text", "shardkv"),
    ("SET", "number", -12345),
    ("SET", "long", "abc" * 1000),
    ("SET", "bytes", b"\x00\xff\r\n"),
    ("APPEND", "grown", "a" * 50),
    ("SETBIT", "bits", 1001, 1),
    ("SET", "late", "v", "PXAT", LATE),
    ("SET", "gone", "v", "PX", 3000),
    ("RPUSH", "list", "a", 2, "c" * 100),
    ("RPUSH", "long-list", *range(2000)),
    ("SADD", "numbers", 3, 1, 2),
    ("SADD", "words", "a", "b"),
    ("SADD", "many", *range(700), "x"),
    ("ZADD", "scores", 1.5, "a", "-inf", "b"),
    ("ZADD", "many-scores", *(word for number in range(300) for word in (number / 4, f"m{number}"))),
    ("GEOADD", "places", 13.361389, 38.115556, "Palermo"),
    ("PFADD", "visitors", *range(1000)),
    ("HSET", "hash", "a", 1, "b", "two"),
    ("HSET", "many-fields", *_pairs(700)),
    ("HSET", "timed", "a", 1, "b", 2),
    ("HPEXPIREAT", "timed", LATE, "FIELDS", 1, "a"),
    ("EXPIRE", "hash", 10**9),
    ("PEXPIREAT", "hash", LATE + 1),
    *(("XADD", "events", f"{number}-1", "n", number) for number in range(1, 151)),
    ("XDEL", "events", "2-1"),
    ("XGROUP", "CREATE", "events", "readers", "0"),
    ("XREADGROUP", "GROUP", "readers", "ada", "COUNT", 2, "STREAMS", "events", ">"),
]

READS: Final[list[tuple[Words, Any]]] = [
    (("FCALL", "greet", 0, "you"), b"hello you"),
    (("GET", "text"), b"shardkv"),
    (("INCRBY", "number", 0), -12345),
    (("GET", "long"), b"abc" * 1000),
    (("GET", "bytes"), b"\x00\xff\r\n"),
    (("STRLEN", "grown"), 50),
    (("BITPOS", "bits", 1), 1001),
    (("PEXPIRETIME", "late"), LATE),
    (("EXISTS", "gone"), 0),
    (("LRANGE", "list", 0, -1), [b"a", b"2", b"c" * 100]),
    (("LRANGE", "long-list", 0, -1), [b"%d" % number for number in range(2000)]),
    (("SMISMEMBER", "numbers", 1, 2, 3, 4), [1, 1, 1, 0]),
    (("SMISMEMBER", "words", "a", "b", "c"), [1, 1, 0]),
    (("SCARD", "many"), 701),
    (("SMISMEMBER", "many", "699", "x", "700"), [1, 1, 0]),
    (("ZRANGE", "scores", 0, -1, "WITHSCORES"), [b"b", b"-inf", b"a", b"1.5"]),
    (("ZCARD", "many-scores"), 300),
    (("ZRANGE", "many-scores", 298, -1, "WITHSCORES"), [b"m298", b"74.5", b"m299", b"74.75"]),
    (("GEOHASH", "places", "Palermo"), [b"sqc8b49rny0"]),
    (("PFCOUNT", "visitors"), 1001),
    (("HMGET", "hash", "a", "b", "c"), [b"1", b"two", None]),
    (("PEXPIRETIME", "hash"), LATE + 1),
    (("HLEN", "many-fields"), 700),
    (("HGET", "many-fields", "n699"), b"699"),
    (("HPEXPIRETIME", "timed", "FIELDS", 2, "a", "b"), [LATE, -1]),
    (("XLEN", "events"), 149),
    (("XRANGE", "events", "-", "3-1"), [[b"1-1", [b"n", b"1"]], [b"3-1", [b"n", b"3"]]]),
    (("XPENDING", "events", "readers"), [2, b"1-1", b"3-1", [[b"ada", b"2"]]]),
]
