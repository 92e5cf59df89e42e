"""Starts shardkv's programs as forks of a process that has imported them: imports are nine tenths of a start."""

from __future__ import annotations

import multiprocessing
import os
import resource
import signal
import subprocess
import sys
import threading
import warnings
from contextlib import suppress
from importlib import import_module
from multiprocessing.connection import wait
from pathlib import Path
from tempfile import TemporaryDirectory

_context = multiprocessing.get_context("forkserver")
_context.set_forkserver_preload(["tests.support.preloaded"])
#: An exit code can be read only once, and starting a process polls all others.
_polling = threading.Lock()


def _inherited() -> tuple[object, ...]:
    """What a new program would take from this thread at its start, but a fork takes from the fork server."""
    variables = {name: value for name, value in os.environ.items() if name.startswith(("PYTHON", "SHARDKV_PURE", "TZ"))}
    network = Path("/proc/thread-self/ns/net")
    return variables, network.is_symlink() and network.readlink(), resource.getrlimit(resource.RLIMIT_NOFILE)


_AT_START = _inherited()


def can_fork() -> bool:
    """Whether a fork would behave like a new program."""
    return _inherited() == _AT_START


def _run(module: str, words: list[str], folder: Path, variables: dict[str, str], output: Path, errors: Path) -> None:
    """The forked process."""
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(variables)
    writing = os.O_WRONLY | os.O_CREAT | os.O_APPEND
    for descriptor, path, flags in ((0, os.devnull, os.O_RDONLY), (1, output, writing), (2, errors, writing)):
        opened = os.open(path, flags, 0o666)
        if opened != descriptor:
            os.dup2(opened, descriptor)
            os.close(opened)
    if variables.get("PYTHONWARNINGS") == "error":
        warnings.simplefilter("error")
    sys.argv = [module.replace("shardkv_cli.", "shardkv-"), *words]
    import_module(module).main()


class ForkedProgram:
    """A running ``python -m module``, with the part of ``Popen``'s interface that tests use."""

    def __init__(self, module: str, words: list[str], folder: Path, output: Path, errors: Path, **variables: str):
        arguments = (module, words, folder, os.environ | variables, output, errors)
        self._process = _context.Process(target=_run, args=arguments, daemon=True)
        with _polling:
            self._process.start()
        self.pid = self._process.pid

    @property
    def returncode(self) -> int | None:
        with _polling:
            return self._process.exitcode

    def poll(self) -> int | None:
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        wait([self._process.sentinel], timeout)
        if self.returncode is None:
            raise subprocess.TimeoutExpired(str(self.pid), timeout)
        return self.returncode

    def send_signal(self, number: int) -> None:
        # The fork server reaps the process, so it can be gone before its exit code arrives here.
        if self.returncode is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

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
        program = ForkedProgram("shardkv_cli.admin", arguments, folder or Path.cwd(), output, errors, **variables)
        try:
            code = program.wait(timeout)
        finally:
            program.kill()
        return subprocess.CompletedProcess(arguments, code, output.read_text(), errors.read_text())
