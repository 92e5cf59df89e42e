"""``up --detach``: the launcher goes to the background, and the command returns once the cluster is healthy."""

from __future__ import annotations

import os
import shutil
import signal
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn

import trio

from ..access import Access
from ..address import Address
from ..cluster.check import examine
from ..cluster.survey import Survey, survey
from ..exits import PROBLEM, Failure, run
from ..render import emit, nodes_table, show
from .companion import POLL_SECONDS, WHOLE_SECONDS, how_to_reach

LAUNCH_LOG: Final = "launch.log"
#: What the launcher sends when its nodes have joined the cluster. Anything else is the reason why they have not.
_JOINED: Final = "joined"


def detach(folder: Path, launch: Callable[[Callable[[], None]], int]) -> None:
    """Run ``launch`` in a session of its own, with its output in the folder. Returns when it has called its argument.

    Raises Failure if it ends before that. Ctrl-C ends it too.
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
    if report != _JOINED:
        os.waitpid(launcher, 0)
        raise Failure(report or f"the launcher has ended; see {folder / LAUNCH_LOG}")


def _run_launcher(launch: Callable[[Callable[[], None]], int], log: int, reports: int) -> NoReturn:
    def report(line: str) -> None:
        with suppress(BrokenPipeError):  # the command has returned
            os.write(reports, f"{line}\n".encode(errors="replace"))

    code = PROBLEM
    try:
        os.setsid()
        for standard, source in enumerate((os.open(os.devnull, os.O_RDONLY), log, log)):
            os.dup2(source, standard)
        code = launch(lambda: report(_JOINED))
    except Failure as failure:
        failure.show()
        report(failure.message)
    except BaseException:
        traceback.print_exc()
    finally:
        with suppress(OSError):
            sys.stdout.flush()
        os._exit(code)


async def until_healthy(place: Address, access: Access) -> Survey:
    """Waits until a cluster passes the check. Raises Failure."""
    deadline = trio.current_time() + WHOLE_SECONDS
    while True:
        seen = await survey(place, access)
        serious = [finding.text for finding in examine(seen) if finding.serious]
        if not serious:
            return seen
        if trio.current_time() > deadline:
            raise Failure(
                f"the cluster runs but is not healthy: {serious[0]} (shardkv-admin check {place} has details)"
            )
        await trio.sleep(POLL_SECONDS)


def show_cluster(place: Address, access: Access, folder: Path, *, was_running: bool, as_json: bool) -> None:
    """Shows the nodes, and how to connect, once the cluster is healthy. Raises Failure."""
    seen = run(lambda: until_healthy(place, access))
    if as_json:
        result = "unchanged" if was_running else "done"
        emit({"command": "up", "result": result, "address": str(place), "dir": str(folder)})
        return
    show(nodes_table(seen.nodes, title="The cluster is already running" if was_running else "The cluster is ready"))
    show(how_to_reach(place), f"Stop it with: shardkv-admin down --dir {folder}")
    if shutil.which("redis-cli") is None:
        show("redis-cli is missing here: it comes with the package redis-tools, elsewhere called redis")
