"""The extra libraries for scripts (cjson, cmsgpack, struct, bit) and the modified math library."""

from collections.abc import Callable
from typing import Any, NamedTuple, NoReturn

from .bit_library import bit_table
from .json_library import JsonLibrary
from .lua_functions import Crossing
from .math_library import Generator, math_table
from .memory import LuaMemory
from .msgpack_library import msgpack_table
from .struct_library import struct_table

# JSON null is a userdata object. It prints like Redis's, which is a light userdata with address 0.
_NULL = b"""
local null = newproxy(true)
local meta = getmetatable(null)
meta.__tostring = function() return "userdata: (nil)" end
meta.__metatable = false
return null
"""


class Libraries(NamedTuple):
    """The libraries of one runtime, and the two parts of them that a script can change."""

    tables: Any  #: a Lua table of their tables by name, which scripts must not be able to change
    json: JsonLibrary
    generator: Generator


def install(
    runtime: Any, memory: LuaMemory, exhausted: Callable[[], NoReturn] | None = None, compiled: Any = None
) -> Libraries:
    """The libraries for one runtime. ``debug``, ``math``, ``python`` and ``newproxy`` must still be among its globals;
    for ``exhausted`` see ``Crossing``. The functions in ``compiled`` (``CompiledCalls.libraries``) replace those of the
    same names."""
    crossing, generator = Crossing(runtime, memory, exhausted), Generator()
    libraries = {
        b"cmsgpack": msgpack_table(crossing, runtime),
        b"struct": struct_table(crossing, runtime),
        b"bit": bit_table(crossing, runtime),
        b"math": math_table(crossing, runtime, generator),
    }
    compile_json = None
    if compiled is not None:
        compile_json = compiled[b"own"][b"compile_json"]
        for library, table in libraries.items():
            for name, function in compiled[library].items():
                table[name] = function
    json = JsonLibrary(crossing, runtime, runtime.execute(_NULL), compile_json)
    return Libraries(runtime.table_from(libraries | {b"cjson": json.table}), json, generator)
