"""The registry of function libraries loaded with FUNCTION LOAD.

A library's code runs once, at load time, and registers its functions. Function names are case-insensitive and must be
unique across libraries. A failed load changes nothing.
"""

from dataclasses import dataclass, field
from typing import Any

from ..errors import ReplyError
from ..extensions import SharedField
from .shebang import ScriptFlags


@dataclass(slots=True, eq=False)
class Function:
    """One function. ``callback`` is Lua's."""

    name: SharedField[bytes]
    callback: Any
    description: bytes | None
    flags: SharedField[ScriptFlags]
    handle: SharedField[int] = 0  #: see ``Sandbox.give_handle``


@dataclass(slots=True, eq=False)
class Library:
    """One library with its source, first line included."""

    name: bytes
    code: bytes
    functions: dict[bytes, Function] = field(default_factory=dict)
    """By lower-case name."""

    def offer(self, function: Function) -> None:
        """Register a function. Raises ReplyError for a name that is taken in this library."""
        name = function.name.lower()
        if name in self.functions:
            raise ReplyError("ERR Function already exists in the library")
        self.functions[name] = function


class Registry:
    """All libraries of a node, in the order in which they were loaded."""

    def __init__(self) -> None:
        self.libraries: dict[bytes, Library] = {}
        self.functions: dict[bytes, Function] = {}  #: by lower-case name
        self._code_bytes = 0

    def copy(self) -> Registry:
        """Another registry with the same libraries."""
        other = Registry()
        other.libraries = dict(self.libraries)
        other.functions = dict(self.functions)
        other._code_bytes = self._code_bytes
        return other

    def add(self, library: Library, *, replace: bool = False) -> None:
        """Add a library; with ``replace`` it may replace one of the same name. Raises ReplyError without any change."""
        old = self.libraries.get(library.name)
        if old is not None and not replace:
            raise ReplyError(f"ERR Library {library.name.decode()} already exists")
        for name, function in library.functions.items():
            if name in self.functions and (old is None or name not in old.functions):
                raise ReplyError(f"ERR Function {function.name.decode()} already exists")
        if old is not None:
            self.remove(library.name)
        self.libraries[library.name] = library
        self.functions.update(library.functions)
        self._code_bytes += len(library.code)

    def remove(self, name: bytes) -> bool:
        """Remove a library; False if there is none."""
        library = self.libraries.pop(name, None)
        if library is None:
            return False
        for function in library.functions:
            del self.functions[function]
        self._code_bytes -= len(library.code)
        return True

    def clear(self) -> None:
        """Remove all entries."""
        self.libraries.clear()
        self.functions.clear()
        self._code_bytes = 0

    @property
    def bytes(self) -> int:
        """About how much memory the libraries take outside Lua."""
        return self._code_bytes + 200 * len(self.functions)
