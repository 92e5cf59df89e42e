"""Enforces ``lua-memory-limit`` so that an allocation fails only where Lua can handle that.

Lua handles a failed allocation with ``longjmp``. That is safe while Lua code runs. But while Python passes values to
Lua, the jump would cross Python's frames and hang the process, and outside a script Lua would call ``exit``.

It is not enough that the values fit. Any of them can make Lua double its stack or its table of strings, which takes up
to as much again as is in use. So if more than about half of the limit is in use, the allocator's limit is *widened* for
as long as Python has control, and restored before the script goes on.
"""

from collections.abc import Callable
from traceback import clear_frames
from typing import Any, Final

from .lua_sources import compiled

#: Kept free for the small values that are passed without a check.
RESERVE: Final = 256 * 1024
_UNLIMITED: Final = 1 << 62
#: Each table or function that Python holds takes a slot of Lua's registry. lupa takes those for the arguments of a
#: callback, at most 8,000, before the limit can be widened. So this many are kept free.
_REFERENCES: Final = 8192
_REFILL_AFTER: Final = 128


class LuaMemory:
    """The memory of one interpreter. As a context manager, it covers a call from Python into Lua."""

    def __init__(self, runtime: Any) -> None:
        self._runtime = runtime
        self.used: Callable[[], int] = runtime.get_memory_used
        self.set_limit(0)
        self._refill_references = compiled(runtime, "references.lua", b"=sandbox")(_REFERENCES)
        self._references_kept = 0

    def set_limit(self, limit: int) -> None:
        """Allow this many bytes beside the interpreter's own; 0 for no limit."""
        self._limit = min(max(limit, 4 * RESERVE), _UNLIMITED) if limit else _UNLIMITED
        self.ceiling = self._limit - RESERVE  #: Below this usage, small values need no check.
        self._roomy = self._limit // 2 - RESERVE  #: Below this usage, the limit need not be widened.
        self.end_grace()

    def grant_grace(self) -> None:
        """Let a script that must end exceed the limit a little, since even its error takes memory."""
        self._enforced = max(self._limit, self.used()) + RESERVE
        self._widen_to(self._enforced)

    def end_grace(self) -> None:
        """Enforce the limit as it was set."""
        self._enforced = self._limit
        self.restore()

    def has_room(self, size: int) -> bool:
        """Whether Python may pass values of this size to Lua, after a garbage collection if necessary. Call this in a
        ``callback`` or in the context, or else call ``restore`` once the values have been passed."""
        if self.used() + size <= self._roomy:
            return True
        if self.used() + size > self.ceiling:
            self.collect_garbage()
            if self.used() + size > self.ceiling:
                return False
        self._widen_to(self.used() + size)
        return True

    def collect_garbage(self) -> None:
        """Run a full collection. It may allocate smaller tables for Lua, which must not be refused."""
        self._runtime.set_max_memory(0)
        self._runtime.gccollect()
        self._runtime.set_max_memory(self._widened or self._enforced)

    def callback(self, function: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap a function that Lua will call.

        No table or function may stay in Python after the call. lupa releases each through the coroutine that has passed
        it, which Lua may have freed by then. So no traceback may keep the arguments or the result.
        """
        used = self.used

        def covered(*arguments: Any) -> Any:
            outer = self._widened  # not 0 if Python has called the Lua code that calls this
            if used() > self._roomy:
                self._widen_to(used())
            try:
                result = function(*arguments)
                if self._widened or used() > self._roomy:
                    result = _Results(result if type(result) is tuple else (result,))
                    result.memory, result.outer = self, outer
                    self._widen_to(used())
                return result
            except BaseException as error:
                clear_frames(error.__traceback__)
                error.__context__ = error.__cause__ = None
                self.restore(outer)
                raise
            finally:
                arguments = result = ()

        return covered

    def restore(self, widened: int = 0) -> None:
        """Undo any widening of the limit, or go back to an earlier one."""
        self._widened = widened
        self._runtime.set_max_memory(widened or self._enforced)

    def keep_references(self, count: int) -> None:
        """Note that Python keeps this many more tables or functions. Call this in a ``callback`` or in the context."""
        self._references_kept += count
        if self._references_kept >= _REFILL_AFTER:
            self._refill_references()
            self._references_kept = 0

    def _widen_to(self, usage: int) -> None:
        self._widened = max(self._widened, self._enforced, 2 * (usage + RESERVE))
        self._runtime.set_max_memory(self._widened)

    def __enter__(self) -> None:
        self._widen_to(self.used())

    def __exit__(self, *exception: object) -> None:
        self.restore()


class _Results(tuple[Any, ...]):
    """The results of a callback. lupa releases them when it has passed them to Lua, just before the script goes on."""

    memory: LuaMemory
    outer: int

    def __del__(self) -> None:
        self.memory.restore(self.outer)
