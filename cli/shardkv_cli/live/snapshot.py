"""A snapshot's keys as the requests that restore them."""

from __future__ import annotations

from collections.abc import Iterator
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
    known at the end."""

    def __init__(self, file: IO[bytes], *, valkey: bool = False) -> None:
        self._packing = Packing.of(Config(), valkey=valkey)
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
        """The keys of the file, in portions. Raises Failure."""
        reader = RdbReader(Config(), take=None if cut_keys is None else self._cut)
        try:
            self._refuse_path_hashes()
            self._file.seek(0)
            while not reader.done:
                chunk = self._file.read(CHUNK)
                for event in reader.feed(chunk) if chunk else reader.finish():
                    if reader.importing:
                        raise Failure(
                            "the source is importing slots: run the import again when resharding has finished"
                        )
                    if isinstance(event, Select):
                        yield from self._end_portion(event.index)
                    else:
                        self._note(event)
                if reader.done or self._portion.is_full:
                    yield from self._end_portion(self._portion.database)
        except RdbFault as fault:
            raise Failure(f"the source's snapshot cannot be read: {fault}") from None
        except OSError as error:
            raise Failure(f"the source's snapshot cannot be read: {error.strerror}") from None

    def _cut(self, data: bytes, at: int) -> int:
        return cut_keys(data, at, self._portion.keys, self._portion.requests)

    def _end_portion(self, next_database: int) -> list[Portion]:
        portion, self._portion = self._portion, Portion(next_database, [], [])
        return [portion] if portion.keys else []

    def _note(self, event: Event) -> None:
        if isinstance(event, tuple):
            # A slice has no blessing, which Redis would not take in a payload. See ``blessings``.
            self._portion.requests.append(pack_request(tuple(restore_request(event[:5], self._packing, b"REPLACE"))))
            self._portion.keys.append(event[0])
        elif isinstance(event, Library):
            self.libraries.append(event.code)
        elif isinstance(event, ModuleAux):
            self.module_data.append(event)
        elif isinstance(event, Aux) and event.name == b"repl-stream-db" and event.text.isdigit():
            self.selected = int(event.text)
