"""Lua's math library, with a random generator that is the same on every platform.

They come from the generator of POSIX's ``lrand48``: 48 bits, each state the last one times a constant plus 11. After
``math.randomseed`` a script gets the same numbers as on Redis.
"""

from math import floor
from typing import Any, Final

from . import arguments as lua
from .lua_functions import ArgumentFault, Crossing, LuaFault

_FACTOR: Final = 0x5DEECE66D
_STATE: Final = (1 << 48) - 1
#: POSIX's initial state, and the low bits of every seeded state.
_UNSEEDED: Final = 0x1234ABCD330E
_SEEDED: Final = 0x330E
#: A number between 0 and 1 has this many steps.
_STEPS: Final = 2**31 - 1

_COPY: Final = b"local copy = {} for name, member in pairs(math) do copy[name] = member end return copy"


class Generator:
    """The generator of one interpreter."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Return to the state of a new interpreter."""
        self._state = _UNSEEDED

    def seed(self, *arguments: Any) -> tuple[()]:
        """``math.randomseed``, which returns nothing, not even nil."""
        self._state = (lua.c_int(lua.integer(arguments, 1)) << 16 | _SEEDED) & _STATE
        return ()

    def draw(self, *arguments: Any) -> int | float:
        """``math.random``: a float in [0, 1), or an integer in [1, n] or [m, n]."""
        self._state = self._state * _FACTOR + 11 & _STATE
        share = (self._state >> 17) % _STEPS / _STEPS
        if not arguments:
            return share
        if len(arguments) > 2:
            raise LuaFault(b"wrong number of arguments")
        least = lua.c_int(lua.integer(arguments, 1)) if len(arguments) == 2 else 1
        most = lua.c_int(lua.integer(arguments, len(arguments)))
        if least > most:
            raise ArgumentFault(len(arguments), b"interval is empty")
        return floor(share * lua.c_int(most - least + 1)) + least


def math_table(crossing: Crossing, runtime: Any, generator: Generator) -> Any:
    """The functions, for one runtime; ``math`` must still be among its globals."""
    table = runtime.execute(_COPY)
    crossing.define_small(table, b"random", generator.draw)
    crossing.define_small(table, b"randomseed", generator.seed)
    return table
