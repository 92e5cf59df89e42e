"""DEBUG DIGEST: a 40-digit hash of the dataset that does not depend on key order.

The algorithm matches redis-server's (debug.c), so digests of the two servers are comparable. *mix* adds ordered data by
hashing it with the digest so far; *xor* adds unordered data. Value types register with ``digests``.
"""

from collections.abc import Callable, Iterable
from functools import reduce
from hashlib import sha1
from typing import Any, Final

from ...keyspace.database import Database
from ...values.strings import string_bytes

type Feed = Callable[[bytes, Any], bytes]

ZERO: Final = bytes(20)
#: Only the presence of a TTL is hashed, because clocks differ between servers.
_EXPIRES: Final = b"!!expire!!"


def xor(digest: bytes, data: bytes) -> bytes:
    """Add data whose order does not matter."""
    return (int.from_bytes(digest) ^ int.from_bytes(sha1(data).digest())).to_bytes(20)


def mix(digest: bytes, data: bytes) -> bytes:
    """Add data whose order matters."""
    return sha1(xor(digest, data)).digest()


def _feed_string(digest: bytes, value: Any) -> bytes:
    return mix(digest, string_bytes(value))


def _feed_module_value(digest: bytes, value: Any) -> bytes:
    total = ZERO
    for item in value.digest_items():
        total = xor(total, reduce(mix, item if isinstance(item, tuple) else (item,), ZERO))
    return xor(digest, total)


#: For each core value type: Redis's type number and the function that digests a value.
_TYPES: Final[dict[type, tuple[int, Feed]]] = dict.fromkeys((bytes, int, bytearray), (0, _feed_string))


def digests(kind: type, number: int) -> Callable[[Feed], Feed]:
    """Declare how values of a type are added to a digest. ``number``: 1 list, 2 set, 3 zset, 4 hash, 5 module, 6
    stream."""

    def declare(feed: Feed) -> Feed:
        _TYPES[kind] = (number, feed)
        return feed

    return declare


def digest_value(database: Database, key: bytes, value: Any, digest: bytes = ZERO) -> bytes:
    """The digest of a value with whether it expires, added to ``digest``."""
    number, feed = _TYPES.get(type(value), (5, _feed_module_value))
    digest = feed(mix(digest, number.to_bytes(4)), value)
    if database.expiry(key) is not None:
        digest = xor(digest, _EXPIRES)
    return digest


def digest_all(databases: Iterable[Database | None]) -> bytes:
    """The digest of all keys of all databases."""
    total = ZERO
    for database in databases:
        if database is None or not database.size:
            continue
        total = mix(total, database.index.to_bytes(4))
        for key, value in database.items():
            total = xor(total, digest_value(database, key, value, mix(ZERO, key)))
    return total
