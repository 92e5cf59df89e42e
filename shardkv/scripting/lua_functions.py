"""Makes Python functions behave like C functions in Lua.

Three effects of calling Python through lupa must be hidden from scripts:

- An exception would reach Lua as a Python object. Instead the error is *armed*: the Python function returns, and a
  return hook raises a plain Lua value from its frame, as ``luaL_error`` does. Message, position and function name match
  C's even for ``return f(x)``, where a Lua wrapper would lose the caller's frame. This costs nothing until there is an
  error.
- Lua handles a failed allocation with ``longjmp``. Jumping over Python frames leaves the interpreter's lock held and
  hangs the process. So every call first checks for a memory reserve, and larger values are checked with
  ``Crossing.afford``.
- An object without a Lua equivalent is wrapped, which exposes all of Python. So functions return only None, booleans,
  numbers, bytes, Lua objects, and tuples of these for multiple results.

The runtime must have been made with ``encoding=None`` and ``unpack_returned_tuples=True``; the crossing is made while
``debug`` and ``python`` are still among its globals.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final, NoReturn

from lupa.lua51 import LuaError, LuaRuntime

#: Bytes that must be free when a Python function is entered: enough for whatever lupa allocates by itself.
RESERVE: Final = 256 * 1024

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

return arm, define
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

    def __init__(self, runtime: LuaRuntime, exhausted: Callable[[], NoReturn] | None = None) -> None:
        """``exhausted`` lets the host raise out-of-memory errors itself, since arming needs Lua memory."""
        self._runtime = runtime
        self._refuse = exhausted
        as_function = runtime.eval(b"python.as_function")
        self._arm, self._define = runtime.execute(_ARM, as_function, name=b"=crossing")
        self._used, self._limit = runtime.get_memory_used, runtime.get_max_memory
        self._bounded = runtime.get_max_memory() is not None

    def define(self, table: Any, name: bytes, call: Callable[..., Any]) -> None:
        """Make ``call`` the function ``name`` of a Lua table. It may raise ``LuaFault`` and ``ArgumentFault``."""

        def entry(*arguments: Any) -> Any:
            if self._bounded and self._used() > self._limit() - RESERVE:
                return self._handle_low_memory(call, arguments)
            result = self._perform(call, *arguments)
            if type(result) is bytes and len(result) > _SMALL and not self.afford(len(result)):
                return self._perform(self._made_room, result)
            return result

        self._define(table, name, entry)

    def define_small(
        self, table: Any, name: bytes, call: Callable[..., Any], quick: Callable[..., Any] | None = None
    ) -> None:
        """Like ``define``, for a function that returns numbers and so allocates nothing in Lua. ``quick`` is a fast
        path that never raises; if it returns None, ``call`` runs.
        """
        if quick is None:
            self._define(table, name, partial(self._perform, call))
            return

        def entry(*arguments: Any) -> Any:
            result = quick(*arguments)
            return self._perform(call, *arguments) if result is None else result

        self._define(table, name, entry)

    def afford(self, size: int) -> bool:
        """Whether Lua has room for values of ``size`` bytes. Values of a few kilobytes need no check."""
        return not self._bounded or self._used() + size < self._limit() - RESERVE

    def must_afford(self, size: int) -> None:
        """Raise Lua's out-of-memory error unless there is room after a garbage collection."""
        if not self.afford(size):
            self._runtime.gccollect()
            if not self.afford(size):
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

    def _made_room(self, result: bytes) -> bytes:
        self.must_afford(len(result))
        return result

    def _handle_low_memory(self, call: Callable[..., Any], arguments: tuple[Any, ...]) -> Any:
        """Less than the reserve is left."""
        self._runtime.gccollect()
        return self._perform(call, *arguments) if self.afford(0) else self._exhausted()

    def _fail(self, value: Any, *, number: int | None = None, here: bool = True) -> None:
        """Have ``value`` raised when the running function, which must return now, returns."""
        if not self.afford(0):
            return self._exhausted()
        self._arm_it(value, number, here, False)

    def _exhausted(self) -> None:
        """Live data fills the memory. Release the reserve so that the error can be raised. If the script catches it, it
        is raised again on the next line.
        """
        if self._refuse is not None:
            self._refuse()
        self._runtime.set_max_memory(self._limit() + RESERVE)
        self._arm_it(OUT_OF_MEMORY, None, False, True)

    def _arm_it(self, *what: Any) -> None:
        try:
            self._runtime.execute(_RUN, self._arm, *what)
        except LuaError:
            pass  # the script has timed out, and the hook raises on every line
