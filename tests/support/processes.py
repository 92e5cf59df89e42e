"""Runs real server processes in their own directories, waits until they are ready, and always stops them."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from types import TracebackType
from typing import Self, TypeAlias

from shardkv_testing.ports import BUS_OFFSET

from .forks import ForkedProgram, can_fork
from .ports import free_port
from .wire import Client
from .wire_replies import Refusal

OptionValue: TypeAlias = str | int | Sequence[str | int]

READY_WITHIN = 30.0  # seconds; a machine with every core busy starts Python slowly

#: The logs of servers that were found crashed during the current test.
crash_logs: list[str] = []
_CRASH_CODES = (-signal.SIGSEGV, -signal.SIGBUS, -signal.SIGABRT, -signal.SIGILL, -signal.SIGFPE)


def shows_crash(log: str) -> bool:
    """Whether a node's log has an uncaught exception or a fatal signal."""
    return "Traceback (most recent call last)" in log or "Fatal Python error" in log


def _is_stopped(pid: int) -> bool:
    """Whether all threads of a process are stopped."""
    try:
        states = [path.read_text().rpartition(")")[2].split()[0] for path in Path(f"/proc/{pid}/task").glob("*/stat")]
    except OSError:  # a thread has ended meanwhile
        return False
    return set(states) <= {"T"}


class WaitTimeout(AssertionError):
    """A state was not reached in time, which may be the fault of a busy machine (see ``failures.py``)."""


def wait_for(condition: Callable[[], object], timeout: float = 10.0, what: str = "") -> None:
    """Polls until the condition is true; an AssertionError inside it counts as not yet.

    Raises WaitTimeout after ``timeout`` seconds, or AssertionError if the last poll failed an assertion.
    """
    end = time.monotonic() + timeout
    pause = 0.005
    while True:
        last: AssertionError | None = None
        try:
            if condition():
                return
        except AssertionError as failure:
            last = failure
        if time.monotonic() >= end:
            name = what or getattr(condition, "__name__", "the condition")
            kind = WaitTimeout if last is None else AssertionError
            raise kind(f"{name} did not come true within {timeout} seconds") from last
        time.sleep(pause)
        pause = min(pause * 1.5, 0.1)


def wait_for_data(comparison: Callable[[], object], timeout: float = 10.0, what: str = "") -> None:
    """``wait_for`` data to arrive. If they do not, they may be lost: that is a failed comparison, not a timeout."""

    def compared() -> bool:
        assert comparison(), "the data differ"
        return True

    wait_for(compared, timeout, what or "the comparison")


class Server:
    """One server process on 127.0.0.1.

    Options are given as keywords, ``_`` for ``-``, a tuple for several values: ``cluster_enabled="yes"``, ``save=""``.
    Without a ``port`` it takes a free one; without a ``dir`` it has a temporary directory.
    """

    program: Sequence[str] = ()
    host = "127.0.0.1"

    def __init__(self, **options: OptionValue) -> None:
        self._may_move = "port" not in options
        self._own_directory = "dir" not in options
        self.directory = Path(tempfile.mkdtemp(prefix="shardkv-") if self._own_directory else str(options["dir"]))
        self.options: dict[str, OptionValue] = {name.replace("_", "-"): value for name, value in options.items()}
        self._take_port(free_port() if self._may_move else int(str(options["port"])))
        self.options["dir"] = str(self.directory)
        self.process: subprocess.Popen[bytes] | ForkedProgram | None = None

    def _take_port(self, port: int) -> None:
        self.port = self.options["port"] = port
        self.log_path = self.directory / f"{port}.log"

    @property
    def command_line(self) -> list[str]:
        """The process's command line."""
        words = list(self.program)
        for name, value in self.options.items():
            values = [value] if isinstance(value, str | int) else value
            words += [f"--{name}", *map(str, values)]
        return words

    def start(self, within: float = READY_WITHIN) -> Self:
        """Starts the process and returns once it answers PING. Raises RuntimeError with its log if it doesn't."""
        may_move, self._may_move = self._may_move, False
        self.process = self._launch()
        try:
            wait_for(lambda: self.process_ended() or self.answers(), within, "an answer to PING")
        except AssertionError as failure:
            self.stop()
            raise RuntimeError(f"{self.program} never answered:\n{self.log()}") from failure
        if self.process_ended():
            # Any program on the machine can take a free port before its first use.
            if may_move and any(f"Failed listening on port {self.port + up} " in self.log() for up in (0, BUS_OFFSET)):
                self._take_port(free_port())
                return self.start()
            self._note_crash()
            raise RuntimeError(f"{self.program} ended with {self.process.returncode}:\n{self.log()}")
        return self

    def _launch(self) -> subprocess.Popen[bytes] | ForkedProgram:
        with self.log_path.open("ab") as log:
            return subprocess.Popen(
                self.command_line,
                cwd=self.directory,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                env=os.environ | {"PYTHONDONTWRITEBYTECODE": ""},  # else each start compiles every module anew
            )

    def answers(self) -> bool:
        """Whether it is ready for clients: PING is answered, or refused with NOAUTH."""
        try:
            with Client(self.host, self.port, timeout=2.0) as client:
                reply = client("PING")
        except OSError:
            return False
        return reply == "PONG" or (isinstance(reply, Refusal) and reply.code == "NOAUTH")

    def process_ended(self) -> bool:
        """Whether the process is gone, or was never started."""
        return self.process is None or self.process.poll() is not None

    @property
    def pid(self) -> int:
        """The process's id. Raises RuntimeError when it isn't started."""
        if self.process is None:
            raise RuntimeError(f"{self.program} is not started")
        return self.process.pid

    def client(self, resp3: bool = False, timeout: float = 20.0) -> Client:
        """A new connection to it; the caller closes it."""
        return Client(self.host, self.port, resp3, timeout)

    def log(self) -> str:
        """All it has written to stdout and stderr so far."""
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    def cpu_seconds(self) -> float:
        """CPU time that it has used in user and kernel mode."""
        # The name in parentheses may hold spaces; the fields are counted after it.
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def signal(self, number: signal.Signals) -> None:
        """Sends a signal; SIGSTOP freezes the node and SIGCONT resumes it."""
        if self.process is not None:
            self.process.send_signal(number)
        if number == signal.SIGSTOP:  # it runs on until one of its threads handles the signal
            wait_for(lambda: self.process_ended() or _is_stopped(self.pid))

    def kill(self) -> None:
        """Kills it with SIGKILL, like a crash."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def terminate(self, timeout: float = 10.0) -> int:
        """Asks it to end with SIGTERM and returns its exit code; SIGKILL after ``timeout`` seconds."""
        if self.process is None:
            return 0
        self.process.terminate()
        # A stopped process would not handle SIGTERM.
        self.signal(signal.SIGCONT)
        try:
            return self.process.wait(timeout)
        except subprocess.TimeoutExpired:
            self.process.kill()
            return self.process.wait()

    def stop(self) -> None:
        """Ends it for good and removes its folder if that was temporary."""
        self.terminate()
        self._note_crash()
        if self._own_directory:
            shutil.rmtree(self.directory, ignore_errors=True)

    def _note_crash(self) -> None:
        log = self.log()
        if shows_crash(log) or (self.process is not None and self.process.returncode in _CRASH_CODES):
            crash_logs.append(log)

    def restart(self) -> Self:
        """Ends it with SIGTERM and starts it again in the same folder, on the same port."""
        self.terminate()
        return self.start()

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.stop()


class Node(Server):
    """A ``shardkv-node``."""

    program: Sequence[str] = (sys.executable, "-m", "shardkv_cli.node")
    #: Whether it is forked from a process that has imported everything. Set by ``conftest.py``; benchmarks do not.
    forked = False

    def _launch(self) -> subprocess.Popen[bytes] | ForkedProgram:
        if self.forked and tuple(self.program[:3]) == Node.program and can_fork():
            return ForkedProgram("shardkv-node", self.command_line[3:], self.directory, self.log_path, self.log_path)
        return super()._launch()


class FileNode(Server):
    """A node that is started with the file ``node.conf`` of its folder."""

    program = (*Node.program, "node.conf")


def start_nodes(count: int, **options: OptionValue) -> list[Node]:
    """Start unconnected nodes in cluster mode. If one fails to start, all are stopped."""
    settings: dict[str, OptionValue] = {"cluster_enabled": "yes", "save": "", "appendonly": "no"}
    nodes = [Node(**(settings | options)) for _ in range(count)]
    try:
        for node in nodes:
            node.start()
    except BaseException:
        for node in nodes:
            node.stop()
        raise
    return nodes
