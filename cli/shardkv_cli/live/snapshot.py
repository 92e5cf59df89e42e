"""A snapshot's keys as the requests that restore them."""

from __future__ import annotations

from collections.abc import Iterator
from sys import maxsize
from typing import IO

from shardkv.config import Config
from shardkv.persist.rdb import opcodes
from shardkv.persist.rdb.events import Aux, Library, ModuleAux, Select
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.packing import Packing
from shardkv.persist.rdb.proof import RdbProof
from shardkv.persist.rdb.reader import RdbReader

from ..exits import Failure
from ..restoring import CHUNK, events_of, restore_request
from .changes import Name


class Restores:
    """Iterates over a snapshot once. ``libraries`` and ``selected`` (the database in which the stream continues) are
    known at the end."""

    def __init__(self, file: IO[bytes], *, valkey: bool = False) -> None:
        self._valkey = valkey
        self._file = file
        self.libraries: list[bytes] = []
        self.module_data: list[ModuleAux] = []
        self.selected = 0

    def _refuse_path_hashes(self) -> None:
        """Read a snapshot that may have one to its end, before the target is changed. Raises RdbFault and OSError."""
        self._file.seek(0)
        if self._file.read(opcodes.MAGIC_SIZE) == opcodes.MAGIC_VALKEY + b"%03d" % opcodes.VERSION_VALKEY_READ:
            self._file.seek(0)
            proof = RdbProof(Config(), maxsize)
            while not proof.done:
                proof.feed(self._file.read(CHUNK))

    def __iter__(self) -> Iterator[tuple[Name, list[bytes]]]:
        """Each key with its RESTORE. Raises Failure."""
        packing = Packing.of(Config(), valkey=self._valkey)
        database, reader = 0, RdbReader(Config())
        try:
            self._refuse_path_hashes()
            self._file.seek(0)
            for event in events_of(self._file, reader):
                if reader.importing:
                    raise Failure("the source is importing slots: run the import again when resharding has finished")
                if isinstance(event, tuple):
                    # A slice has no blessing, which Redis would not take in a payload. See ``blessings``.
                    yield (database, event[0]), restore_request(event[:5], packing, b"REPLACE")
                elif isinstance(event, Select):
                    database = event.index
                elif isinstance(event, Library):
                    self.libraries.append(event.code)
                elif isinstance(event, ModuleAux):
                    self.module_data.append(event)
                elif isinstance(event, Aux) and event.name == b"repl-stream-db" and event.text.isdigit():
                    self.selected = int(event.text)
        except RdbFault as fault:
            raise Failure(f"the source's snapshot cannot be read: {fault}") from None
        except OSError as error:
            raise Failure(f"the source's snapshot cannot be read: {error.strerror}") from None
