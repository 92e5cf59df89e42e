"""Periodic jobs, all called by one task and at shared moments.

They usually have nothing to do. Waking a separate task for each would cost several times as much as the jobs
themselves, and would be most of an idle node's CPU time. For the same reason, jobs run a little early if an alarm or a
message has woken the node anyway. That does not change how often they run.

A busy node serves its waiting clients between two jobs, so that no request waits for all of them.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from typing import Final

import trio
from trio.lowlevel import Abort, RunVar, Task

from shardkv.errors import FAULTS

from .tasks import start_task

#: Jobs that are due within this many seconds are called together.
_TOLERANCE: Final = 0.0005
#: The most seconds by which a job runs early to save a wake-up.
_EARLY: Final = 0.05


@dataclass(slots=True)
class Job:
    """A call that is repeated on behalf of a waiting task."""

    call: Callable[[], object]
    interval: float  #: infinite for an alarm
    due: float = 0.0
    error: BaseException | None = None

    def schedule(self, now: float, shortest: float) -> None:
        """Set ``due`` to the next multiple of the interval."""
        interval = max(self.interval, shortest)
        self.due = inf if interval == inf else ((now + 2 * _TOLERANCE) // interval + 1) * interval

    def finishes(self) -> bool:
        """Make one call. If that was the last, the caller reschedules the task."""
        try:
            return bool(self.call())
        except FAULTS as error:
            self.error = error
            return True

    async def wait(self, cancelled: Callable[[], object]) -> None:
        """Wait for the last call, and raise what it raised. ``cancelled`` must prevent further calls."""

        def abort(_: object) -> Abort:
            cancelled()
            return Abort.SUCCEEDED

        await trio.lowlevel.wait_task_rescheduled(abort)
        if self.error is not None:
            raise self.error


class Alarm:
    """A job with a deadline of its own, which is kept however idle the node is."""

    def __init__(self, call: Callable[[], None]) -> None:
        self._job = Job(call, inf, inf)
        self._scheduler: _Scheduler | None = None

    def set(self, seconds: float) -> None:
        """Make one call after ``seconds``, in place of the one that was due. Ignored before ``run``."""
        if self._scheduler is not None:
            self._job.due = trio.current_time() + seconds
            self._scheduler.set_deadline()

    async def run(self) -> None:
        """Call at once, and then as ``set`` asks, until cancelled. Raises what the call raises."""
        self._scheduler = _current()
        self.set(0.0)
        await self._scheduler.wait_for(self._job)


class _Scheduler:
    """The jobs of one trio run, by the task that waits for each."""

    def __init__(self) -> None:
        self._jobs: dict[Task, Job] = {}
        self._alarms: dict[Task, Job] = {}
        self._jobs_due = inf
        self._early = _EARLY
        self._sleep: trio.CancelScope | None = None
        self.shortest = 0.0
        self.is_idle: Callable[[], bool] = bool
        start_task(None, "Calling periodic jobs", self._run, vital=True)

    def set_shortest(self, seconds: float) -> None:
        sooner, self.shortest = seconds < self.shortest, seconds
        if sooner:
            for job in self._jobs.values():
                self._schedule(job)

    def _schedule(self, job: Job) -> None:
        if job.interval < inf:
            job.schedule(trio.current_time(), self.shortest)
            self._jobs_due = min(self._jobs_due, job.due)
        self.set_deadline()

    def set_deadline(self) -> None:
        if self._sleep is not None:
            self._sleep.deadline = self._next_due()

    def _next_due(self) -> float:
        return min([self._jobs_due, *[alarm.due for alarm in self._alarms.values()]])

    async def wait_for(self, job: Job) -> None:
        task = trio.lowlevel.current_task()
        jobs = self._jobs if job.interval < inf else self._alarms
        jobs[task] = job
        self._limit_earliness()
        self._schedule(job)
        try:
            await job.wait(lambda: jobs.pop(task))
        finally:
            self._limit_earliness()

    def _limit_earliness(self) -> None:
        """No job may run more than half of its interval early."""
        self._early = max(_TOLERANCE, min([_EARLY, *[job.interval / 2 for job in self._jobs.values()]]))

    async def _run(self) -> None:
        while True:
            with trio.CancelScope(deadline=self._next_due()) as self._sleep:
                await trio.sleep_forever()
            self._sleep = None
            self.call_due()

    def call_due(self, between: Callable[[], object] = tuple) -> bool:
        now = trio.current_time()
        if self._next_due() > now + _TOLERANCE:
            return False
        self._call(self._alarms, now, now)
        # Slowed jobs run along with any alarm.
        self._call_jobs(now, max(self.shortest - 4 * _TOLERANCE, self._early), between)
        self.set_deadline()
        return True

    def call_early(self) -> None:
        if self._call_jobs(trio.current_time(), self._early):
            self.set_deadline()

    def _call_jobs(self, now: float, early: float, between: Callable[[], object] = tuple) -> bool:
        """Call the jobs that are due within ``early`` seconds, and return whether there were any."""
        if self._jobs_due > now + early:
            return False
        self._call(self._jobs, now, now + early, between)
        self._jobs_due = min([job.due for job in self._jobs.values()], default=inf)
        return True

    def _call(self, jobs: dict[Task, Job], now: float, horizon: float, between: Callable[[], object] = tuple) -> None:
        for task, job in list(jobs.items()):
            if job.due <= horizon and task in jobs:  # a job or a request may cancel tasks
                job.schedule(max(now, job.due), self.shortest)
                if job.finishes() and jobs.pop(task, None) is not None:
                    trio.lowlevel.reschedule(task)
                between()


_scheduler: Final = RunVar[_Scheduler | None]("periodic")


def _current() -> _Scheduler:
    scheduler = _scheduler.get(None)
    if scheduler is None:
        _scheduler.set(scheduler := _Scheduler())
    return scheduler


def slow_down(seconds: float, is_idle: Callable[[], bool]) -> None:
    """Call jobs only every ``seconds``, until ``still_idle`` finds that ``is_idle`` is false."""
    scheduler = _current()
    scheduler.is_idle = is_idle
    scheduler.set_shortest(seconds)


def is_slowed() -> bool:
    """Whether jobs are called less often than they ask."""
    return bool(_current().shortest)


def still_idle() -> bool:
    """Whether jobs stay slowed. Call it after an event: if that ended the idleness, their intervals apply at once."""
    scheduler = _current()
    if scheduler.shortest and not scheduler.is_idle():
        scheduler.set_shortest(0.0)
    return bool(scheduler.shortest)


def call_due_jobs(between: Callable[[], object] = tuple) -> bool:
    """Call the jobs and alarms that are due from the current task, which is awake anyway. Returns whether any were.
    ``between`` is called after each job. Alarms come first, and do not wait for it."""
    return _current().call_due(between)


def call_jobs_early() -> None:
    """Call the jobs that will soon be due from the current task, which is awake anyway."""
    _current().call_early()


async def poll(seconds: float, condition: Callable[[], object]) -> None:
    """Call ``condition`` at each multiple of ``seconds`` until it is true. Raises what it raises."""
    await _current().wait_for(Job(condition, seconds))


async def repeat(seconds: float, work: Callable[[], None]) -> None:
    """Call ``work`` at each multiple of ``seconds`` until cancelled. Raises what it raises."""
    await poll(seconds, work)
