"""The interpreters that the scripts of transactions share.

A new interpreter takes about 15 ms and a megabyte, so scripts queue for the existing ones, and the pool grows slowly.
It never shrinks: an interpreter is full of reference cycles, and a node runs no full garbage collection.
"""

from collections import deque
from typing import Final

from .host import Host, Task, Waits
from .interpreters import Interpreter

#: Milliseconds between two new interpreters.
GROWTH_MS: Final = 50
#: Beyond this size the pool grows only while no script ends, because the running scripts may be waiting for a queued
#: one.
SOFT_LIMIT: Final = 32


class InterpreterPool:
    """The interpreters for EVAL, or with ``functions`` those for FCALL."""

    def __init__(self, host: Host, *, functions: bool) -> None:
        self._host = host
        self._functions = functions
        self._idle: list[Interpreter] = []
        self._queue: deque[Task] = deque()
        self._grows_at = 0
        self.size = 0

    @property
    def has_idle(self) -> bool:
        """Whether ``take`` would not wait."""
        return bool(self._idle) and not self._queue

    def take(self) -> Waits[Interpreter]:
        """Wait for an interpreter. Callers are served in order of arrival. Raises ReplyError."""
        host, queue, task = self._host, self._queue, self._host.task
        if self.has_idle:
            return self._idle.pop()
        queue.append(task)
        try:
            while queue[0] is not task:
                yield
            while not self._idle:
                delay = self._grows_at - host.ctx.time.now
                if not 0 < delay <= GROWTH_MS:  # A longer delay means that the clock was set back.
                    return self._grow()
                host.set_alarm(delay)
                yield
            return self._idle.pop()
        finally:
            queue.remove(task)
            self._wake_first()

    def put_back(self, interpreter: Interpreter) -> None:
        """Return an interpreter whose script has ended."""
        self._idle.append(interpreter)
        if self.size >= SOFT_LIMIT:
            self._grows_at = self._host.ctx.time.now + GROWTH_MS
        self._wake_first()

    def _grow(self) -> Interpreter:
        interpreter = Interpreter(self._host.ctx, functions=self._functions)
        self.size += 1
        self._grows_at = self._host.ctx.time.now + GROWTH_MS
        return interpreter

    def _wake_first(self) -> None:
        if self._queue:
            self._host.wake(self._queue[0])
