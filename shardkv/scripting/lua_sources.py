"""Loads this package's Lua source files."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

#: Read at the start, since the installation may be replaced before the first script runs.
_SOURCES: Final = {file.name: file.read_bytes() for file in Path(__file__).parent.glob("*.lua")}


def source(name: str) -> bytes:
    """The text of a Lua file of this package."""
    return _SOURCES[name]


def compiled(runtime: Any, name: str) -> Any:
    """The file as a function, named after itself in errors."""
    return runtime.compile(source(name), name=b"=" + name.encode())
