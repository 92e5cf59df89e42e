"""The life of a server's process: start on a free port, wait until it serves, signal, restart, and always stop."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, Self

from shardkv_cli.other_processes import is_stopped, start_time
from shardkv_cli.spawner import Spawner

from .fake_files import real_files
from .platforms import monotonic
from .ports import BUS_OFFSET, free_port
from .unpatched import getpid

if TYPE_CHECKING:
    from signal import Signals
    from types import TracebackType

#: How many ports are tried if another process takes them first.
TRIES: Final = 20
START_SECONDS: Final = 30.0
STOP_SECONDS: Final = 10.0


class ServerFault(Exception):
    """An operation on a node failed. The message includes the end of its log."""


class SlowStart(TimeoutError):
    """A new process did not answer in time."""


def wait_for(condition: Callable[[], object], seconds: float, what: str) -> None:
    """Poll until the condition holds. Raises TimeoutError."""
    until = monotonic() + seconds
    pause = 0.001
    while not condition():
        if monotonic() > until:
            raise TimeoutError(f"not within {seconds:g} s: {what}")
        time.sleep(pause)
        pause = min(pause * 1.3, 0.05)


def wait_for_start(answers: Callable[[], object], seconds: float, what: str = "an answer") -> None:
    """Poll until a new process answers. Raises SlowStart."""
    try:
        wait_for(answers, seconds, what)
    except TimeoutError as timeout:
        raise SlowStart(*timeout.args) from None


class Forked:
    """A process of a ``Spawner``, with a part of ``Popen``'s interface."""

    def __init__(
        self, spawner: Callable[[], Spawner], words: list[str], output: Path, path: list[str] | None = None
    ) -> None:
        """Raises SpawnFault."""
        self._spawner, self._owner = spawner(), getpid()
        self.pid = self._spawner.spawn(words, str(output.absolute()), path)
        self.returncode: int | None = None
        self._started = start_time(self.pid)  #: tells it from a later process with the same pid

    @property
    def is_inherited(self) -> bool:
        """Whether this is a fork of the process that started it. A fork must not use its parent's spawner."""
        return self._owner != getpid()

    def poll(self) -> int | None:
        """The exit code, or None while it runs. A fork cannot learn the code, and gets that of a killed process."""
        if self.returncode is None and not self.is_inherited:
            self.returncode = self._spawner.ended(self.pid)
        elif self.returncode is None and not self._exists():
            self.returncode = -signal.SIGKILL
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        """The exit code. Raises TimeoutExpired."""
        began = monotonic()
        while (code := self.poll()) is None:  # waiting in the spawner would hold up other threads
            if timeout is not None and monotonic() - began > timeout:
                raise subprocess.TimeoutExpired(str(self.pid), timeout)
            time.sleep(0.002)
        return code

    def send_signal(self, number: Signals) -> None:
        """After SIGSTOP it has stopped when this returns."""
        if self.poll() is not None:
            return
        if not self.is_inherited:
            self._spawner.signal(self.pid, number)
            return
        with suppress(ProcessLookupError):
            os.kill(self.pid, number)
        if number == signal.SIGSTOP:
            with real_files():
                wait_for(lambda: is_stopped(self.pid) or not self._exists(), STOP_SECONDS, "the node is paused")

    @real_files()
    def _exists(self) -> bool:
        """Whether the process is still there. One that is ending has no start time, but may hold its port until
        the spawner reaps it."""
        if (started := start_time(self.pid)) is not None:
            return started == self._started
        try:
            os.kill(self.pid, 0)
        except OSError:
            return False
        return True


class Started(ABC):
    """A server or cluster that runs for the duration of a ``with`` block. A fork that leaves the block lets it run."""

    _entered_by: int | None = None

    @abstractmethod
    def start(self) -> Self:
        """Start it, and return once it serves. Raises ServerFault."""

    @abstractmethod
    def stop(self) -> None:
        """Stop it gracefully and remove its files."""

    @abstractmethod
    def wipe(self) -> bool:
        """Delete all keys, scripts and functions; False if it is known that more than those has changed."""

    def __enter__(self) -> Self:
        self._entered_by = getpid()
        try:
            return self.start()
        except BaseException:
            self.stop()
            raise

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        if self._entered_by in (None, getpid()):
            self.stop()


class ServerProcess(Started):
    """One server on this machine. Without ``port`` it takes a free one, and without ``folder`` a temporary one.
    A subclass says how it is launched, and whether it serves."""

    host = "127.0.0.1"

    @real_files()
    def __init__(self, port: int | None = None, folder: Path | None = None) -> None:
        self.port = self._free_port() if port is None else port
        self.folder = folder or Path(tempfile.mkdtemp(prefix="shardkv-"))
        self.process: subprocess.Popen[bytes] | Forked | None = None  #: the latest
        self.pid: int | None = None
        self.tampered = False  #: a fault was injected, which ``wipe`` cannot undo
        self._port_is_ours, self._folder_is_ours = port is None, folder is None

    _free_port = staticmethod(free_port)

    @abstractmethod
    def _launch(self) -> subprocess.Popen[bytes] | Forked:
        """A new process, which appends its output to ``log_path``."""

    @abstractmethod
    def answers(self) -> bool:
        """Whether it serves clients."""

    @property
    def log_path(self) -> Path:
        """The file with its output."""
        return self.folder / "node.log"

    @property
    def log(self) -> str:
        """All that it has written to its log so far."""
        try:
            with real_files():
                return self.log_path.read_text("utf-8", "replace")
        except OSError:
            return ""

    @property
    def ended(self) -> bool:
        """Whether the process is gone, or was never started."""
        return self.process is None or self.process.poll() is not None

    def start(self, within: float = START_SECONDS) -> Self:
        """Start it and return once it serves clients. Raises ServerFault."""
        may_move = self._port_is_ours and self.process is None  # later, clients and peers know the port
        for _ in range(TRIES):
            self.begin()
            try:
                wait_for_start(lambda: self.ended or self.answers(), within, "an answer to PING")
            except SlowStart as timeout:
                self.kill()
                raise ServerFault(f"the node on port {self.port} did not start: {timeout}\n{self.log}") from timeout
            if not self.ended:
                return self
            taken = any(f"Failed listening on port {self.port + up} " in self.log for up in (0, BUS_OFFSET))
            if not (may_move and taken):
                break
            self.move(self._free_port())
        self.kill()
        raise ServerFault(f"the node on port {self.port} did not start: it has ended\n{self.log}")

    @real_files()
    def begin(self) -> None:
        """Start it and return at once. Raises ServerFault."""
        self._refuse_inherited()
        self.process = self._launch()
        self.pid = self.process.pid

    def _refuse_inherited(self) -> None:
        if isinstance(self.process, Forked) and self.process.is_inherited:
            raise ServerFault("a forked process cannot start its parent's node again, which would end with the fork")

    def move(self, port: int) -> None:
        """Use another port from the next start on."""
        self.port = port

    def ask_to_end(self) -> None:
        """Request a graceful shutdown without waiting. The node does not wait for its clients to move."""
        self.signal(signal.SIGURG)
        self.signal(signal.SIGTERM)
        self.resume()

    def terminate(self, within: float = STOP_SECONDS) -> int | None:
        """Stop it gracefully, keep its files, and return its exit code; None if it had to be killed."""
        if self.process is None or self.pid is None:
            return None
        self.ask_to_end()
        try:
            return self.process.wait(within)
        except subprocess.TimeoutExpired:
            self.kill()
            return None
        finally:
            self.pid = None

    def stop(self) -> None:
        """Stop it gracefully and remove its temporary folder."""
        self.terminate()
        if self._folder_is_ours:
            with real_files():
                shutil.rmtree(self.folder, ignore_errors=True)

    def kill(self) -> None:
        """End the process at once, as a crash would (SIGKILL)."""
        self.tampered = True
        if self.process is not None:
            self.signal(signal.SIGKILL)
            with suppress(subprocess.TimeoutExpired):
                self.process.wait(STOP_SECONDS)

    def restart(self) -> Self:
        """Restart it with the same files and port. If it runs, it is stopped gracefully first."""
        self._refuse_inherited()
        self.tampered = True
        self.terminate()
        return self.start()

    def pause(self) -> None:
        """Freeze the process: connections stay, nothing is answered (SIGSTOP)."""
        self.tampered = True
        self.signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Resume a paused process."""
        self.signal(signal.SIGCONT)

    def signal(self, number: Signals) -> None:
        """Send a signal, if the process runs."""
        if self.process is not None:
            self.process.send_signal(number)
