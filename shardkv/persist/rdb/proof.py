"""Whether a file can be loaded, found out before anything is given up for it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .events import Aux, Library, ModuleAux, Select
from .faults import RdbFault
from .reader import RdbReader

if TYPE_CHECKING:
    from ...config import Config


class RdbProof:
    """Reads a file as ``RdbLoader`` does, and keeps nothing of it. ``databases``: so many there are here. ``checked``:
    its check sum is known to be right, so that the inside of packed values need not be looked at. Raises RdbFault."""

    def __init__(self, config: Config, databases: int, size: int | None = None, *, checked: bool = False) -> None:
        self._databases = databases
        self._reader = RdbReader(config, size, keep=checked)
        self.libraries: list[bytes] = []  #: sources of functions
        self.module_data: list[ModuleAux] = []

    @property
    def offset(self) -> int:
        """Bytes read so far."""
        return self._reader.offset

    @property
    def done(self) -> bool:
        """Whether the end of the file was reached."""
        return self._reader.done

    def feed(self, chunk: bytes) -> None:
        """Look at a chunk; an empty one is the end."""
        for event in self._reader.feed(chunk) if chunk else self._reader.finish():
            match event:
                case Select(index):
                    self._demand(index)
                case Aux(b"repl-stream-db", text) if text.isdigit():
                    self._demand(int(text[:20]))
                case ModuleAux():
                    self.module_data.append(event)
                case Library(code):
                    self.libraries.append(code)

    def _demand(self, index: int) -> None:
        if index >= self._databases:
            raise RdbFault(self.offset, f"there is no database {index} here")
