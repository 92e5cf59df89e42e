"""Loads this package's Lua source files."""

from functools import cache
from pathlib import Path
from typing import Any, Final

#: Read at the start, since the installation may be replaced before the first script runs.
_SOURCES: Final = {file.name: file.read_bytes() for file in Path(__file__).parent.glob("*.lua")}


def compiled(runtime: Any, name: str, chunk_name: bytes | None = None) -> Any:
    """A Lua file of this package as a function. Errors name it by ``chunk_name``, or else after the file."""
    return runtime.compile(bytecode(_SOURCES[name], chunk_name or b"=" + name.encode()))


@cache
def bytecode(text: bytes, chunk_name: bytes) -> bytes:
    """Compile one of this package's own texts, once for all interpreters of the process."""
    from lupa.lua51 import LuaRuntime

    runtime = LuaRuntime(encoding=None)
    dump: bytes = runtime.eval(b"string.dump")(runtime.compile(text, name=chunk_name))
    return dump
