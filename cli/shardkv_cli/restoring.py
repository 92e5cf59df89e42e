"""Turns a snapshot's keys into RESTORE requests, for ``restore`` and ``import``."""

from collections.abc import Iterator
from typing import IO, Final

from shardkv.config import Config
from shardkv.persist.rdb.events import BlessedKey, Event, Key
from shardkv.persist.rdb.packing import Packing
from shardkv.persist.rdb.payload import dump_packed, with_blessing
from shardkv.persist.rdb.reader import RdbReader

CHUNK: Final = 1 << 18


def events_of(file: IO[bytes]) -> Iterator[Event]:
    """All events of a snapshot. Raises RdbFault and OSError."""
    reader = RdbReader(Config())
    while chunk := file.read(CHUNK):
        yield from reader.feed(chunk)
    yield from reader.finish()


def restore_request(key: Key, packing: Packing, *options: bytes) -> list[bytes]:
    """The RESTORE that recreates a key with its expiry time, blessing and LRU/LFU data."""
    name, value, at, idle, frequency = key
    payload = dump_packed(value, packing)
    if isinstance(key, BlessedKey):
        payload = with_blessing(payload)
    request = [b"RESTORE", name, b"%d" % (at or 0), payload, *options, b"ABSTTL"]
    request += [b"IDLETIME", b"%d" % idle] if idle is not None else []
    request += [b"FREQ", b"%d" % frequency] if frequency is not None else []
    return request
