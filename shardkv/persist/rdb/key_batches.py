"""Many keys in one payload, for atomic slot migration: the records of a snapshot with the footer of DUMP."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from . import opcodes
from .events import Key
from .faults import RdbFault
from .packing import Packing
from .payload import sealed, unsealed
from .reader import RdbReader
from .writer import write_slot

if TYPE_CHECKING:
    from ...config import Config
    from ...keyspace.database import Database

_HEADER: Final = opcodes.MAGIC + b"%04d" % opcodes.VERSION_READ
_END: Final = bytes((opcodes.EOF,)) + bytes(8)


def dump_keys(database: Database, slot: int, keys: list[bytes], config: Config) -> bytes:
    """Those of a slot's ``keys`` that exist, with their expiry times. Raises SaveError."""
    return sealed(write_slot(database.values[slot], Packing.of(config, compress=False), None, keys))


def load_keys(payload: bytes, config: Config) -> list[Key]:
    """The keys in a payload of ``dump_keys``. Raises RdbFault."""
    opened = unsealed(payload)
    if opened is None:
        raise RdbFault(0, "the version or the checksum is wrong")
    data = _HEADER + opened[0] + _END
    reader = RdbReader(config, len(data))
    return [event for event in (*reader.feed(data), *reader.finish()) if isinstance(event, tuple)]
