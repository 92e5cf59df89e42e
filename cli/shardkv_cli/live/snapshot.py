"""A snapshot's keys as the requests that restore them, for ``import`` and ``restore``."""

from collections.abc import Iterator
from itertools import takewhile
from sys import maxsize
from typing import IO, NamedTuple

from shardkv.config import Config
from shardkv.extensions import is_compiled
from shardkv.persist.rdb import opcodes
from shardkv.persist.rdb.events import Aux, Event, Library, ModuleAux, Select
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.packing import Packing
from shardkv.persist.rdb.proof import RdbProof
from shardkv.persist.rdb.reader import RdbReader
from shardkv.resp.request_bytes import pack_request

from ..exits import Failure
from ..restoring import CHUNK, restore_request
from .servers import PORTION, PORTION_BYTES

if is_compiled("shardkv.persist.rdb.key_cutter"):
    from shardkv.persist.rdb.key_cutter import cut_keys
else:
    cut_keys = None  # type: ignore[assignment]  # then the reader decodes every key


class Portion(NamedTuple):
    """Keys of one database, each with its encoded RESTORE."""

    database: int
    keys: list[bytes]
    requests: list[bytes]

    @property
    def is_full(self) -> bool:
        return len(self.keys) >= PORTION or sum(map(len, self.requests)) >= PORTION_BYTES


class Restores:
    """Iterates over a snapshot once. ``libraries`` and ``selected`` (the database in which the stream continues) are
    known at the end.

    With ``blessings``, the payloads have those, and only shardkv takes them. Without ``cuts``, every value is decoded,
    which drops the empty ones that a server would refuse.
    """

    def __init__(
        self,
        file: IO[bytes],
        packing: Packing | None = None,
        *,
        replace: bool = True,
        blessings: bool = False,
        cuts: bool = True,
    ) -> None:
        self._replace = replace
        self._blessings = blessings
        self._cuts = cuts and cut_keys is not None
        self._is_importing = False
        self._packing = packing or Packing.of(Config())
        self._file = file
        self.libraries: list[bytes] = []
        self.module_data: list[ModuleAux] = []
        self.selected = 0
        self._portion = Portion(0, [], [])

    def _refuse_path_hashes(self) -> None:
        """Read a snapshot that may have one to its end, before the target is changed. Raises RdbFault and OSError."""
        self._file.seek(0)
        if self._file.read(opcodes.MAGIC_SIZE) == opcodes.MAGIC_VALKEY + b"%03d" % opcodes.VERSION_VALKEY_READ:
            self._file.seek(0)
            proof = RdbProof(Config(), maxsize)
            while not proof.done:
                proof.feed(self._file.read(CHUNK))

    def __iter__(self) -> Iterator[Portion]:
        """The keys of an import's source, in portions. Raises Failure."""
        try:
            self._refuse_path_hashes()
            self._file.seek(0)
            yield from takewhile(lambda _: not self._is_importing, self.portions())
        except RdbFault as fault:
            raise Failure(f"the source's snapshot cannot be read: {fault}") from None
        except OSError as error:
            raise Failure(f"the source's snapshot cannot be read: {error.strerror}") from None
        if self._is_importing:
            raise Failure("the source is importing slots: run the import again when resharding has finished")

    def portions(self) -> Iterator[Portion]:
        """The keys of the file, without those of the slots that Valkey was importing. Raises RdbFault and OSError."""
        reader = RdbReader(Config(), take=self._cut if self._cuts else None)
        while not reader.done:
            chunk = self._file.read(CHUNK)
            for event in reader.feed(chunk) if chunk else reader.finish():
                self._is_importing = bool(reader.importing)
                if isinstance(event, Select):
                    yield from self._end_portion(event.index)
                else:
                    self._note(event)
            if reader.done or self._portion.is_full:
                yield from self._end_portion(self._portion.database)

    def _cut(self, data: bytes, at: int) -> int:
        return cut_keys(data, at, self._portion.keys, self._portion.requests, self._replace)

    def _end_portion(self, next_database: int) -> list[Portion]:
        portion, self._portion = self._portion, Portion(next_database, [], [])
        return [portion] if portion.keys else []

    def _note(self, event: Event) -> None:
        if isinstance(event, tuple):
            key = event if self._blessings else event[:5]  # A slice has no blessing.
            words = restore_request(key, self._packing, *[b"REPLACE"] * self._replace)
            self._portion.requests.append(pack_request(tuple(words)))
            self._portion.keys.append(event[0])
        elif isinstance(event, Library):
            self.libraries.append(event.code)
        elif isinstance(event, ModuleAux):
            self.module_data.append(event)
        elif isinstance(event, Aux) and event.name == b"repl-stream-db" and event.text.isdigit():
            self.selected = int(event.text)
