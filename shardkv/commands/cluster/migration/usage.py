"""The idle times or LFU counters of migrating keys: ``CLUSTER SYNCSLOTS USAGE database [IDLETIME|FREQ numbers]``.

``numbers`` is a msgpack map from keys that the target has just received to their seconds or counters. Without them,
the target would take all arriving keys for new ones, and evict its own keys in their place.
"""

from collections.abc import Iterable

import msgpack

from ....errors import ReplyError, SyntaxFault
from ....keyspace.database import Database
from ....keyspace.key_usage import LFU_MOST, Frequency, Recency
from ....keyspace.slots import key_slot


def pack_usage(database: Database, keys: Iterable[bytes], now: int) -> tuple[bytes, bytes]:
    """The last two arguments for these keys. ``now`` is in Unix seconds."""
    if isinstance(database.usage, Frequency):
        return b"FREQ", msgpack.packb({key: database.frequency(key) for key in keys})
    return b"IDLETIME", msgpack.packb({key: max(0, database.idle_seconds(key, now)) for key in keys})


def store_usage(database: Database, kind: bytes, packed: bytes, slots: int) -> None:
    """Apply these arguments to the keys of the imported slots, if the policy has a use for them. Raises ReplyError."""
    if kind not in (b"IDLETIME", b"FREQ"):
        raise SyntaxFault
    numbers, usage = _unpack(packed, LFU_MOST if kind == b"FREQ" else 1 << 40), database.usage
    if any(not slots >> slot & 1 for slot in set(map(key_slot, numbers))):
        raise ReplyError("ERR a key of a slot that is not being imported")
    for key, number in numbers.items():
        if isinstance(usage, Frequency) and kind == b"FREQ":
            usage.set_count(key_slot(key), key, number)
        elif isinstance(usage, Recency) and kind == b"IDLETIME":
            usage.set_idle(key_slot(key), key, number)


def _unpack(packed: bytes, most: int) -> dict[bytes, int]:
    try:
        numbers = msgpack.unpackb(packed)
    except ValueError, msgpack.UnpackException:
        numbers = None
    if not isinstance(numbers, dict) or not all(
        type(key) is bytes and type(number) is int and 0 <= number <= most for key, number in numbers.items()
    ):
        raise ReplyError(f"ERR Bad data format: expected a map from keys to numbers between 0 and {most}")
    return numbers
