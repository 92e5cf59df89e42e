"""The thread that syncs the AOF and writes its journal, one job at a time.

Jobs and results go through pipes, so that the reactor's poll notices a result. The compiled thread
(``clients/sync_jobs.pyx``) never takes the GIL, for which it would have to wait while the node is busy.
"""

import errno
import mmap
import os
import select
import threading
from collections.abc import Callable
from contextlib import ExitStack
from struct import Struct
from typing import Final, NamedTuple

from shardkv.extensions import is_compiled

from ..process import clock
from .durable_files import Disk

_JOB: Final = Struct("qqq")
_RESULT: Final = Struct("qd")


class Job(NamedTuple):
    """Write so many bytes of the buffer at an offset. Without a size, fsync the file."""

    descriptor: int
    size: int = 0
    offset: int = 0


class Result(NamedTuple):
    """How a job has ended."""

    errno: int
    seconds: float


class SyncThread:
    """It starts with the first job after ``watch`` has been set."""

    def __init__(self, disk: Disk, buffer: mmap.mmap) -> None:
        #: Is given the descriptor that becomes readable when a job has ended, or -1 for none. May raise OSError.
        self.watch: Callable[[int], None] | None = None
        self._disk = disk
        self._buffer = buffer
        self._jobs = self._results = -1

    def run(self, job: Job) -> Result:
        """Do a job in the calling thread."""
        began, error = clock.stopwatch(), 0
        try:
            if job.size:
                self._disk.write_at(job.descriptor, self._buffer, job.size, job.offset)
            else:
                self._disk.sync(job.descriptor)
        except OSError as failure:
            error = failure.errno or errno.EIO
        return Result(error, clock.stopwatch() - began)

    def submit(self, job: Job) -> bool:
        """Give a job to the thread. Returns False if there is none, as when the system refuses one."""
        if self._jobs < 0 and not self._start():
            return False
        os.write(self._jobs, _JOB.pack(*job))
        return True

    def result(self, *, wait: bool = False) -> Result | None:
        """The result of the submitted job; None if it is still running."""
        if wait:
            poll = select.poll()
            poll.register(self._results, select.POLLIN)
            poll.poll()
        try:
            return Result(*_RESULT.unpack(os.read(self._results, _RESULT.size)))
        except BlockingIOError:
            return None

    def _start(self) -> bool:
        if self.watch is None:
            return False
        serve: Callable[[int, int, mmap.mmap], None] = self._serve
        if is_compiled("..clients.sync_jobs", __package__):
            from ..clients.sync_jobs import serve
        try:
            with ExitStack() as undo:
                (jobs_out, jobs_in), (results_out, results_in) = _pipe(undo), _pipe(undo)
                os.set_blocking(results_out, False)
                self.watch(results_out)
                undo.callback(self.watch, -1)
                words = jobs_out, results_in, self._buffer
                threading.Thread(target=serve, args=words, name="AOF fsync", daemon=True).start()
                undo.pop_all()
        except OSError, RuntimeError:
            return False
        self._jobs, self._results = jobs_in, results_out
        return True

    def _serve(self, jobs: int, results: int, buffer: mmap.mmap) -> None:
        while packed := os.read(jobs, _JOB.size):
            os.write(results, _RESULT.pack(*self.run(Job(*_JOB.unpack(packed)))))


def _pipe(undo: ExitStack) -> tuple[int, int]:
    ends = os.pipe()
    for end in ends:
        undo.callback(os.close, end)
    return ends
