"""Starts shardkv's programs as forks of a process that has imported them: imports are nine tenths of a start."""

import atexit
import json
import os
import resource
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from shardkv_cli.spawner import Spawner
from shardkv_testing.process import Forked

_starting = threading.Lock()


@cache
def _spawner() -> Spawner:
    spawner = Spawner("tests.support.preloaded")
    atexit.register(spawner.close)
    return spawner


def _inherited() -> tuple[object, ...]:
    """What a new program would take from this thread at its start, but a fork takes from the spawner."""
    variables = {name: value for name, value in os.environ.items() if name.startswith(("PYTHON", "SHARDKV_PURE", "TZ"))}
    network = Path("/proc/thread-self/ns/net")
    return variables, network.is_symlink() and network.readlink(), resource.getrlimit(resource.RLIMIT_NOFILE)


_AT_START = _inherited()


def can_fork() -> bool:
    """Whether a fork would behave like a new program."""
    return _inherited() == _AT_START


def surroundings(program: str, folder: Path, errors: Path, variables: dict[str, str], patch: str = "") -> str:
    """The first word of a fork's arguments, as ``preloaded.py`` reads it."""
    return json.dumps([program, str(folder.absolute()), os.environ | variables, str(errors.absolute()), patch])


def fork(
    program: str, words: list[str], folder: Path, output: Path, errors: Path, *, patch: str = "", **variables: str
) -> Forked:
    """Start ``shardkv-node`` or ``shardkv-admin``, after the statements in ``patch``."""
    with _starting:
        return Forked(_spawner, [surroundings(program, folder, errors, variables, patch), *words], output)


def run_admin(
    *words: object, timeout: float = 120, folder: Path | None = None, **variables: str
) -> subprocess.CompletedProcess[str]:
    """Run ``shardkv-admin`` to its end, without input. A warning is an error."""
    return _run("admin", words, timeout, folder, variables | {"PYTHONWARNINGS": "error"})


def run_node(folder: Path, *words: object) -> subprocess.CompletedProcess[str]:
    """Run a ``shardkv-node`` that is expected to end by itself."""
    return _run("node", words, 30, folder, {})


def _run(
    name: str, words: Iterable[object], timeout: float, folder: Path | None, variables: dict[str, str]
) -> subprocess.CompletedProcess[str]:
    arguments = list(map(str, words))
    if not can_fork():
        command = [sys.executable, "-m", f"shardkv_cli.{name}", *arguments]
        options = {"cwd": folder, "env": os.environ | variables, "stdin": subprocess.DEVNULL, "timeout": timeout}
        return subprocess.run(command, capture_output=True, text=True, check=False, **options)
    with TemporaryDirectory() as scratch:
        output, errors = Path(scratch, "output"), Path(scratch, "errors")
        program = fork(f"shardkv-{name}", arguments, folder or Path.cwd(), output, errors, **variables)
        try:
            code = program.wait(timeout)
        finally:
            program.send_signal(signal.SIGKILL)
        return subprocess.CompletedProcess(arguments, code, output.read_text(), errors.read_text())


def in_fork(work: Callable[[], object]) -> bool:
    """Whether ``work`` returns a true value in a forked process."""
    if not (pid := os.fork()):
        try:
            os._exit(0 if work() else 1)
        finally:
            os._exit(2)
    return os.waitpid(pid, 0)[1] == 0
