"""Verifies that a file can be loaded before the existing data is dropped."""

import weakref
from functools import partial
from typing import TYPE_CHECKING

from ...extensions import is_compiled
from .events import Aux, Ended, Library, ModuleAux, Select
from .faults import RdbFault, missing_database
from .reader import RdbReader

if is_compiled(".key_loader", __package__):
    from .key_loader import check_keys
else:
    check_keys = None  # type: ignore[assignment]  # then the reader reads every key

if TYPE_CHECKING:
    from ...config import Config


class RdbProof:
    """Parses a file like ``RdbLoader`` but stores nothing. ``databases``: the number configured. ``checked``: the
    file is expected to have a checksum, so streams need not be inspected. Raises RdbFault."""

    def __init__(self, config: Config, databases: int, size: int | None = None, *, checked: bool = False) -> None:
        self._config = config
        self._databases = databases
        take = None if check_keys is None else partial(RdbProof._take, weakref.proxy(self))  # as in ``RdbLoader``
        self.reader = RdbReader(config, size, keep=checked, take=take)
        self.libraries: list[bytes] = []  #: sources of functions
        self.module_data: list[ModuleAux] = []
        self.remarks: dict[bytes, bytes] = {}  #: the AUX fields
        self.has_skipped = False  #: it had no checksum after all, so its streams are not proven

    @property
    def offset(self) -> int:
        """Bytes read so far."""
        return self.reader.offset

    @property
    def done(self) -> bool:
        """Whether the end of the file was reached."""
        return self.reader.done

    def feed(self, chunk: bytes) -> None:
        """Check a chunk. An empty one marks the end."""
        for event in self.reader.feed(chunk) if chunk else self.reader.finish():
            match event:
                case Select(index):
                    self._demand(index)
                case Aux(b"repl-stream-db", text) if text.isdigit():
                    self._demand(int(text[:20]))
                case Aux(name, text):
                    self.remarks[name] = text
                case ModuleAux():
                    self.module_data.append(event)
                case Library(code):
                    self.libraries.append(code)
                case Ended(checked):
                    self.has_skipped = self.reader.keeps and not checked

    def finish(self) -> None:
        """No more chunks will come."""
        self.feed(b"")

    def _take(self, data: bytes, at: int) -> int:
        return check_keys(data, at, self._config, self.reader.keeps)

    def _demand(self, index: int) -> None:
        if index >= self._databases:
            raise RdbFault(self.offset, missing_database(self._config, index))
