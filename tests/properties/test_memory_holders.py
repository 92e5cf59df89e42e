"""Whatever clients can make grow is counted: ``used_memory`` follows what the process really allocates.

Each case grows one holder of memory in some shape: many small items, or a few large ones. What was allocated is the sum
of Python's allocations, which ``tracemalloc`` sees, of the blocks in the pages, and of the Lua interpreters.
"""

import gc
import re
import tracemalloc
from collections.abc import Callable, Iterable, Iterator
from random import Random
from typing import Final

import pytest

from shardkv.extensions import PURE
from shardkv.values import heap
from tests.support.engine_client import EngineClient, FastPathClient, Word
from tests.support.sized_values import TYPES

#: Grows a holder by ``count`` items of about ``size`` bytes. ``tag`` makes the names of two calls differ.
type Grow = Callable[[EngineClient, bytes, int, int, Random], None]

#: How far the count may be from the truth, as a factor either way and in bytes.
FACTOR: Final = 1.35
SLACK: Final = 24_000


def names(tag: bytes, count: int, size: int) -> Iterator[bytes]:
    """Their keys share a slot, so that the tables of slots do not blur the result."""
    return ((b"{s}%b%d" % (tag, number)).ljust(size, b".") for number in range(count))


def send(kv: EngineClient, requests: Iterable[Iterable[Word]]) -> None:
    for words in requests:
        reply = kv.raw(*words)
        assert not reply.startswith(b"-"), (words, reply)


def values_of(kind: str) -> Grow:
    def grow(kv: EngineClient, tag: bytes, count: int, size: int, rng: Random) -> None:
        send(kv, (words for key in names(tag, count, 0) for words in TYPES[kind](key, size, rng)))

    return grow


def each_name(*words: Word, first: tuple[tuple[Word, ...], ...] = (), clients: int = 1) -> Grow:
    """New clients send the ``first`` requests, and then ``words`` once for each name, which stands in for "?"."""

    def grow(kv: EngineClient, tag: bytes, count: int, size: int, rng: Random) -> None:
        for _ in range(clients):
            client = kv.other()
            send(client, first)
            send(client, ([name if word == "?" else word for word in words] for name in names(tag, count, size)))

    return grow


def texts(*words: Word, template: bytes) -> Grow:
    def grow(kv: EngineClient, tag: bytes, count: int, size: int, rng: Random) -> None:
        fill = (template % {b"name": b"%b%d" % (tag, number), b"text": b"x" * size} for number in range(count))
        send(kv, ((*words, text) for text in fill))

    return grow


def backlog(kv: EngineClient, tag: bytes, count: int, size: int, rng: Random) -> None:
    replication = kv.engine.replication
    replication.history.keep(1 << 30)
    replication.downstream.listen()
    for _ in range(count * 4):
        kv.raw("SET", "key", "x" * size)
        replication.flush()


def unfreed_values(kv: EngineClient, tag: bytes, count: int, size: int, rng: Random) -> None:
    kv.raw("SADD", "set", *names(tag, max(count, 1100), min(size, 300)))
    kv.raw("DEL", "set")


def unfreed_database(kv: EngineClient, tag: bytes, count: int, size: int, rng: Random) -> None:
    kv.raw("MSET", *(word for name in names(tag, max(count, 1100), min(size, 300)) for word in (name, name + b".")))
    kv.raw("FLUSHDB")


def indexes(*schema: str) -> Grow:
    def grow(kv: EngineClient, tag: bytes, count: int, size: int, rng: Random) -> None:
        for name in names(tag, min(count, 20), 0):
            send(kv, [("FT.CREATE", name, "PREFIX", 1, name + b":", "SCHEMA", *schema)])
            send(kv, [("HSET", name + b":1", "a", "some words", "b", "red", "c", 1), ("FT.SEARCH", name, "*")])

    return grow


def indexed(*schema: str) -> Grow:
    def grow(kv: EngineClient, tag: bytes, count: int, size: int, rng: Random) -> None:
        kv.raw("FT.CREATE", "index", "SCHEMA", *schema)
        for number, name in enumerate(names(tag, count, 0)):
            text = " ".join(f"w{rng.randrange(5000)}x" for _ in range(min(size, 2000) // 20))
            kv.raw("HSET", name, "a", text, "b", name, "c", number)
        kv.raw("FT.SEARCH", "index", "none")

    return grow


def stream_groups(kv: EngineClient, tag: bytes, count: int, size: int, rng: Random) -> None:
    send(kv, [("XGROUP", "CREATE", tag, "group", "$", "MKSTREAM"), *[("XADD", tag, "*", "f", "v")] * count])
    send(
        kv,
        (
            ("XREADGROUP", "GROUP", "group", name, "COUNT", 4, "STREAMS", tag, ">")
            for name in names(tag, count // 4, size)
        ),
    )


_TRACKING: Final = (("HELLO", 3), ("CLIENT", "TRACKING", "ON"))
HOLDERS: Final[dict[str, Grow]] = {
    **{kind: values_of(kind) for kind in TYPES},
    "expiring fields": each_name("HSETEX", "hash", "EX", 900, "FIELDS", 1, "?", "value"),
    "consumer groups": stream_groups,
    "suggestions": each_name("FT.SUGADD", "suggestions", "?", 1),
    "keys that a client caches": each_name("GET", "?", first=_TRACKING),
    "keys that many clients cache": each_name("GET", "?", first=_TRACKING, clients=7),
    "tracking prefixes": each_name("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "?"),
    "MULTI": each_name("SET", "?", "v", first=(("MULTI",),)),
    "MULTI with many arguments": each_name("SADD", "?", *range(100, 120), first=(("MULTI",),)),
    "watched keys": each_name("WATCH", "?"),
    "channels": each_name("SUBSCRIBE", "?"),
    "patterns": each_name("PSUBSCRIBE", "?"),
    "blocked clients": lambda kv, tag, count, size, rng: kv.other().raw("BLPOP", *names(tag, count, size), 0),
    "users": each_name("ACL", "SETUSER", "?", "on", "~app:*", "+get"),
    "scripts": texts("SCRIPT", "LOAD", template=b"return '%(name)b %(text)b'"),
    "functions": texts(
        "FUNCTION", "LOAD",
        template=b"#!lua name=%(name)b\nredis.register_function('%(name)b', function() return '%(text)b' end)",
    ),
    "the backlog": backlog,
    "a deleted value": unfreed_values,
    "a flushed database": unfreed_database,
    "small indexes": indexes("a", "TEXT", "b", "TAG", "c", "NUMERIC", "SORTABLE"),
    "small indexes of one field": indexes("b", "TAG"),
    "indexed text": indexed("a", "TEXT"),
    "indexed tags and numbers": indexed("b", "TAG", "c", "NUMERIC", "SORTABLE"),
}  # fmt: skip


def used_memory(kv: EngineClient) -> int:
    return int(re.findall(r"used_memory:(\d+)", kv("INFO", "memory"))[0])


def allocated(kv: EngineClient) -> int:
    gc.collect()
    scripts = kv.engine.scripts
    return tracemalloc.get_traced_memory()[0] + heap.figures().allocated + scripts.eval_memory + scripts.function_memory


@pytest.mark.parametrize(
    ("count", "size"),
    [(400, 100), pytest.param(100, 3000, marks=pytest.mark.long), pytest.param(12, 40_000, marks=pytest.mark.long)],
)
@pytest.mark.parametrize("holder", HOLDERS)
def test_used_memory_grows_by_what_is_allocated(holder: str, count: int, size: int) -> None:
    kv, rng, grow = (EngineClient if PURE else FastPathClient)(), Random(1), HOLDERS[holder]
    grow(type(kv)(), b"then", count, size, Random(1))  # fills the bounded caches that belong to the process
    grow(kv, b"first", 2, size, rng)
    tracemalloc.start()
    try:
        before = used_memory(kv), allocated(kv)
        grow(kv, b"then", count, size, rng)
        for database in kv.engine.keys.databases.opened:
            database.check_in(len(database.checked_out))
        counted, real = used_memory(kv) - before[0], allocated(kv) - before[1]
    finally:
        tracemalloc.stop()
    assert real / FACTOR - SLACK < counted < real * FACTOR + SLACK, f"counted {counted} of {real}"
