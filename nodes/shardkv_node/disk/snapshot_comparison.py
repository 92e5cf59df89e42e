"""Compares a snapshot on disk with the data in memory, key by key, so that it needs no room for a second copy."""

from collections.abc import Iterator
from pathlib import Path

import trio

from shardkv.commands.server.digest import digest_value
from shardkv.engine.engine import Engine
from shardkv.keyspace.database import Database
from shardkv.persist.rdb.events import Event, Key, Library, Select
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.reader import RdbReader

from .loading import STEP_BYTES


async def has_same_data(engine: Engine, path: Path, now: int) -> bool:
    """Keys that have expired at ``now`` do not count, because servers differ in whether they save them. A damaged file
    is not the same. Raises OSError."""
    databases, reader = {each.index: each for each in engine.keys.databases.opened}, RdbReader(engine.config)
    index, matches, libraries = 0, 0, set()
    try:
        for events in _steps(path, reader):
            for event in events:
                if isinstance(event, Select):
                    index = event.index
                elif isinstance(event, Library):
                    libraries.add(event.code)
                elif isinstance(event, tuple) and _is_alive(event[2], now):
                    if index not in databases or not _holds(databases[index], event):
                        return False
                    matches += 1
            await trio.lowlevel.checkpoint()
    except RdbFault:
        return False
    for database in databases.values():
        for slot in list(database.live):
            matches -= sum(_is_alive(database.expiry(key), now) for key in list(database.values[slot]))
            await trio.lowlevel.checkpoint()
    return not matches and libraries == set(engine.scripts.library_codes())


def _steps(path: Path, reader: RdbReader) -> Iterator[Iterator[Event]]:
    with path.open("rb") as file:
        while chunk := file.read(STEP_BYTES):
            yield reader.feed(chunk)
    yield reader.finish()


def _is_alive(expiry: int | None, now: int) -> bool:
    return expiry is None or expiry >= now


def _holds(database: Database, key: Key) -> bool:
    name, saved, expiry, *_ = key
    held = database.view(name)
    if held is None or database.expiry(name) != expiry:
        return False
    return (type(held) is bytes and held == saved) or digest_value(database, name, held) == digest_value(
        database, name, saved
    )
