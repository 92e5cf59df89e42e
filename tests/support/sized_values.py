"""For each built-in type, the requests that create a value of about a given size in bytes."""

from collections.abc import Callable
from random import Random
from typing import Final

type Words = tuple[bytes, ...]
type Maker = Callable[[bytes, int, Random], list[Words]]


def _text(rng: Random, size: int) -> bytes:
    return rng.randbytes(size // 2).hex().encode()


def _elements(rng: Random, size: int, each: int = 50) -> list[bytes]:
    text = _text(rng, max(size, each))
    return [text[start : start + each] for start in range(0, len(text) - each + 1, each)]


def _numbered(rng: Random, size: int) -> list[bytes]:
    return [word for number, text in enumerate(_elements(rng, size)) for word in (b"%d" % number, text)]


def _json_object(key: bytes, size: int, rng: Random) -> list[Words]:
    members = b",".join(b'"f%d":"%b"' % pair for pair in enumerate(_elements(rng, size)))
    return [(b"JSON.SET", key, b"$", b"{%b}" % members)]


def _time_series(key: bytes, size: int, rng: Random) -> list[Words]:
    samples = (word for time in range(size // 64 + 1) for word in (key, b"%d" % time, b"%r" % rng.random()))
    return [(b"TS.CREATE", key, b"CHUNK_SIZE", b"%d" % max(48, size // 8 * 8)), (b"TS.MADD", *samples)]


def _vectors(key: bytes, size: int, rng: Random) -> list[Words]:
    numbers = [b"%d" % rng.randrange(1, 99) for _ in range(64)]
    return [
        (b"VADD", key, b"VALUES", b"64", *rng.sample(numbers, 64), b"%d" % element, b"NOQUANT")
        for element in range(size // 512 + 1)
    ]


def _digest(key: bytes, size: int, rng: Random) -> list[Words]:
    values = (b"%d" % rng.randrange(10**6) for _ in range(size // 16))
    return [(b"TDIGEST.CREATE", key, b"COMPRESSION", b"%d" % (size // 96 + 1)), (b"TDIGEST.ADD", key, *values)]


TYPES: Final[dict[str, Maker]] = {
    "string": lambda key, size, rng: [(b"SET", key, _text(rng, size))],
    "appended string": lambda key, size, rng: [(b"APPEND", key, _text(rng, size // 2)) for _ in range(2)],
    "list": lambda key, size, rng: [(b"RPUSH", key, *_elements(rng, size))],
    "set": lambda key, size, rng: [(b"SADD", key, *_elements(rng, size))],
    "sorted set": lambda key, size, rng: [(b"ZADD", key, *_numbered(rng, size))],
    "hash": lambda key, size, rng: [(b"HSET", key, *_numbered(rng, size))],
    "JSON string": lambda key, size, rng: [(b"JSON.SET", key, b"$", b'{"text":"%b"}' % _text(rng, size))],
    "JSON object": _json_object,
    "stream": lambda key, size, rng: [(b"XADD", key, b"*", b"f", text) for text in _elements(rng, size, size // 3)],
    "array": lambda key, size, rng: [(b"ARSET", key, b"0", *_elements(rng, size))],
    "HyperLogLog": lambda key, size, rng: [(b"PFADD", key, *_elements(rng, size, 4))],
    "time series": _time_series,
    "Bloom filter": lambda key, size, rng: [(b"BF.INSERT", key, b"CAPACITY", b"%d" % (size * 3 // 4), b"ITEMS", key)],
    "Cuckoo filter": lambda key, size, rng: [(b"CF.INSERT", key, b"CAPACITY", b"%d" % size, b"ITEMS", key)],
    "count-min sketch": lambda key, size, rng: [
        (b"CMS.INITBYDIM", key, b"%d" % (size // 16), b"4"),
        (b"CMS.INCRBY", key, key, b"1"),
    ],
    "top-k": lambda key, size, rng: [
        (b"TOPK.RESERVE", key, b"3", b"%d" % (size // 32), b"4", b"0.9"),
        (b"TOPK.ADD", key, *_elements(rng, 60, 20)),
    ],
    "t-digest": _digest,
    "vector set": _vectors,
}
