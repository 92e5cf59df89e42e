"""Periodic jobs, which rest while they have nothing to do.

Waking up costs more than most jobs do. So one task calls them all, at shared moments, and a little early if an alarm or
a message has woken the node anyway. That does not change how often they run. A busy node serves its waiting clients
between two jobs, so that no request waits for all of them.

After each call a job says how long it may ``Rest``. Two kinds of event end that early:

- ``wake_jobs`` has each job called once, within its interval. That follows whatever could give a job work: a request
  that has run in Python, a change in the cluster, and each step of a task that has not said that it is routine.
- ``note_requests`` follows the requests that compiled code has served alone. It concerns only the jobs that ask for it.

A slow pass wakes all jobs, in case an event was missed.
"""

import os
from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from typing import Final, NamedTuple
from weakref import WeakSet

import trio
from trio.lowlevel import Abort, RunVar, Task

from shardkv.errors import FAULTS

from .tasks import start_task

#: Jobs that are due within this many seconds are called together.
_TOLERANCE: Final = 0.0005
#: The most seconds by which a job that has work runs early to save a wake-up.
_EARLY: Final = 0.05
#: Seconds between two slow passes.
SLOW_PASS_SECONDS: Final = 10.0
#: Tests set this environment variable. The slow pass then wakes no job. It looks often for one that rests although it
#: has work, and ends the node if it finds one.
CHECK_VARIABLE: Final = "SHARDKV_CHECK_JOBS"
_CHECK_SECONDS: Final = 0.25


class Rest(NamedTuple):
    """When a job is next due, unless an event wakes it. The earliest counts, but a job never runs more often than at
    its interval. The two periods allow a call up to half a period early."""

    seconds: float = inf  #: a deadline
    every: float = inf  #: a period
    under_requests: float = inf  #: a period that holds while requests arrive


HAS_WORK: Final = Rest(0.0)
UNTIL_WOKEN: Final = Rest()


def while_true(condition: Callable[[], object], otherwise: Rest = UNTIL_WOKEN) -> Callable[[], Rest]:
    """The ``rest`` of a job that has work as long as a condition holds."""
    return lambda: HAS_WORK if condition() else otherwise


def each_interval(seconds: float) -> Callable[[], Rest]:
    """The ``rest`` of a job that never rests, but need not be punctual."""
    return lambda: Rest(every=seconds)


@dataclass(slots=True)
class Job:
    """A call that is repeated on behalf of a waiting task."""

    call: Callable[[], object]
    interval: float  #: infinite for an alarm
    rest: Callable[[], Rest] = lambda: HAS_WORK
    due: float = inf
    earliest: float = inf
    done_until: float = 0.0  #: A call that comes early stands for one at this time.
    under_requests: float = inf  #: that of its ``Rest``, until a request arrives
    has_seen_requests: bool = False  #: Requests have arrived since its last call.
    error: BaseException | None = None

    def plan(self, now: float, period: float = 0.0) -> None:
        """Be due no later than at the next multiple of a period, or of the interval if that is longer."""
        early = period / 2 if period >= self.interval else min(_EARLY, self.interval / 2)
        if (period := max(period, self.interval)) < inf:
            after = max(now, min(self.done_until, now + early))
            due = ((after + 2 * _TOLERANCE) // period + 1) * period
            self.due, self.earliest = min(self.due, due), min(self.earliest, due - early)

    def begin_rest(self, now: float, *, expects_requests: bool) -> None:
        """Ask when the job is next due."""
        rest = self.rest()
        if rest.seconds <= self.interval:
            self.plan(now)
            return
        self.due, self.earliest = min(self.due, now + rest.seconds), min(self.earliest, now + rest.seconds)
        self.plan(now, min(rest.every, rest.under_requests) if expects_requests else rest.every)
        self.under_requests = inf if expects_requests else rest.under_requests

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
    """A job with a deadline of its own."""

    def __init__(self, call: Callable[[], None]) -> None:
        self._job = Job(call, inf)
        self._scheduler: Scheduler | None = None

    def set(self, seconds: float) -> None:
        """Make one call after ``seconds``, in place of the one that was due. Ignored before ``run``."""
        if self._scheduler is not None:
            self._job.due = trio.current_time() + seconds
            self._scheduler.set_deadline()

    async def run(self) -> None:
        """Call at once, and then as ``set`` asks, until cancelled. Raises what the call raises."""
        self._scheduler = scheduler()
        self.set(0.0)
        await self._scheduler.wait_for(self._job)


class Scheduler(trio.abc.Instrument):
    """The jobs of one trio run, by the task that waits for each."""

    def __init__(self) -> None:
        self._jobs: dict[Task, Job] = {}
        self._alarms: dict[Task, Job] = {}
        self._jobs_due = self._jobs_earliest = inf
        self._are_woken = False  #: no job has been called since ``wake``
        self._have_seen_requests = False  #: no job has been called since ``note_requests``
        self._sleep: trio.CancelScope | None = None
        self._unwoken: set[tuple[str, float]] = set()  #: see ``check_rests``
        self.routine_tasks: WeakSet[Task] = WeakSet()
        self.awaits_requests = False  #: a job rests until a request arrives
        self.before_work: Callable[[], object] = tuple  #: is called before jobs, and before each step of a task
        trio.lowlevel.add_instrument(self)
        start_task(None, "Calling periodic jobs", self._run, vital=True)

    def before_task_step(self, task: Task) -> None:
        """See Instrument."""
        self.before_work()

    def after_task_step(self, task: Task) -> None:
        """See Instrument. The names of trio's own tasks begin with ``<``."""
        if not (self._are_woken or task in self.routine_tasks or task.name.startswith("<")):
            self.wake()

    def wake(self) -> None:
        """See ``wake_jobs``."""
        if not self._are_woken and self._jobs:
            self._are_woken, now = True, trio.current_time()
            for job in self._jobs.values():
                job.plan(now)
            self._update()

    def note_requests(self) -> None:
        """Requests have arrived, or data have changed as requests would change them."""
        if self._have_seen_requests:
            return
        self._have_seen_requests, now = True, trio.current_time()
        for job in self._jobs.values():
            job.plan(now, job.under_requests)
            job.under_requests, job.has_seen_requests = inf, True
        self._update()

    def check_rests(self) -> None:
        """Raises AssertionError if a job rests although it has work, and did so at the last check. One check is not
        enough, because the task whose step will wake it may not have run yet."""
        now, before = trio.current_time(), self._unwoken
        resting = ((task, job) for task, job in self._jobs.items() if job.due > now + 2 * job.interval)
        self._unwoken = {(task.name, job.done_until) for task, job in resting if job.rest() == HAS_WORK}
        for name, _ in before & self._unwoken:
            raise AssertionError(f"No event has woken the job of this task: {name}")

    def _update(self) -> None:
        due = earliest = period = inf
        for job in self._jobs.values():
            due, earliest, period = min(due, job.due), min(earliest, job.earliest), min(period, job.under_requests)
        self._jobs_due, self._jobs_earliest, self.awaits_requests = due, earliest, period < inf
        self.set_deadline()

    def set_deadline(self) -> None:
        """Call this when an alarm has changed."""
        if self._sleep is not None:
            self._sleep.deadline = self._next_due()

    def _next_due(self) -> float:
        return min([self._jobs_due, *[alarm.due for alarm in self._alarms.values()]])

    async def wait_for(self, job: Job) -> None:
        """Call a job or an alarm until it has finished."""
        task = trio.lowlevel.current_task()
        jobs = self._jobs if job.interval < inf else self._alarms
        jobs[task] = job
        job.plan(trio.current_time())
        self._update()
        await job.wait(lambda: jobs.pop(task))

    async def _run(self) -> None:
        this_task_is_routine()
        while True:
            with trio.CancelScope(deadline=self._next_due()) as self._sleep:
                await trio.sleep_forever()
            self._sleep = None
            self.call_due()

    def call_due(self, between: Callable[[], object] = tuple) -> bool:
        """Call the alarms and jobs that are due from the current task, which is awake anyway. Returns whether any were.
        ``between`` is called after each job. Alarms come first, and do not wait for it."""
        now = trio.current_time()
        if self._next_due() > now + _TOLERANCE:
            return False
        for task, alarm in list(self._alarms.items()):
            if alarm.due <= now and task in self._alarms:
                alarm.due = inf
                self.before_work()
                if alarm.finishes() and self._alarms.pop(task, None) is not None:
                    trio.lowlevel.reschedule(task)
        self.call_early(between)
        self.set_deadline()
        return True

    def call_early(self, between: Callable[[], object] = tuple) -> None:
        """Call the jobs that will soon be due from the current task, which is awake anyway."""
        now = trio.current_time()
        if self._jobs_earliest > now + _TOLERANCE:
            return
        self.before_work()
        for task, job in list(self._jobs.items()):
            if job.earliest <= now + _TOLERANCE and task in self._jobs:  # a job or a request may cancel tasks
                self._call(task, job, now)
                between()
        self._update()

    def _call(self, task: Task, job: Job, now: float) -> None:
        expects_requests = job.has_seen_requests
        job.done_until, job.due, job.earliest, job.under_requests = max(now, job.due), inf, inf, inf
        self._are_woken = self._have_seen_requests = job.has_seen_requests = False
        if not job.finishes():
            try:
                job.begin_rest(now, expects_requests=expects_requests or job.has_seen_requests)
                return
            except FAULTS as error:
                job.error = error
        if self._jobs.pop(task, None) is not None:
            trio.lowlevel.reschedule(task)


_scheduler: Final = RunVar[Scheduler | None]("periodic")


def scheduler() -> Scheduler:
    """The scheduler of this trio run."""
    current = _scheduler.get(None)
    if current is None:
        _scheduler.set(current := Scheduler())
    return current


def wake_jobs() -> None:
    """Have each job called once within its interval, because something may have given it work."""
    scheduler().wake()


def this_task_is_routine() -> None:
    """The steps of the current task wake no job from now on. It calls ``wake_jobs`` itself if it changes anything."""
    scheduler().routine_tasks.add(trio.lowlevel.current_task())


async def poll(seconds: float, condition: Callable[[], object], rest: Callable[[], Rest] = lambda: HAS_WORK) -> None:
    """Call ``condition`` at each multiple of ``seconds`` until it is true, except while ``rest`` allows a pause. Raises
    what they raise."""
    await scheduler().wait_for(Job(condition, seconds, rest))


async def repeat(seconds: float, work: Callable[[], None], rest: Callable[[], Rest] = lambda: HAS_WORK) -> None:
    """Call ``work`` as ``poll`` calls its condition, until cancelled."""
    await poll(seconds, work, rest)


async def pass_slowly() -> None:
    """The safety net for a job that no event has woken. In tests it finds such a job, and does not hide it."""
    if os.environ.get(CHECK_VARIABLE):
        await repeat(_CHECK_SECONDS, scheduler().check_rests, each_interval(0.0))
    await repeat(SLOW_PASS_SECONDS, wake_jobs)
