"""Makes Python functions behave like C functions in Lua.

Three effects of calling Python through lupa must be hidden from scripts:

- An exception would reach Lua as a Python object. Instead the error is *armed*: the Python function returns, and a
  return hook raises a plain Lua value from its frame, as ``luaL_error`` does. Message, position and function name match
  C's even for ``return f(x)``, where a Lua wrapper would lose the caller's frame. This costs nothing until there is an
  error.
- No allocation may fail while Python has control (see ``memory``). So every call first checks for a memory reserve, and
  larger values are checked with ``Crossing.must_afford``.
- An object without a Lua equivalent is wrapped, which exposes all of Python. So functions return only None, booleans,
  numbers, bytes, Lua objects, and tuples of these for multiple results.

The runtime must have been made with ``encoding=None`` and ``unpack_returned_tuples=True``; the crossing is made while
``debug`` and ``python`` are still among its globals.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Final, NoReturn

from lupa.lua51 import LuaError, LuaRuntime

from .lua_sources import bytecode, compiled
from .memory import RESERVE, LuaMemory

_SMALL: Final = RESERVE // 4

#: Lua's message for a failed allocation.
OUT_OF_MEMORY: Final = b"not enough memory"

# The hook fires on every return. Between arming and the function's own return, sethook is the only C frame. The
# previous hook (the script timeout) is restored afterwards.
_ARM: Final = rb"""
local as_function = ...
local sethook, gethook, getinfo, error, sub = debug.sethook, debug.gethook, debug.getinfo, error, string.sub
local arm, fault, number, here, lasting, hook, mask, count

-- The sandbox's own functions go on, so that the next script finds its hooks set anew.
local function refuse()
    if sub(getinfo(2, "S").source, 1, 5) == "@user" then
        error(fault, 0)
    end
end

local function where()
    local caller = getinfo(4, "Sl")
    return caller and caller.currentline > 0 and caller.short_src .. ":" .. caller.currentline .. ": " or ""
end

local function bad_argument()
    local called = getinfo(3, "n")
    local nth = number
    if called.namewhat == "method" then
        nth = nth - 1
        if nth == 0 then
            return "calling '" .. called.name .. "' on bad self (" .. fault .. ")"
        end
    end
    return "bad argument #" .. nth .. " to '" .. (called.name or "?") .. "' (" .. fault .. ")"
end

local function raise()
    local ending = getinfo(2, "Sf")
    if ending.what ~= "C" or ending.func == sethook then
        return
    end
    if lasting then
        sethook(refuse, "l")
        error(fault, 0)
    end
    sethook(hook, mask, count)
    if number then
        fault = bad_argument()
    end
    local value = here and where() .. fault or fault
    fault = nil
    error(value, 0)
end

local function arm(value, nth, with_position, for_ever)
    fault, number, here, lasting = value, nth, with_position, for_ever
    hook, mask, count = gethook()
    sethook(raise, "r")
end

local function define(into, name, call)
    into[name] = as_function(call)
end

local function call(f)
    return f()
end

return arm, define, call
"""

# Hooks are per Lua thread. A chunk runs on the current thread, but a Lua function runs on the thread that created it,
# so arming goes through a chunk.
_RUN: Final = b"local arm, value, nth, here, lasting = ... arm(value, nth, here, lasting)"


class LuaFault(Exception):
    """An error to raise in Lua. With ``here`` it is prefixed with the caller's position, as by ``luaL_error``;
    otherwise ``value`` (bytes or a table) is raised unchanged.
    """

    def __init__(self, value: Any, *, here: bool = True) -> None:
        super().__init__(value)
        self.value = value
        self.here = here


def failure(value: Any) -> LuaFault:
    """Convert the error of a Lua function run under pcall. Its own errors (strings) get the caller's position; timeouts
    and allocation failures pass through unchanged.
    """
    return LuaFault(value, here=type(value) is bytes and value != OUT_OF_MEMORY)


def outcome(result: tuple[bool, Any]) -> Any:
    """Return pcall's value, or raise its error."""
    ok, value = result
    if not ok:
        raise failure(value)
    return value


class ArgumentFault(Exception):
    """Argument ``number`` (counted from 1) is invalid. Reported like ``luaL_argerror``."""

    def __init__(self, number: int, complaint: bytes) -> None:
        super().__init__(number, complaint)
        self.number = number
        self.complaint = complaint


class Crossing:
    """Puts Python functions into one runtime, and raises their errors there."""

    def __init__(self, runtime: LuaRuntime, memory: LuaMemory, exhausted: Callable[[], NoReturn] | None = None) -> None:
        """``exhausted`` lets the host raise out-of-memory errors itself, since arming needs Lua memory."""
        self._runtime = runtime
        self._refuse = exhausted
        as_function = runtime.eval(b"python.as_function")
        self._arm, self._define, self._call = runtime.execute(bytecode(_ARM, b"=crossing"), as_function)
        self._memory = memory

    def define(self, table: Any, name: bytes, call: Callable[..., Any]) -> None:
        """Make ``call`` the function ``name`` of a Lua table. It may raise ``LuaFault`` and ``ArgumentFault``."""

        def entry(*arguments: Any) -> Any:
            if not self._memory.has_room(0):
                return self._exhausted()
            result = self._perform(call, *arguments)
            if type(result) is bytes and len(result) > _SMALL and not self._memory.has_room(len(result)):
                return self._fail(OUT_OF_MEMORY, here=False)
            return result

        self._define(table, name, self._memory.callback(entry))

    def define_small(
        self, table: Any, name: bytes, call: Callable[..., Any], quick: Callable[..., Any] | None = None
    ) -> None:
        """Like ``define``, for a function that returns numbers and so allocates nothing in Lua. ``quick`` is a fast
        path that never raises; if it returns None, ``call`` runs.
        """
        perform = self._memory.callback(partial(self._perform, call))
        if quick is None:
            self._define(table, name, perform)
            return

        def entry(*arguments: Any) -> Any:
            try:
                result = quick(*arguments)
                return perform(*arguments) if result is None else result
            finally:
                del arguments  # see ``LuaMemory.callback``

        self._define(table, name, entry)

    def build(self, make: Callable[[], Any], kept: int) -> Any:
        """Call a function after which Python keeps ``kept`` new tables or functions. It runs on Lua's main thread,
        because lupa uses each object through the thread that has made it, and a coroutine may be freed."""
        self._memory.keep_references(kept)
        return self._call(make)

    def load(self, name: str, *arguments: Any) -> tuple[Any, Any]:
        """During a script: run a Lua file of this package, which returns two functions for Python to keep."""
        functions: tuple[Any, Any] = self.build(lambda: compiled(self._runtime, name)(*arguments), kept=2)
        return functions

    def must_afford(self, size: int) -> None:
        """Raise Lua's out-of-memory error unless there is room after a garbage collection."""
        if not self._memory.has_room(size):
            raise LuaFault(OUT_OF_MEMORY, here=False)

    def _perform(self, call: Callable[..., Any], *arguments: Any) -> Any:
        try:
            return call(*arguments)
        except LuaFault as fault:
            return self._fail(fault.value, here=fault.here)
        except ArgumentFault as fault:
            return self._fail(fault.complaint, number=fault.number)
        except LuaError as error:
            # An empty error comes from the script timeout, which raises it again on the next line.
            text = str(error).encode("latin-1")
            return self._fail(text, here=False) if text else None

    def _fail(self, value: Any, *, number: int | None = None, here: bool = True) -> None:
        """Have ``value`` raised when the running function, which must return now, returns."""
        if not self._memory.has_room(len(value) if type(value) is bytes else 0):
            return self._exhausted()
        self._arm_it(value, number, here, False)

    def _exhausted(self) -> None:
        """Live data fills the memory. Release the reserve so that the error can be raised. If the script catches it, it
        is raised again on the next line.
        """
        if self._refuse is not None:
            self._refuse()
        self._memory.grant_grace()
        self._arm_it(OUT_OF_MEMORY, None, False, True)

    def _arm_it(self, *what: Any) -> None:
        try:
            self._runtime.execute(_RUN, self._arm, *what)
        except LuaError:
            pass  # the script has timed out, and the hook raises on every line
