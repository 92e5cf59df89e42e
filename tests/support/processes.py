"""The servers of the tests: nodes, older releases, Redis and other programs, each a ``ServerProcess``."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

from shardkv_testing.process import Forked, ServerProcess

from .copies import before_stop
from .forks import can_fork, fork
from .ports import free_port
from .wire import Client
from .wire_replies import Refusal

type OptionValue = str | int | Sequence[str | int]

#: This variable makes a benchmark start the nodes of another installation. It names that installation's Python.
TESTED_PYTHON: Final = "SHARDKV_TESTED_PYTHON"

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


def wait_for(condition: Callable[[], object], timeout: float = 10.0, what: str = "") -> Any:
    """Polls until the condition is true, and returns its value; an AssertionError inside it counts as not yet.

    Raises AssertionError after ``timeout`` seconds.
    """
    end = time.monotonic() + timeout
    pause = 0.005
    while True:
        last: AssertionError | None = None
        try:
            if value := condition():
                return value
        except AssertionError as failure:
            last = failure
        if time.monotonic() >= end:
            name = what or getattr(condition, "__name__", "the condition")
            raise AssertionError(f"{name} did not come true within {timeout} seconds") from last
        time.sleep(pause)
        pause = min(pause * 1.5, 0.1)


class Server(ServerProcess):
    """A ``program`` that takes options like redis-server, with connections that show the replies as they are sent.

    Options are given as keywords, ``_`` for ``-``, a tuple for several values: ``cluster_enabled="yes"``, ``save=""``.
    """

    program: Sequence[str] = ()
    is_foreign = True  #: it is not shardkv, so ``copies.py`` cannot compare it
    _free_port = staticmethod(free_port)

    def __init__(self, **options: OptionValue) -> None:
        port, folder = options.get("port"), options.get("dir")
        super().__init__(None if port is None else int(port), None if folder is None else Path(folder))
        self.options: dict[str, OptionValue] = {name.replace("_", "-"): value for name, value in options.items()}
        self.options |= {"port": self.port, "dir": str(self.folder)}

    def move(self, port: int) -> None:
        self.port = self.options["port"] = port

    @property
    def log_path(self) -> Path:
        return self.folder / f"{self.port}.log"  # servers may share a folder

    @property
    def command_line(self) -> list[str]:
        """The process's command line."""
        words = list(self.program)
        for name, value in self.options.items():
            values = [value] if isinstance(value, str | int) else value
            words += [f"--{name}", *map(str, values)]
        return words

    @property
    def _spawned(self) -> list[str]:
        """The words that start it as a new program."""
        return self.command_line

    def _launch(self) -> subprocess.Popen[bytes] | Forked:
        with self.log_path.open("ab") as log:
            return subprocess.Popen(
                self._spawned,
                cwd=self.folder,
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

    def client(self, resp3: bool = False, timeout: float = 20.0) -> Client:
        """A new connection to it; the caller closes it."""
        return Client(self.host, self.port, resp3, timeout)

    def cpu_seconds(self) -> float:
        """CPU time that it has used in user and kernel mode."""
        # The name in parentheses may hold spaces; the fields are counted after it.
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def pause(self) -> None:
        super().pause()
        wait_for(lambda: self.ended or _is_stopped(self.pid))  # it runs on until one of its threads handles the signal

    def wipe(self) -> bool:
        """Bring it back to life if a test has ended it, and remove every key and added user."""
        if self.ended:
            self.start()
        with self.client() as client:
            client.must("FLUSHALL")
            for user in set(client.must("ACL", "USERS")) - {b"default"}:
                client.must("ACL", "DELUSER", user)
        return True

    def stop(self) -> None:
        before_stop([self])
        self.terminate()
        self._note_crash()
        super().stop()

    def _note_crash(self) -> None:
        log = self.log
        if shows_crash(log) or (self.process is not None and self.process.returncode in _CRASH_CODES):
            crash_logs.append(log)


class Node(Server):
    """A ``shardkv-node``."""

    program: Sequence[str] = (os.environ.get(TESTED_PYTHON, sys.executable), "-m", "shardkv_cli.node")
    #: Whether it is forked from a process that has imported everything. Set by ``conftest.py``; benchmarks do not.
    forked = False
    is_foreign = False
    #: Statements that change the node's code in its process before it starts. Its modules may be imported by then, so
    #: a name must be replaced in each module that uses it.
    patch = ""

    def _launch(self) -> subprocess.Popen[bytes] | Forked:
        if self.forked and tuple(self.program[:3]) == Node.program and can_fork():
            words = self.command_line[3:]
            return fork("shardkv-node", words, self.folder, self.log_path, self.log_path, patch=self.patch)
        return super()._launch()

    @property
    def _spawned(self) -> list[str]:
        words = self.command_line
        if self.patch:
            at = words.index("-m")
            words[at : at + 2] = "-c", f"{self.patch}\nimport shardkv_cli.node; shardkv_cli.node.main()"
        return words


class FileNode(Server):
    """A node that is started with the file ``node.conf`` of its folder."""

    program = (*Node.program, "node.conf")
    is_foreign = False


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
