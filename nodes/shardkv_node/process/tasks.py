"""Starts all tasks of a node, and decides what an unexpected exception in one of them does (see ``faults.py``).

A part of the node has a method ``start``, which gets the node's nursery and starts its tasks there. They are then
independent of each other, whereas a task that has a nursery of its own would cancel its children when it fails.
"""

from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final

import trio
from trio.lowlevel import RunVar

from shardkv.errors import FAULTS

from .faults import Faults

#: The pause before a failed task starts again.
RESTART_SECONDS: Final = 0.1
_FATAL: Final = "This has interrupted code that keeps the data safe."

type _Work = Callable[[], Awaitable[object]]
_faults: Final = RunVar[Faults | None]("faults")


def report_to(faults: Faults) -> None:
    """Log the faults of this trio run there. Until then none is contained, because nobody would learn of it."""
    _faults.set(faults)


def start_task(
    nursery: trio.Nursery | None,
    what: str,
    task: Callable[..., Awaitable[object]],
    *arguments: object,
    vital: bool = False,
    afterwards: Callable[[], object] | None = None,
) -> None:
    """Start a task, which the log calls ``what``. If it fails, it starts again, with two exceptions:

    - The fault of a ``vital`` task ends the node.
    - A task that serves one request or connection has ``afterwards``, which is called when it has returned or failed.
      That function must release what the task was given, and answer whoever still waits for it.

    Without a nursery, the task may last as long as the trio run.
    """
    work = partial(task, *arguments)
    run = partial(_run_vital, work) if vital else partial(_run_contained, what, work, afterwards)
    if nursery is None:
        trio.lowlevel.spawn_system_task(run, name=what)
    else:
        with suppress(RuntimeError):  # The nurseries of a stopping node close in any order, before its last round.
            nursery.start_soon(run, name=what)


class Inbox[T]:
    """Items that any thread may pass to one task."""

    def __init__(self) -> None:
        self.items: deque[T] = deque()
        self._wake: Callable[[], None] = lambda: None

    def put(self, item: T) -> None:
        """Add an item, and wake the task."""
        self.items.append(item)
        with suppress(trio.RunFinishedError):
            self._wake()

    async def wait(self) -> None:
        """Return when there is an item."""
        while not self.items:
            has_come = trio.Event()
            self._wake = partial(trio.lowlevel.current_trio_token().run_sync_soon, has_come.set)
            if not self.items:
                await has_come.wait()

    async def get(self) -> T:
        """Remove and return the oldest item."""
        await self.wait()
        return self.items.popleft()


async def _run_vital(work: _Work) -> None:
    with vital_section():
        await work()


async def _run_contained(what: str, work: _Work, afterwards: Callable[[], object] | None) -> None:
    while afterwards is None:
        with contained(what):
            await work()
            return
        await trio.sleep(RESTART_SECONDS)
    with contained(what):
        await work()
    with contained(what):
        afterwards()


@contextmanager
def contained(what: str, failed: Callable[[], object] = lambda: None) -> Iterator[None]:
    """Log a fault of the block, call ``failed``, and go on. Faults of vital sections pass through."""
    try:
        yield
    except FAULTS as error:
        if (faults := _faults.get(None)) is None or _is_fatal(error):
            raise
        faults.report(what, error)
        failed()


@contextmanager
def vital_section() -> Iterator[None]:
    """No task contains a fault of this block, because it may leave the data or the cluster's state half changed."""
    try:
        yield
    except FAULTS as error:
        mark_fatal(error)
        raise


def mark_fatal(error: BaseException) -> None:
    """Do what ``vital_section`` does, in code that runs too often for a context manager."""
    if not _is_fatal(error):
        error.add_note(_FATAL)


def _is_fatal(error: BaseException) -> bool:
    members = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
    return _FATAL in getattr(error, "__notes__", ()) or any(map(_is_fatal, members))
