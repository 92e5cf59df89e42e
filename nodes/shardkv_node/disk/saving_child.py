"""The saving child: a fork that writes a point-in-time copy of the data while the node keeps serving.

Only one runs at a time, for a snapshot, an AOF rewrite or a full sync. The child never uses trio, closes all inherited
descriptors that it does not need (otherwise disconnected clients would not see EOF), collects no garbage (which would
copy the heap), and exits with ``os._exit``. It reports line by line through a pipe, whose EOF signals its exit.
"""

import errno
import gc
import os
import signal
import warnings
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import Final

import trio

from shardkv.keyspace.key_usage import pause_read_stamps
from shardkv.state.world import ChildFacts

from ..platforms import private_dirty_bytes
from ..process import clock
from ..process.logs import exit_process
from .durable_files import close

#: Seconds between the child's progress reports.
REPORT_SECONDS: Final = 1.0
#: The largest share of the child's time spent on measuring copy-on-write.
MEASURE_SHARE: Final = 0.01
#: As in Redis, a child killed by this signal counts as aborted, not failed.
ABORT_SIGNAL: Final = signal.SIGUSR1


class Report:
    """The child's side of the pipe. ``node`` is the node's pid. ``report(keys)`` may be called at any rate."""

    def __init__(self, descriptor: int, node: int) -> None:
        self._descriptor = descriptor
        self._node = node
        self._next = clock.stopwatch() + REPORT_SECONDS
        self._keys = 0
        self.result: tuple[int, ...] = ()  #: becomes ``Outcome.result`` if the child succeeds

    def __call__(self, keys: int) -> None:
        """Report the number of keys written so far."""
        self._keys = keys
        if clock.stopwatch() >= self._next:
            self.measure()

    def check_parent(self) -> None:
        """Raise OSError if the node has exited. Called before replacing a file, since a restarted node may have written
        a newer one."""
        if os.getppid() != self._node:
            raise OSError(errno.ESRCH, "the node has exited")

    def measure(self) -> None:
        """Report the keys written and the copy-on-write size."""
        started = clock.stopwatch()
        copied = private_dirty_bytes()
        ended = clock.stopwatch()
        self._next = ended + max(REPORT_SECONDS, (ended - started) / MEASURE_SHARE)
        self._send(f"progress {self._keys} {copied}")

    def done(self) -> None:
        """Report success."""
        self.measure()
        self._send(" ".join(["done", *map(str, self.result)]))

    def failed(self, reason: str) -> None:
        """Report the reason for a failure."""
        self._send("failed " + " ".join(reason.split()))

    def _send(self, line: str) -> None:
        try:
            os.write(self._descriptor, line.encode("utf-8", "backslashreplace")[:500] + b"\n")
        except OSError:
            pass  # the node has exited; carry on without reports


@dataclass(frozen=True, slots=True)
class Outcome:
    """How a child ended. ``aborted``: it was stopped on purpose. ``reason`` describes a failure."""

    kind: str
    pid: int
    ok: bool
    aborted: bool
    reason: str
    seconds: float
    copied: int  #: bytes copied on write
    result: tuple[int, ...] = ()


@dataclass(slots=True)
class Child:
    """The running child as the node knows it. Times are those of ``clock.stopwatch``."""

    kind: str
    pid: int
    started: float
    total: int  #: keys it will write
    done: Callable[[Outcome], None]
    pipe: int
    keys: int = 0  #: written so far
    copied: int = 0  #: bytes copied on write, as last measured
    copied_peak: int = 0
    measured: float = 0.0  #: when that was, 0 before the first time
    finished: bool = False  #: it has reported success
    result: tuple[int, ...] = ()
    killed: bool = False  #: it was sent the abort signal
    reason: str = ""
    heard: bytes = b""  #: an unfinished line

    def hear(self, data: bytes) -> None:
        """Process data from the pipe."""
        *lines, self.heard = (self.heard + data).split(b"\n")
        for line in lines:
            verb, _, rest = line.decode("utf-8", "backslashreplace").partition(" ")
            if verb == "progress":
                keys, copied = rest.split()
                self.keys, self.copied, self.measured = int(keys), int(copied), clock.stopwatch()
                self.copied_peak = max(self.copied_peak, self.copied)
            elif verb == "done":
                self.finished, self.result = True, tuple(map(int, rest.split()))
            else:
                self.reason = rest


class Children:
    """Starts, watches and ends the one saving child. ``log(level, text)`` writes a line."""

    def __init__(self, log: Callable[[str, str], None]) -> None:
        self._log = log
        self.running: Child | None = None
        self.forks = 0
        self.last_fork_seconds = 0.0
        self.forked: Callable[[float], None] | None = None  #: called with each fork's duration in seconds
        self.born: list[Callable[[str], None]] = []  #: called in the child with its kind
        self._started = trio.Event()

    def start(
        self,
        kind: str,
        work: Callable[[Report], None],
        done: Callable[[Outcome], None],
        *,
        total: int = 0,
        keep: Iterable[int] = (),
    ) -> Child:
        """Fork, and run ``work(report)`` in the child; an exception counts as failure. ``done`` is called once in the
        parent when the child exits. ``keep``: descriptors that the child needs. ``total``: keys that it will write.
        Raises OSError: EBUSY while there is a child, else the kernel's error.
        """
        if self.running is not None:
            raise OSError(errno.EBUSY, f"a child is active already ({self.running.kind})")
        read_end, write_end = os.pipe()
        os.set_blocking(read_end, False)
        node = os.getpid()  # read before the fork: the node may be dead by the time the child runs
        started = clock.stopwatch()
        try:
            pid = fork()
        except OSError:
            close(read_end)
            close(write_end)
            raise
        if pid == 0:
            _child_main(partial(self._begin, kind, work), Report(write_end, node), {write_end, *keep})
        close(write_end)
        now = clock.stopwatch()
        self.forks += 1
        self.last_fork_seconds = now - started
        if self.forked is not None:
            self.forked(self.last_fork_seconds)
        self.running = Child(kind, pid, now, total, done, read_end)
        pause_read_stamps(True)
        self._started.set()
        return self.running

    def _begin(self, kind: str, work: Callable[[Report], None], report: Report) -> None:
        for callback in self.born:
            callback(kind)
        work(report)

    def kill(self) -> None:
        """Signal the child to stop, if there is one. Its outcome is reported when it exits."""
        child = self.running
        if child is not None:
            what = "running AOF rewrite child" if child.kind == "aof" else f"saving child ({child.kind})"
            self._log("notice", f"Killing {what}: {child.pid}")
            child.killed = True
            send_signal(child.pid, ABORT_SIGNAL)

    def end(self) -> None:
        """Stop the child and wait for it. Its outcome is reported before this returns."""
        child = self.running
        if child is not None:
            self.kill()
            self._finish(child)

    def facts(self) -> ChildFacts | None:
        """The running child's figures for INFO."""
        child = self.running
        if child is None:
            return None
        now = clock.stopwatch()
        return {
            "kind": child.kind,
            "keys": child.keys,
            "keys_total": child.total,
            "copied": child.copied,
            "copied_peak": child.copied_peak,
            "copied_age": now - child.measured if child.measured else 0.0,
            "seconds": now - child.started,
        }

    async def run(self) -> None:
        """Read the children's reports until cancelled, then stop the running child."""
        try:
            while True:
                await self._started.wait()
                self._started = trio.Event()
                child = self.running
                while child is not None and child is self.running:
                    await self._listen(child)
        finally:
            self.end()

    async def _listen(self, child: Child) -> None:
        try:
            await trio.lowlevel.wait_readable(child.pipe)
        except trio.ClosedResourceError:
            return  # ended meanwhile
        if child is not self.running:
            return  # ended in the same turn in which its pipe became readable
        try:
            data = os.read(child.pipe, 65536)
        except BlockingIOError:
            return  # a spurious wakeup
        if data:
            child.hear(data)
        else:
            self._finish(child)

    def _finish(self, child: Child) -> None:
        """Reap the child and pass its outcome to ``done``."""
        code = exit_code(child.pid)
        while data := _read_rest(child.pipe):
            child.hear(data)
        trio.lowlevel.notify_closing(child.pipe)
        close(child.pipe)
        self.running = None
        pause_read_stamps(False)
        if code is None:
            code = 0 if child.finished else -ABORT_SIGNAL if child.killed else 1
        aborted = code == -ABORT_SIGNAL
        reason = child.reason
        if code:
            reason = reason or (
                f"it was terminated by signal {-code}" if code < 0 else "it exited without reporting a result"
            )
        seconds = clock.stopwatch() - child.started
        child.done(Outcome(child.kind, child.pid, code == 0, aborted, reason, seconds, child.copied_peak, child.result))


def send_signal(pid: int, number: int) -> None:
    """Signal a child. If children are reaped automatically, it may already be gone."""
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        pass


def exit_code(pid: int) -> int | None:
    """Wait for a child and return its exit code; None if it was reaped automatically (SIGCHLD is ignored)."""
    try:
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    except ChildProcessError:
        return None


def _read_rest(pipe: int) -> bytes:
    try:
        return os.read(pipe, 65536)
    except BlockingIOError:
        return b""


def fork() -> int:
    """``os.fork``. Raises OSError."""
    with warnings.catch_warnings():
        # Worker threads exist only in the parent, and the child takes no lock that one of them could have held.
        warnings.simplefilter("ignore", DeprecationWarning)
        return os.fork()


def _child_main(work: Callable[[Report], None], report: Report, keep: set[int]) -> None:
    """The child's main function. Does not return."""
    code = 1
    try:
        gc.disable()
        reset_signals()
        close_all_but(keep)
        work(report)
        report.done()
        code = 0
    except OSError as error:
        report.failed(error.strerror or str(error))
    except BaseException as error:  # whatever it is, this process must not run on as a second node
        report.failed(f"{type(error).__name__}: {error}")
    finally:
        exit_process(code)


def reset_signals() -> None:
    """Remove the node's signal handling. A child is stopped by SIGKILL or ``ABORT_SIGNAL``. It ignores the signals that
    stop the node, which a supervisor or a terminal may send to both: its death would count as a failed save, and the
    node would refuse writes until it has stopped."""
    signal.set_wakeup_fd(-1)
    signal.signal(ABORT_SIGNAL, signal.SIG_DFL)
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGPIPE):
        signal.signal(number, signal.SIG_IGN)


def close_all_but(keep: set[int]) -> None:
    """Close every descriptor beyond the standard ones that is not in ``keep``."""
    try:
        held = [int(name) for name in os.listdir("/dev/fd")]
    except OSError:
        held = list(range(os.sysconf("SC_OPEN_MAX")))
    for descriptor in held:
        if descriptor > 2 and descriptor not in keep:
            close(descriptor)  # the descriptor used for the listing is already closed
