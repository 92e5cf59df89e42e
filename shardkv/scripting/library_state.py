"""What a library of functions remembers between calls, as bytes. The work is done in ``library_state.lua``."""

from collections.abc import Iterable
from typing import Any

from lupa.lua51 import LuaError

from ..errors import ReplyError
from .memory import LuaMemory

_NO_MEMORY = "ERR not enough memory for the state of the library"


class LibraryState:
    """Of a library that has just been loaded. ``make`` is the function of the Lua file. Raises ReplyError."""

    def __init__(self, make: Any, callbacks: Iterable[Any], memory: LuaMemory) -> None:
        self._memory = memory
        try:
            with memory:
                add, self._save, self._restore = make()
                memory.keep_references(2)
                for callback in callbacks:
                    add(callback)
                    memory.keep_references(1)
                self._initial: bytes | None = self._save()
        except LuaError:
            raise ReplyError(_NO_MEMORY) from None

    def save(self) -> bytes | None:
        """Empty if the state is that after loading. None if it is too large, or has functions or coroutines that a
        call has created."""
        try:
            state: bytes | None = self._save()
        except LuaError:
            return None
        return b"" if state is not None and state == self._initial else state

    def restore(self, state: bytes) -> None:
        """Take on a state, not the empty one, that the same library had in any interpreter. Raises ReplyError."""
        try:
            with self._memory:
                if self._memory.has_room(len(state)):
                    self._restore(state)
                    return
        except LuaError:
            pass
        raise ReplyError(_NO_MEMORY)
