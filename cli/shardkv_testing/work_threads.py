"""Threads that do an engine's work for a caller in which another thread may raise an exception.

The time limits of dramatiq and rq are raised with ``PyThreadState_SetAsyncExc``. Python cannot postpone such an
exception, but it delivers none while a thread waits for a lock. So the caller waits, as it would for a server's reply,
and the work runs in a thread that no other code knows.
"""

from _queue import SimpleQueue
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from typing import Any, Final

from .platforms import at_fork
from .unpatched import new_lock, start_thread


class _Job:
    """One call, and its outcome."""

    result: Any = None
    error: BaseException | None = None

    def __init__(self, work: Callable[[], object]) -> None:
        self.work, self.context = work, copy_context()
        self.done = new_lock()
        self.done.acquire()


class _WorkThread:
    """Runs one job after the other, until it gets None."""

    def __init__(self) -> None:
        self.jobs: SimpleQueue[_Job | None] = SimpleQueue()
        self.join = start_thread(self._serve)

    def _serve(self) -> None:
        while (job := self.jobs.get()) is not None:
            try:
                job.result = job.context.run(job.work)
            except BaseException as error:
                job.error = error
            done, job = job.done, None  # an idle thread must not keep an engine alive
            _idle.append(self)
            done.release()


_idle: Final[list[_WorkThread]] = []


def run_undisturbed[Result](work: Callable[[], Result]) -> Result:
    """Call ``work`` in another thread. An exception that is raised in the calling thread comes before it or after."""
    job = _Job(work)
    try:
        jobs = _idle.pop().jobs
    except IndexError:
        try:
            jobs = _WorkThread().jobs
        except RuntimeError:  # no thread can start while the interpreter exits
            return work()
    try:
        jobs.put(job)
    finally:
        job.done.acquire()  # Python raises such an exception only after a call, so none can come before this one.
    try:
        if job.error is not None:
            raise job.error
        return job.result  # type: ignore[no-any-return]  # it is that of ``work``
    finally:
        job.error = None  # its traceback refers to this frame


def _end_idle_threads() -> None:
    """Python warns of a fork while there are other threads."""
    with suppress(IndexError):
        while True:
            thread = _idle.pop()
            thread.jobs.put(None)
            thread.join()


at_fork(before=_end_idle_threads, after_in_child=_idle.clear)
