"""A snapshot's keys as the requests that restore them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import IO, Final

from shardkv.config import Config
from shardkv.persist.rdb.events import Aux, Library, ModuleAux, Select
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.packing import Packing
from shardkv.persist.rdb.payload import dump_packed
from shardkv.persist.rdb.reader import RdbReader

from ..exits import Failure
from .changes import Name

CHUNK: Final = 1 << 18


class Restores:
    """Iterates over a snapshot once. ``libraries`` and ``selected`` (the database in which the stream continues) are
    known at the end."""

    def __init__(self, file: IO[bytes], *, valkey: bool = False) -> None:
        self._valkey = valkey
        self._file = file
        self.libraries: list[bytes] = []
        self.module_data: list[ModuleAux] = []
        self.selected = 0

    def __iter__(self) -> Iterator[tuple[Name, list[bytes]]]:
        """Each key with its RESTORE. Raises Failure."""
        config = Config()
        reader = RdbReader(config)
        packing = Packing.of(config, valkey=self._valkey)
        database = 0
        try:
            self._file.seek(0)
            while chunk := self._file.read(CHUNK):
                for event in reader.feed(chunk):
                    if isinstance(event, tuple):
                        key, value, at, idle, frequency = event
                        request = [
                            b"RESTORE",
                            key,
                            b"%d" % (at or 0),
                            dump_packed(value, packing),
                            b"REPLACE",
                            b"ABSTTL",
                        ]
                        request += [b"IDLETIME", b"%d" % idle] if idle is not None else []
                        request += [b"FREQ", b"%d" % frequency] if frequency is not None else []
                        yield (database, key), request
                    elif isinstance(event, Select):
                        database = event.index
                    elif isinstance(event, Library):
                        self.libraries.append(event.code)
                    elif isinstance(event, ModuleAux):
                        self.module_data.append(event)
                    elif isinstance(event, Aux) and event.name == b"repl-stream-db" and event.text.isdigit():
                        self.selected = int(event.text)
            for _ in reader.finish():
                pass
        except RdbFault as fault:
            raise Failure(f"the source's snapshot cannot be read: {fault}") from None
        except OSError as error:
            raise Failure(f"the source's snapshot cannot be read: {error.strerror}") from None
