"""``--detach``: the launcher goes to the background, and the command returns once its nodes are ready."""

import os
import signal
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn

from ..exits import PROBLEM, Failure

LAUNCH_LOG: Final = "launch.log"
#: What the launcher sends when its nodes are ready. A reason follows if some are not, while the others run. Any other
#: line is the reason why the launcher ends.
_READY: Final = "ready"


def detach(folder: Path, launch: Callable[[Callable[[str], None]], int]) -> None:
    """Run ``launch`` in a session of its own, with its output in the folder. Returns when it has called its argument.

    Raises Failure if it ends before that, or passes the reason why a node is not ready. Ctrl-C ends it too.
    """
    try:
        folder.mkdir(parents=True, exist_ok=True)
        log = os.open(folder / LAUNCH_LOG, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o666)
        read_end, write_end = os.pipe()
        sys.stdout.flush()
        launcher = os.fork()
    except OSError as error:
        raise Failure(f"{error.filename or folder}: {error.strerror}") from None
    if not launcher:
        os.close(read_end)
        _run_launcher(launch, log, write_end)
    os.close(log)
    os.close(write_end)
    with os.fdopen(read_end, errors="replace") as reports:
        try:
            report = reports.readline().strip()
        except KeyboardInterrupt:
            os.kill(launcher, signal.SIGTERM)
            os.waitpid(launcher, 0)
            raise
    if report.startswith(f"{_READY} "):
        raise Failure(f"{report.removeprefix(f'{_READY} ')} (the other nodes keep running)")
    if report != _READY:
        os.waitpid(launcher, 0)
        raise Failure(report or f"the launcher has ended; see {folder / LAUNCH_LOG}")


def _run_launcher(launch: Callable[[Callable[[str], None]], int], log: int, reports: int) -> NoReturn:
    def report(line: str) -> None:
        with suppress(BrokenPipeError):  # the command has returned
            os.write(reports, f"{line}\n".encode(errors="replace"))

    code = PROBLEM
    try:
        os.setsid()
        for standard, source in enumerate((os.open(os.devnull, os.O_RDONLY), log, log)):
            os.dup2(source, standard)
        code = launch(lambda problem: report(f"{_READY} {problem}"))
    except Failure as failure:
        failure.show()
        report(failure.message)
    except BaseException:
        traceback.print_exc()
    finally:
        with suppress(OSError):
            sys.stdout.flush()
        os._exit(code)
