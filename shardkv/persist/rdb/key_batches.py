"""Many keys in one payload, for atomic slot migration: the records of a snapshot with the footer of DUMP."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ...extensions import is_compiled
from . import opcodes
from .faults import RdbFault
from .packing import Packing
from .payload import sealed, unsealed
from .reader import RdbReader
from .writer import write_keys

if is_compiled(".key_loader", __package__):
    from .key_loader import take_strings
else:
    take_strings = None  # type: ignore[assignment]  # then the reader reads every key

if TYPE_CHECKING:
    from ...config import Config
    from ...keyspace.database import Database

_HEADER: Final = opcodes.MAGIC + b"%04d" % opcodes.VERSION_READ
_END: Final = bytes((opcodes.EOF,)) + bytes(8)


class KeyBatch(NamedTuple):
    """Values and expiry times (Unix milliseconds) by key."""

    strings: dict[bytes, bytes]
    others: dict[bytes, Any]
    expiries: dict[bytes, int]


def dump_keys(database: Database, slot: int, keys: list[bytes], config: Config) -> bytes:
    """Those of a slot's ``keys`` that exist, with their expiry times. Raises SaveError."""
    return sealed(write_keys(database.values[slot], Packing.of(config, compress=False), keys))


def load_keys(payload: bytes, config: Config) -> KeyBatch:
    """The keys in a payload of ``dump_keys``. Raises RdbFault."""
    opened = unsealed(payload)
    if opened is None:
        raise RdbFault(0, "the version or the checksum is wrong")
    data = _HEADER + opened[0] + _END
    batch = KeyBatch({}, {}, {})
    take = None if take_strings is None else partial(take_strings, batch.strings, batch.expiries)
    reader = RdbReader(config, len(data), take=take)
    for event in (*reader.feed(data), *reader.finish()):
        if isinstance(event, tuple):
            key, value, expires_at, _, _ = event
            (batch.strings if type(value) is bytes else batch.others)[key] = value
            if expires_at is not None:
                batch.expiries[key] = expires_at
    return batch
