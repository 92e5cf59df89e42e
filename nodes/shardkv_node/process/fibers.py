"""Stacks on which a function can be suspended, even below C frames such as Lua's.

Each is a thread, but only one of the thread and its caller runs at any time, so nothing else needs to be thread-safe.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from threading import Lock, Thread
from typing import Any

from shardkv.errors import ReplyError


class ThreadFiber:
    """Implements ``shardkv.state.ports.Fiber``."""

    def __init__(self) -> None:
        """Raises ReplyError if the system has no thread left."""
        self.done = True
        self.value: Any = None
        self._body: Callable[[], Any] | None = None
        self._error: BaseException | None = None
        self._inside, self._outside = Lock(), Lock()  #: released to let that side run
        self._inside.acquire()
        self._outside.acquire()
        try:
            Thread(target=self._serve, name="script", daemon=True).start()
        except RuntimeError as error:
            raise ReplyError(f"ERR the script cannot wait for another shard: {error}") from None

    def _serve(self) -> None:
        self._inside.acquire()
        while self._body is not None:
            try:
                self.value = self._body()
            except BaseException as error:  # raised again in the caller
                self._error = error
            self.done, self._body = True, None
            self._outside.release()
            self._inside.acquire()

    def start(self, body: Callable[[], Any]) -> None:
        """See ``Fiber``, as for the rest."""
        self._body, self.done = body, False
        self.resume(None)

    def resume(self, value: Any) -> None:
        """See ``Fiber``."""
        if sys.is_finalizing():  # the thread will not run again
            self.done = True
            return
        self.value = value
        self._inside.release()
        self._outside.acquire()
        if self._error is not None:
            error, self._error = self._error, None
            raise error

    def suspend(self, value: Any) -> Any:
        """See ``Fiber``."""
        self.value = value
        self._outside.release()
        self._inside.acquire()
        return self.value

    def close(self) -> None:
        self._inside.release()
