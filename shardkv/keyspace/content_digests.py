"""Digests that tell whether two nodes hold the same content at a key.

A digest does not depend on a value's encoding, or on the order of its elements in memory. Unlike DEBUG DIGEST, which
must match Redis's, it covers expiry times and consumer groups, and it is fast enough for a node that serves clients.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import islice
from typing import Any, Final

from msgpack import Packer
from xxhash import xxh3_64, xxh3_64_intdigest

from ..errors import ReplyError
from ..values.arrays import ArrayValue
from ..values.hashes import HashValue
from ..values.hyperloglog import is_sketch, registers_of
from ..values.lists import ListValue
from ..values.sets import SetValue
from ..values.streams import StreamValue
from ..values.streams.ids import format_id
from ..values.timed_sets import TimedSet
from ..values.zsets import ZSetValue
from .size_estimate import STRINGS
from .table import Value

MASK: Final = (1 << 64) - 1
#: The items of a sequence that are packed at once.
_BATCH: Final = 1024
#: An element of a stream, an array or a module's value takes about this much longer than one of a hash.
_SLOWER: Final = 5
_QUICK_TYPES: Final = (HashValue, ListValue, SetValue, TimedSet, ZSetValue)

_pack: Final = Packer().pack


def digest_of(item: object) -> int:
    """The digest of anything that msgpack can represent."""
    return xxh3_64_intdigest(_pack(item))


def key_digest(key: bytes, value: Value, expiry: int | None, now: int) -> int | None:
    """The digest of a key with its value and expiry time; None if all its fields or members expire before ``now``."""
    kind = type(value)
    if kind in STRINGS:
        return digest_of((key, expiry, _string(value)))
    try:
        content = _TIMED[kind](value, now) if kind in _TIMED else _CONTENTS.get(kind, _module_value)(value)
    except ReplyError as damaged:  # a stream from a snapshot is decoded at its first use
        content = digest_of(damaged.text)
    return None if content is None else digest_of((key, expiry, value.type_name, content))


def is_too_large(value: Value, elements_max: int) -> bool:
    """Whether a value would take longer than a hash with this many fields."""
    kind = type(value)
    return kind not in STRINGS and len(value) * (1 if kind in _QUICK_TYPES else _SLOWER) > elements_max


def size_digest(key: bytes, value: Value, expiry: int | None) -> int:
    """What stands in for ``key_digest`` if the value ``is_too_large``."""
    return digest_of((key, expiry, value.type_name, None, len(value)))


def _string(value: bytes | bytearray | int) -> object:
    if isinstance(value, int):
        return b"%d" % value
    if value.startswith(b"HYLL") and is_sketch(value):
        # Each node chooses a HyperLogLog's encoding, and caches its cardinality, by itself.
        with suppress(ReplyError):
            return (registers_of(value),)
    return value


def _in_order(items: Iterable[object]) -> int:
    running, rest = xxh3_64(), iter(items)
    while batch := list(islice(rest, _BATCH)):
        running.update(_pack(batch))
    return running.intdigest()


def _hash(value: HashValue, now: int) -> int | None:
    pairs: Iterable[tuple[bytes, bytes]] = value.items()
    total = 0
    if times := value.expiries():
        live = [pair for pair in times.items() if pair[1] >= now]
        if len(times) - len(live) == len(value):
            return None
        pairs = (pair for pair in pairs if times.get(pair[0], now) >= now)
        total = sum(map(digest_of, live))
    return sum([xxh3_64_intdigest(text, xxh3_64_intdigest(field)) for field, text in pairs], total) & MASK


def _set(value: SetValue) -> int:
    return sum(map(xxh3_64_intdigest, value)) & MASK


def _timed_set(value: TimedSet, now: int) -> int | None:
    times = value.expiries()
    members = [member for member in value if times.get(member, now) >= now]
    total = sum(digest_of(pair) for pair in times.items() if pair[1] >= now)
    return sum(map(xxh3_64_intdigest, members), total) & MASK if members else None


def _sorted_set(value: ZSetValue) -> int:
    return _in_order((score + 0.0, member) for score, member in value)  # a listpack has no negative zero


def _array(value: ArrayValue) -> int:
    return digest_of((value.cursor, _in_order(value.items())))


def _stream(value: StreamValue) -> int:
    return _in_order(_parts_of_stream(value))


def _parts_of_stream(value: StreamValue) -> Iterator[object]:
    """All but what each node takes from its own clock: when a consumer was last seen, and which idempotent IDs are
    still tracked."""
    yield format_id(value.last_id), format_id(value.max_deleted_id), value.entries_added
    for id, words in value.range():
        yield format_id(id), words
    for name, group in value.sorted_groups():
        yield name, format_id(group.last_id), group.entries_read, sorted(group.consumers)
        for id in group.pending_ids():
            delivery = group.pending[id]
            yield format_id(id), delivery.owner.name, delivery.time, delivery.count
        yield from map(format_id, group.released)


def _module_value(value: Any) -> int:
    return sum(map(digest_of, value.digest_items())) & MASK


_TIMED: Final[dict[type, Callable[[Any, int], int | None]]] = {HashValue: _hash, TimedSet: _timed_set}
_CONTENTS: Final[dict[type, Callable[[Any], int]]] = {
    ListValue: _in_order,
    SetValue: _set,
    ZSetValue: _sorted_set,
    ArrayValue: _array,
    StreamValue: _stream,
}
