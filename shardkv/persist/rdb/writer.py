"""Serializes databases as an RDB file.

``slot_bytes`` writes one slot and depends on nothing but that slot, so a snapshot can be made in a forked child, or in
steps between requests, or slot by slot before each slot's first change. ``Snapshot`` puts the whole file together.
"""

from collections.abc import Iterable, Iterator, Sequence
from errno import EINVAL
from functools import partial
from itertools import chain
from struct import Struct
from typing import TYPE_CHECKING, Final

from ...extensions import is_compiled
from ...keyspace.eviction import Policy
from ...keyspace.key_usage import LFU_START, Frequency, Recency
from . import opcodes
from .faults import SaveError
from .packing import Packing
from .primitives import crc64, length_bytes, plain_string
from .usage_marks import UsageMarks
from .versions import version_of

if is_compiled(".slot_writer", __package__):
    from .slot_writer import write_keys as write_keys
    from .slot_writer import write_slot as write_slot
else:
    from .slot_writer_pure import write_keys as write_keys
    from .slot_writer_pure import write_slot as write_slot

if TYPE_CHECKING:
    from ...config import Config
    from ...keyspace.database import Database

#: Chunks are about this large; a larger string makes a larger chunk.
CHUNK: Final = 1 << 16

_CRC: Final = Struct("<Q").pack


class RdbWriter:
    """Uses the options as of its creation. ``now``: Unix milliseconds. ``valkey``: for Valkey."""

    def __init__(self, config: Config, now: int, chunk: int = CHUNK, *, valkey: bool = False) -> None:
        self._chunk = chunk
        self._packing = Packing.of(config, valkey=valkey)
        self._policy = Policy.named(str(config.maxmemory_policy))
        self._decay = config.lfu_decay_time
        self._clock = now // 1000

    def slot_bytes(self, database: Database, slot: int) -> bytes:
        """The keys of a slot, with their expiry times and, under a policy that counts it, their last use."""
        return b"".join(self._slot_pieces(database, slot))

    def _slot_pieces(self, database: Database, slot: int) -> Iterator[bytes]:
        blessed = database.blessed.by_slot.get(slot)
        return write_slot(database.values[slot], self._packing, self._marks(database, slot), CHUNK, blessed)

    def _marks(self, database: Database, slot: int) -> UsageMarks | None:
        if not self._policy.ranks_by_use:
            return None
        usage, by_idle_time = database.usage, self._policy.order == "lru"
        is_valid = isinstance(usage, Recency if by_idle_time else Frequency) and slot not in usage.stale
        fresh = usage.fresh() if usage is not None and is_valid else 0
        if by_idle_time:
            return UsageMarks(opcodes.IDLE, max(0, self._clock - database.access[slot]), fresh, 0)
        return UsageMarks(opcodes.FREQ, LFU_START, fresh, self._decay)

    def database_chunks(self, database: Database) -> Iterator[tuple[int, bytes]]:
        """A database's header and keys as pairs (key count, chunk). An empty database yields nothing."""
        if not database.size:
            return
        parts = [
            bytes((opcodes.SELECTDB,)) + length_bytes(database.index),
            bytes((opcodes.RESIZEDB,)) + length_bytes(database.size) + length_bytes(database.expiring),
        ]
        size = keys = 0
        for slot, held in enumerate(database.values):
            if held:
                for piece in self._slot_pieces(database, slot):
                    if size >= CHUNK:  # within a large slot, whose keys are counted at its end
                        yield keys, b"".join(parts)
                        parts = []
                        size = keys = 0
                    parts.append(piece)
                    size += len(piece)
                keys += len(held)
                if size >= self._chunk:
                    yield keys, b"".join(parts)
                    parts = []
                    size = keys = 0
        if parts:
            yield keys, b"".join(parts)


def have_field_times(databases: Iterable[Database | None]) -> bool:
    """Whether any hash may have field expiry times, for which Redis's and Valkey's formats differ."""
    return any(len(database.hash_times) for database in databases if database is not None)


def version_for(databases: Iterable[Database | None], *, valkey: bool = False) -> int:
    """The lowest version that holds these databases."""
    opened = [database for database in databases if database is not None]
    if any(database.blessed for database in opened):
        return opcodes.VERSION_MEMBER_TIMES
    highest = opcodes.VERSION_WRITTEN
    for database in opened:
        for key in chain(database.extended, database.hash_times):
            highest = max(highest, version_of(database.view(key)))
            if highest == opcodes.VERSION_MEMBER_TIMES:
                return highest
    if highest != opcodes.VERSION_FIELD_TIMES:
        return highest
    return opcodes.VERSION_VALKEY if valkey else opcodes.VERSION_FIELD_TIMES


def opening(version: int, remarks: Iterable[tuple[bytes, bytes]] = (), libraries: Iterable[bytes] = ()) -> bytes:
    """The beginning of a file: its version, AUX fields (``redis-ver`` ...) and the sources of functions."""
    valkey = version == opcodes.VERSION_VALKEY
    parts = [opcodes.MAGIC_VALKEY + b"%03d" % version if valkey else opcodes.MAGIC + b"%04d" % version]
    parts += [bytes((opcodes.AUX,)) + plain_string(name) + plain_string(value) for name, value in remarks]
    parts += [bytes((opcodes.FUNCTION2,)) + plain_string(code) for code in libraries]
    return b"".join(parts)


def ending(crc: int) -> bytes:
    """The checksum that follows the EOF opcode, which ``crc`` includes; 0 means none."""
    return _CRC(crc)


class Snapshot:
    """A whole file as an iterator of chunks. Iterate in a forked child, or do not change the data meanwhile. ``now``:
    Unix milliseconds. ``remarks`` and ``libraries``: see ``opening``. ``stepwise``: one chunk per slot, so that the
    caller can do other work in between. ``valkey``: use Valkey's format where the two differ.
    """

    __slots__ = ("_checked", "_databases", "_head", "_module_data", "_new_writer", "_valkey", "keys", "total")

    def __init__(
        self,
        databases: Sequence[Database | None],
        config: Config,
        now: int,
        remarks: Iterable[tuple[bytes, bytes]] = (),
        libraries: Iterable[bytes] = (),
        *,
        module_data: Iterable[bytes] = (),
        stepwise: bool = False,
        valkey: bool = False,
    ) -> None:
        self._databases = [database for database in databases if database is not None]
        self._valkey = valkey
        self._new_writer = partial(RdbWriter, config, now, 1 if stepwise else CHUNK)
        self._checked = config.rdbchecksum
        self._head = list(remarks), list(libraries)
        self._module_data = module_data  #: AUX records
        self.keys = 0  #: written so far
        self.total = sum(database.size for database in self._databases)

    def __iter__(self) -> Iterator[bytes]:
        crc = 0
        checked = self._checked
        try:
            for chunk in self._body():
                if checked:
                    crc = crc64(chunk, crc)
                yield chunk
        except SaveError as error:
            raise OSError(EINVAL, error.reason) from error  # the save fails as it does on a bad disk
        yield ending(crc)

    def _body(self) -> Iterator[bytes]:
        version = version_for(self._databases, valkey=self._valkey)  # It may visit many keys, so the child does it.
        writer = self._new_writer(valkey=self._valkey and version in (opcodes.VERSION_WRITTEN, opcodes.VERSION_VALKEY))
        yield opening(version, *self._head)
        yield from self._module_data
        for database in self._databases:
            for keys, chunk in writer.database_chunks(database):
                self.keys += keys
                yield chunk
        yield bytes((opcodes.EOF,))
