"""Sockets that are read by a callback while their task waits, as ``periodic.py`` calls jobs.

Waking a task for each message costs more than handling it. One task calls all readers, and the reactor does so in its
place between two rounds, so that a busy node need not enter trio's scheduler for them at all.
"""

from collections.abc import Callable
from contextlib import closing
from math import inf
from typing import Final

import trio
from trio.lowlevel import RunVar, Task

from ..process.periodic import Job, scheduler, this_task_is_routine
from ..process.tasks import start_task
from .poller import READ, make_poller


class _Readers:
    """The readers of one trio run, by descriptor."""

    def __init__(self) -> None:
        self._poller = make_poller()
        self._waiting: dict[int, tuple[Task, Job]] = {}
        start_task(None, "Calling readers", self._run, vital=True)

    async def _run(self) -> None:
        this_task_is_routine()
        with closing(self._poller):
            while True:
                await trio.lowlevel.wait_readable(self._poller.fileno())
                self.call()
                scheduler().call_early()

    def add(self, fd: int, job: Job) -> None:
        self._poller.register(fd, READ)
        self._waiting[fd] = trio.lowlevel.current_task(), job

    def remove(self, fd: int) -> None:
        del self._waiting[fd]
        self._poller.unregister(fd)

    def call(self) -> bool:
        ready = self._poller.poll(0)
        for fd, _ in ready:
            if fd in self._waiting:  # a reader may cancel tasks, its own too
                task, job = self._waiting[fd]
                if job.finishes() and fd in self._waiting:
                    self.remove(fd)
                    trio.lowlevel.reschedule(task)
        return bool(ready)


_readers: Final = RunVar[_Readers | None]("readers")


async def read_until(fd: int, finished: Callable[[], object]) -> None:
    """Call ``finished`` whenever the descriptor is readable, until it is true. Raises what it raises. Returns at once
    if the system refuses to watch the descriptor."""
    readers, job = _readers.get(None), Job(finished, inf)
    try:
        if readers is None:
            _readers.set(readers := _Readers())
        readers.add(fd, job)
    except OSError:
        return
    await job.wait(lambda: readers.remove(fd))


def call_ready_readers() -> bool:
    """Call the readers that have input from the current task, which is awake anyway. Returns whether there were any."""
    readers = _readers.get(None)
    return readers is not None and readers.call()
