"""Many keys in one payload, for atomic slot migration: the records of a snapshot with the footer of DUMP."""

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ...extensions import is_compiled
from ...keyspace.slots import key_slot
from . import opcodes
from .faults import RdbFault
from .payload import unsealed
from .reader import RdbReader

if is_compiled(".key_loader", __package__):
    from . import key_loader
else:
    key_loader = None  # type: ignore[assignment]  # then the reader reads every key

if TYPE_CHECKING:
    from ...config import Config
    from ...keyspace.database import Database

_HEADER: Final = opcodes.MAGIC + b"%04d" % opcodes.VERSION_READ
_END: Final = bytes((opcodes.EOF,)) + bytes(8)
_NEVER_EXPIRED: Final = -(1 << 63)


class KeyBatch(NamedTuple):
    """The keys of a valid payload. Strings and small collections stay encoded, since they need no Python objects."""

    small_keys: list[bytes]
    slots: set[int]  #: of the small keys
    records: list[bytes]  #: likewise
    commands: bytearray  #: the requests that create the small keys where there are none, for the AOF and the replicas
    others: dict[bytes, tuple[Any, int | None]]  #: each value with its expiry time, in Unix milliseconds


def load_keys(payload: bytes, config: Config, *, with_commands: bool = False) -> KeyBatch:
    """The keys in a payload. Raises RdbFault."""
    opened = unsealed(payload)
    if opened is None:
        raise RdbFault(0, "the version or the checksum is wrong")
    data = _HEADER + opened[0] + _END
    batch = KeyBatch([], set(), [], bytearray(), {})

    def take(data: bytes, start: int) -> int:
        end = key_loader.list_keys(data, start, config, batch.small_keys, batch.commands if with_commands else None)
        batch.records.append(data[start:end])
        return end

    start = len(_HEADER) if key_loader is None else take(data, len(_HEADER))
    if start != len(data) - len(_END):
        data = _HEADER + data[start:]
        reader = RdbReader(config, len(data), take=None if key_loader is None else take)
        for event in (*reader.feed(data), *reader.finish()):
            if isinstance(event, tuple):
                batch.others[event[0]] = event[1], event[2]
    if len(set(batch.small_keys)) < len(batch.small_keys):
        raise RdbFault(0, "a key is repeated")
    batch.slots.update(map(key_slot, batch.small_keys))
    return batch


def store_small_keys(batch: KeyBatch, database: Database, config: Config) -> list[bytes]:
    """Store the small keys of a batch. Returns those that have replaced an existing key."""
    tables, replaced = database.values, []
    if filled := {slot for slot in batch.slots if database.holds(slot)}:
        replaced = [key for key in batch.small_keys if (slot := key_slot(key)) in filled and key in tables[slot]]
    for key in replaced:
        database.discard(key)
    stamp = 0 if database.usage is None else database.usage.fresh()
    key_loader.load_keys(b"".join(batch.records), 0, database, config, _NEVER_EXPIRED, stamp, None, False)
    for slot in batch.slots:
        database.access[slot] = database.clock
    return replaced
