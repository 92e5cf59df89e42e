"""Starts shardkv's programs as forks of a process that has imported them: imports are nine tenths of a start."""

from __future__ import annotations

import atexit
import json
import os
import resource
import signal
import subprocess
import sys
import threading
import time
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from shardkv_cli.spawner import Spawner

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


class ForkedProgram:
    """A running ``shardkv-node`` or ``shardkv-admin``, with the part of ``Popen``'s interface that tests use."""

    def __init__(self, program: str, words: list[str], folder: Path, output: Path, errors: Path, **variables: str):
        surroundings = json.dumps([program, str(folder.absolute()), os.environ | variables, str(errors.absolute())])
        with _starting:
            self.pid = _spawner().spawn([surroundings, *words], str(output.absolute()))
        self._code: int | None = None

    @property
    def returncode(self) -> int | None:
        if self._code is None:
            self._code = _spawner().ended(self.pid)
        return self._code

    def poll(self) -> int | None:
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        began = time.monotonic()
        while (code := self.poll()) is None:  # waiting in the spawner would hold up the other threads
            if timeout is not None and time.monotonic() - began > timeout:
                raise subprocess.TimeoutExpired(str(self.pid), timeout)
            time.sleep(0.005)
        return code

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            _spawner().signal(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


def run_admin(
    *words: object, timeout: float = 120, folder: Path | None = None, **variables: str
) -> subprocess.CompletedProcess[str]:
    """Run ``shardkv-admin`` to its end, without input. A warning is an error."""
    variables["PYTHONWARNINGS"] = "error"
    arguments = list(map(str, words))
    if not can_fork():
        command = [sys.executable, "-m", "shardkv_cli.admin", *arguments]
        options = {"cwd": folder, "env": os.environ | variables, "stdin": subprocess.DEVNULL, "timeout": timeout}
        return subprocess.run(command, capture_output=True, text=True, check=False, **options)
    with TemporaryDirectory() as scratch:
        output, errors = Path(scratch, "output"), Path(scratch, "errors")
        program = ForkedProgram("shardkv-admin", arguments, folder or Path.cwd(), output, errors, **variables)
        try:
            code = program.wait(timeout)
        finally:
            program.kill()
        return subprocess.CompletedProcess(arguments, code, output.read_text(), errors.read_text())
