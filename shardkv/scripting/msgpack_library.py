"""The cmsgpack library: argument checks and Python bindings. The implementation is in ``cmsgpack.lua``."""

from functools import cached_property
from typing import Any, Final

from . import arguments as lua
from .lua_functions import ArgumentFault, Crossing, LuaFault, failure, outcome

_INT_MAX: Final = 0x7FFFFFFF
_ABOUT: Final = {
    b"_NAME": b"cmsgpack",
    b"_VERSION": b"lua-cmsgpack 0.4.0",
    b"_COPYRIGHT": b"Copyright (C) 2012, Salvatore Sanfilippo",
    b"_DESCRIPTION": b"MessagePack C implementation for Lua",
}


class _MsgpackLibrary:
    def __init__(self, crossing: Crossing) -> None:
        self._crossing = crossing

    @cached_property
    def _lua(self) -> tuple[Any, Any]:
        """The packer and the unpacker. Most interpreters never need them."""
        return self._crossing.load("cmsgpack.lua")

    def pack(self, *arguments: Any) -> Any:
        """Pack all values in sequence."""
        if not arguments:
            raise ArgumentFault(0, b"MessagePack pack needs input.")
        pack, _ = self._lua
        return outcome(pack(*arguments))

    def unpack(self, *arguments: Any) -> Any:
        """Unpack all values."""
        data = lua.text(arguments, 1)
        return self._values(data, _INT_MAX, 0)[0]

    def unpack_one(self, *arguments: Any) -> Any:
        """Unpack the value at an offset. Returns the next offset (-1 at the end) and the value."""
        return self._some(arguments, 1, lua.integer(arguments, 2, 0))

    def unpack_limit(self, *arguments: Any) -> Any:
        """Like ``unpack_one``, for up to a given number of values."""
        limit = lua.integer(arguments, 2)
        return self._some(arguments, limit, lua.integer(arguments, 3, 0))

    def _some(self, arguments: tuple[Any, ...], limit: int, offset: int) -> Any:
        data = lua.text(arguments, 1)
        if limit == 0 and offset == 0:
            return self._values(data, _INT_MAX, 0)[0]
        if offset < 0 or limit < 0:
            # As in Redis, the message reports the length as the limit.
            numbers = lua.c_int(offset), len(data)
            raise LuaFault(b"Invalid request to unpack with offset of %d and limit of %d." % numbers)
        if offset > len(data):
            raise LuaFault(b"Start offset %d greater than input length %d." % (lua.c_int(offset), len(data)))
        values, left = self._values(data, limit, offset)
        return (len(data) - left if left else -1, *values)

    def _values(self, data: bytes, limit: int, offset: int) -> tuple[tuple[Any, ...], int]:
        """The values and how many bytes are left."""
        _, unpack = self._lua
        bare, ok, *rest = unpack(data, limit, offset)
        if not ok:
            raise LuaFault(rest[0], here=False) if bare else failure(rest[0])
        left, count, first, values = rest
        self._crossing.must_afford(64 * count)  # lupa allocates in Lua for each item that it reads
        return (first,) if count == 1 else tuple(values[place] for place in range(1, count + 1)), left


def msgpack_table(crossing: Crossing, runtime: Any) -> Any:
    """The functions, for one runtime."""
    library = _MsgpackLibrary(crossing)
    table = runtime.table_from(_ABOUT)
    crossing.define(table, b"pack", library.pack)
    crossing.define(table, b"unpack", library.unpack)
    crossing.define(table, b"unpack_one", library.unpack_one)
    crossing.define(table, b"unpack_limit", library.unpack_limit)
    return table
