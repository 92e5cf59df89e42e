"""Data of every type, for the comparisons of snapshots."""

from collections.abc import Callable
from typing import Any

type Do = Callable[..., Any]


FAR = 9_999_999_999_999  # Unix milliseconds


def fill(do: Do) -> None:
    """Keys of every type, in every encoding, at the encodings' limits."""
    for number in (0, 12, 127, 128, -128, -129, 32768, -(2**31), 2**31, 2**63 - 1):
        do("SET", f"integer {number}", number)
    for name, text in {"empty": "", "zero": "01", "short": "hello", "long": "ab" * 500, "runs": "x" * 70000}.items():
        do("SET", name, text)
    do("SET", "binary", bytes(range(256)) * 3)
    do("APPEND", "grown", "a")
    do("APPEND", "grown", "b")
    do("SET", "expires", "x", "PXAT", FAR)
    do("RPUSH", "list", "a", "", 1, -5, 300, 70000, 2**40, "x" * 63, "x" * 64, "x" * 5000)
    do("RPUSH", "long list", *(f"element:{number}" for number in range(3000)))
    do("RPUSH", "large elements", "x" * 100_000, "a", "y" * 9000, *["z" * 3000] * 5, "q" * 16378)
    do("SADD", "intset 16", 1, -2, 3)
    do("SADD", "intset 32", 1, 70000)
    do("SADD", "intset 64", 1, -(2**40))
    do("SADD", "set", "a", "b", 7, "")
    do("SADD", "long set", *(f"member:{number}" for number in range(1000)))
    do("SADD", "integers", *range(1000))
    do("ZADD", "zset", 1, "a", 2.5, "b", "inf", "c", "-inf", "d", 0.1, "e", "1e22", "f", "1e-7", "g", 2**53, "h", 5, 9)
    do("ZADD", "long zset", *(word for number in range(500) for word in (number * 1.1, f"member:{number}")))
    do("HSET", "hash", "a", 1, "b", "xx", "", "", "n", -70000)
    do("HSET", "long hash", *(word for number in range(700) for word in (f"field:{number}", f"value:{number}")))
    do("HSET", "wide hash", "f", "v" * 100)
    for number in range(1, 250):
        do("XADD", "stream", f"{number}-{number % 3}", "f", f"v{number}", *(("g", "1") if number % 5 == 0 else ()))
    do("XDEL", "stream", "5-2", "6-0", "249-0")
    do("XGROUP", "CREATE", "stream", "g", "0")
    do("XGROUP", "CREATE", "stream", "other", "$")
    do("XREADGROUP", "GROUP", "g", "c1", "COUNT", 10, "STREAMS", "stream", ">")
    do("XREADGROUP", "GROUP", "g", "c2", "COUNT", 5, "STREAMS", "stream", ">")
    do("XACK", "stream", "g", "1-1")
    do("XGROUP", "CREATE", "no entries", "g", "$", "MKSTREAM")
    do("XADD", "all deleted", "1-1", "a", "b")
    do("XDEL", "all deleted", "1-1")


#: Keys whose digests depend on how scores are formatted.
SCORED = (b"zset", b"long zset")
