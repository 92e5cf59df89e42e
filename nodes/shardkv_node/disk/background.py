"""Runs file operations in threads, so that the event loop does not wait for the disk.

Most of them return a future, because code that cannot await must be able to start them and to wait for them.
"""

from collections.abc import Callable, Generator
from concurrent.futures import Future
from contextlib import suppress
from typing import Final

import trio

#: The seconds between two checks of whether a thread has finished.
POLL_SECONDS: Final = 0.002

#: A generator that yields file operations. It is resumed when each has ended, with the exception if there was one.
type Steps = Generator[Callable[[], object]]


def start_thread[T](work: Callable[[], T]) -> Future[T]:
    """Start a function in an idle thread or else a new one, or run it now if the system refuses a thread."""
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(work())
        except BaseException as error:  # Whoever asks for the result gets the exception.
            future.set_exception(error)

    try:
        trio.lowlevel.start_thread_soon(run, lambda _: None)
    except RuntimeError:
        run()
    return future


async def in_disk_thread[T](work: Callable[[int], T], descriptor: int) -> T:
    """Run a file operation in a thread. It does not queue for trio's shared limiter, which the dashboard's pages can
    use up. Raises RuntimeError if the system refuses a thread."""
    return await trio.to_thread.run_sync(work, descriptor, limiter=trio.CapacityLimiter(1))


class StepRunner:
    """Runs one ``Steps`` at a time: its own code on the event loop, and the operations that it yields in threads."""

    def __init__(self) -> None:
        self._current: tuple[Steps, Future[object]] | None = None
        self._started: trio.Event | None = None  #: None unless ``run`` is running

    def start(self, steps: Steps) -> None:
        """Begin the steps. Unless ``run`` is running, also wait for their end."""
        assert self._current is None
        self._resume(steps, None)
        if self._started is None:
            self.finish()
        else:
            self._started.set()

    def finish(self) -> None:
        """Block until the current steps have ended, if there are any."""
        while self._current is not None:
            steps, operation = self._current
            self._resume(steps, operation.exception())

    async def run(self) -> None:
        """Resume the steps whenever an operation has ended, until cancelled."""
        try:
            while True:
                if self._current is None:
                    self._started = trio.Event()
                    await self._started.wait()
                    continue
                steps, operation = self._current
                if operation.done():
                    self._resume(steps, operation.exception())
                await trio.sleep(POLL_SECONDS)
        finally:
            self._started = None
            self.finish()

    def _resume(self, steps: Steps, error: BaseException | None) -> None:
        self._current = None
        with suppress(StopIteration):
            self._current = steps, start_thread(next(steps) if error is None else steps.throw(error))
