"""Periodic jobs, all called by one task and at shared moments.

Most of them find nothing to do most of the time. To wake a task of its own for each costs several times as much as the
jobs themselves, and would be most of the CPU time of a node at rest.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from typing import Final

import trio
from trio.lowlevel import Abort, RunVar, Task

#: Jobs that are due within this many seconds are called together.
_TOLERANCE: Final = 0.0005


@dataclass(slots=True)
class _Job:
    call: Callable[[], object]
    interval: float
    due: float = 0.0
    error: Exception | None = None

    def schedule(self, now: float, shortest: float) -> None:
        interval = max(self.interval, shortest)
        self.due = ((now + 2 * _TOLERANCE) // interval + 1) * interval

    def finishes(self) -> bool:
        try:
            return bool(self.call())
        except Exception as error:
            self.error = error  # raised in the task that waits
            return True


class _Scheduler:
    """The jobs of one trio run, by the task that waits for each."""

    def __init__(self) -> None:
        self._jobs: dict[Task, _Job] = {}
        self._sleep = trio.CancelScope()
        self._shortest = 0.0
        trio.lowlevel.spawn_system_task(self._run)

    def set_shortest(self, seconds: float) -> None:
        sooner, self._shortest = seconds < self._shortest, seconds
        if sooner:
            for job in self._jobs.values():
                self._schedule(job)

    def _schedule(self, job: _Job) -> None:
        job.schedule(trio.current_time(), self._shortest)
        self._sleep.deadline = min(self._sleep.deadline, job.due)

    async def wait_for(self, job: _Job) -> None:
        task = trio.lowlevel.current_task()
        self._jobs[task] = job
        self._schedule(job)

        def abort(_: object) -> Abort:
            del self._jobs[task]
            return Abort.SUCCEEDED

        await trio.lowlevel.wait_task_rescheduled(abort)

    async def _run(self) -> None:
        jobs = self._jobs
        while True:
            with trio.CancelScope(deadline=min([job.due for job in jobs.values()], default=inf)) as self._sleep:
                await trio.sleep_forever()
            now = trio.current_time()
            for task, job in list(jobs.items()):
                if job.due <= now + _TOLERANCE and task in jobs:  # a job may cancel tasks
                    job.schedule(now, self._shortest)
                    if job.finishes() and jobs.pop(task, None) is not None:
                        trio.lowlevel.reschedule(task)


_scheduler: Final = RunVar[_Scheduler | None]("periodic")


def _current() -> _Scheduler:
    scheduler = _scheduler.get(None)
    if scheduler is None:
        _scheduler.set(scheduler := _Scheduler())
    return scheduler


def set_shortest_interval(seconds: float) -> None:
    """Call no job more often than this; 0 restores their own intervals at once."""
    _current().set_shortest(seconds)


async def poll(seconds: float, condition: Callable[[], object]) -> None:
    """Call ``condition`` at each multiple of ``seconds`` until it is true. Raises what it raises."""
    job = _Job(condition, seconds)
    await _current().wait_for(job)
    if job.error is not None:
        raise job.error


async def repeat(seconds: float, work: Callable[[], None]) -> None:
    """Call ``work`` at each multiple of ``seconds`` until cancelled. Raises what it raises."""
    await poll(seconds, work)
