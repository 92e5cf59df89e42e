"""Writes the AOF base as the shortest list of commands that recreates the data (``aof-use-rdb-preamble no``). The
commands are those that redis-server writes, so that any version reads them.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from heapq import merge
from itertools import chain, islice
from typing import TYPE_CHECKING, Any, Final

from ...keyspace.blessings import bless_request
from ...resp.numbers import format_double
from ...values.arrays import ArrayValue
from ...values.bitmaps import BitmapValue
from ...values.hashes import HashValue
from ...values.lists import ListValue
from ...values.sets import SetValue
from ...values.streams import StreamValue
from ...values.streams.groups import Group
from ...values.streams.ids import format_id
from ...values.streams.producers import Producers
from ...values.strings import string_bytes
from ...values.timed_sets import TimedSet
from ...values.zsets import ZSetValue
from ..rdb.packing import Packing
from ..rdb.payload import dump_packed
from ..rdb.primitives import compressed_blob, short_string
from .marks import written_mark
from .records import encode, timestamp

if TYPE_CHECKING:
    from ...keyspace.database import Database

type Commands = Iterator[list[bytes]]

#: Elements of one command, as in Redis (AOF_REWRITE_ITEMS_PER_CMD).
BATCH: Final = 64
#: Chunks are about this many commands.
CHUNK_COMMANDS: Final = 500

_PACKING: Final = Packing(short_string, compressed_blob)
_PLACEHOLDER: Final = [b"x", b"y"]


def _batches(items: Iterable[Any]) -> Iterator[list[Any]]:
    walk = iter(items)
    while batch := list(islice(walk, BATCH)):
        yield batch


def _string(key: bytes, value: Any) -> Commands:
    yield [b"SET", key, string_bytes(value)]


def _list(key: bytes, value: ListValue) -> Commands:
    for elements in _batches(value):
        yield [b"RPUSH", key, *elements]


def _set(key: bytes, value: SetValue) -> Commands:
    for members in _batches(value):
        yield [b"SADD", key, *members]


def _timed_set(key: bytes, value: TimedSet) -> Commands:
    yield from _set(key, value)
    for member, at in value.expiries().items():
        yield [b"SPEXPIREAT", key, b"%d" % at, b"MEMBERS", b"1", member]


def _bitmap(key: bytes, value: BitmapValue) -> Commands:
    yield restore_command(key, value)


def _zset(key: bytes, value: ZSetValue) -> Commands:
    for entries in _batches(value):
        yield [b"ZADD", key, *chain.from_iterable((format_double(score), member) for score, member in entries)]


def _hash(key: bytes, value: HashValue) -> Commands:
    for pairs in _batches(value.as_dict().items()):
        yield [b"HMSET", key, *chain.from_iterable(pairs)]
    for field, at in value.expiries().items():
        yield [b"HPEXPIREAT", key, b"%d" % at, b"FIELDS", b"1", field]


def _stream(key: bytes, value: StreamValue) -> Commands:
    """XCLAIM makes only existing entries pending. So a pending entry that was deleted is added, and deleted again."""
    groups = value.sorted_groups()
    pending = {id for _, group in groups for id in group.pending}
    deleted = sorted(pending.difference(id for id, _ in value.range())) if pending else []
    for id, words in merge(value.range(), ((id, _PLACEHOLDER) for id in deleted)):
        yield [b"XADD", key, format_id(id), *words]
    if not value.length and not deleted:
        # The only way to create an empty stream.
        yield [b"XADD", key, b"MAXLEN", b"0", b"0-1", *_PLACEHOLDER]
    counters = [
        b"XSETID", key, format_id(value.last_id),
        b"ENTRIESADDED", b"%d" % value.entries_added, b"MAXDELETEDID", format_id(value.max_deleted_id),
    ]  # fmt: skip
    if not deleted:
        yield counters
    for name, group in groups:
        yield from _group(key, name, group)
    if deleted:
        # A trim, unlike XDEL, leaves the greatest deleted ID as it is.
        yield [b"XTRIM", key, *((b"MINID", format_id(value.first_id)) if value.length else (b"MAXLEN", b"0"))]
        for ids in _batches(id for id in deleted if value.length and id > value.first_id):
            yield [b"XDEL", key, *map(format_id, ids)]
        yield counters
        for name, group in groups:
            yield [b"XGROUP", b"SETID", key, name, format_id(group.last_id), b"ENTRIESREAD", b"%d" % group.entries_read]
    if value.producers is not None:
        yield from _producers(key, value.producers)


def _producers(key: bytes, producers: Producers) -> Commands:
    yield [b"XCFGSET", key, b"IDMP-DURATION", b"%d" % producers.duration, b"IDMP-MAXSIZE", b"%d" % producers.maxsize]
    for name, ids in producers.by_name.items():
        for iid, id in ids.items():
            yield [b"XIDMPRECORD", key, name, iid, format_id(id)]


def _group(key: bytes, name: bytes, group: Group) -> Commands:
    yield [b"XGROUP", b"CREATE", key, name, format_id(group.last_id), b"ENTRIESREAD", b"%d" % group.entries_read]
    for consumer in group.sorted_consumers():
        if not consumer.ids:
            yield [b"XGROUP", b"CREATECONSUMER", key, name, consumer.name]
        for id in consumer.ids:
            delivery = group.pending[id]
            yield [
                b"XCLAIM", key, name, consumer.name, b"0", format_id(id), b"TIME", b"%d" % delivery.time,
                b"RETRYCOUNT", b"%d" % delivery.count, b"JUSTID", b"FORCE",
            ]  # fmt: skip
    for id in group.released:
        count = b"%d" % group.pending[id].count
        yield [b"XNACK", key, name, b"FAIL", b"IDS", b"1", format_id(id), b"RETRYCOUNT", count, b"FORCE"]


def _array(key: bytes, value: ArrayValue) -> Commands:
    for items in _batches(value.items()):
        yield [b"ARMSET", key, *chain.from_iterable((b"%d" % index, text) for index, text in items)]
    if value.cursor:
        yield [b"ARSEEK", key, b"%d" % value.cursor]


def restore_command(key: bytes, value: Any) -> list[bytes]:
    """The RESTORE request that recreates a bitmap or a module value."""
    return [b"RESTORE", key, b"0", dump_packed(value, _PACKING, key, whole=True)]


_WRITERS: Final[dict[type, Callable[[bytes, Any], Commands]]] = {
    bytes: _string,
    int: _string,
    bytearray: _string,
    ListValue: _list,
    SetValue: _set,
    ZSetValue: _zset,
    HashValue: _hash,
    StreamValue: _stream,
    ArrayValue: _array,
    TimedSet: _timed_set,
    BitmapValue: _bitmap,
}


def key_commands(key: bytes, value: Any, expires_at: int | None) -> Commands:
    """The commands that recreate one key. ``expires_at``: Unix milliseconds."""
    write = _WRITERS.get(type(value))
    yield from value.rewrite(key) if write is None else write(key, value)
    if expires_at is not None:
        yield [b"PEXPIREAT", key, b"%d" % expires_at]


class CommandSnapshot:
    """All databases as commands, in chunks. Iterate in a forked child, or do not change the data meanwhile.

    ``libraries``: function library sources. ``seconds``: the Unix time for a timestamp annotation, if any.
    ``written``: see ``records.WRITTEN``.
    """

    __slots__ = ("_databases", "_libraries", "_module_data", "_seconds", "_written", "keys", "total")

    def __init__(
        self,
        databases: Sequence[Database | None],
        libraries: Iterable[bytes] = (),
        seconds: int | None = None,
        module_data: Iterable[list[bytes]] = (),
        written: int = 0,
    ) -> None:
        self._databases = [database for database in databases if database is not None and database.size]
        self._libraries = tuple(libraries)
        self._module_data = module_data  #: requests that recreate the services of modules
        self._seconds = seconds
        self._written = written
        self.keys = 0  #: written so far
        self.total = sum(database.size for database in self._databases)

    def __iter__(self) -> Iterator[bytes]:
        if self._seconds is not None:
            yield timestamp(self._seconds)
        commands: list[list[bytes]] = [[b"FUNCTION", b"LOAD", code] for code in self._libraries]
        commands += self._module_data
        for database in self._databases:
            commands.append([b"SELECT", b"%d" % database.index])
            for key, value in database.items():
                commands += key_commands(key, value, database.expiry(key))
                if database.blessed.by_slot and key in database.blessed:
                    commands.append(bless_request(key))
                self.keys += 1
                if len(commands) >= CHUNK_COMMANDS:
                    yield encode(commands)
                    commands = []
        if commands:
            yield encode(commands)
        if self._written:
            yield written_mark(self._written)
