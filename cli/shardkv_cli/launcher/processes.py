"""Identifies processes by pid and start time, because pids are reused.

A pid that was read from a file is only signalled through ``Identity``, so that no other process is affected.
"""

import json
import os
import signal
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from ..exits import Failure
from ..other_processes import start_time

RECORD = "launch.json"
POLL_SECONDS = 0.05


@dataclass(frozen=True, slots=True)
class Identity:
    """One process for as long as the machine is up. ``started`` is the system's own text; only equality matters."""

    pid: int
    started: str

    @property
    def alive(self) -> bool:
        """Whether this process, and not another with its pid, is running."""
        return identify(self.pid) == self

    def send(self, number: signal.Signals) -> bool:
        """Sends a signal if the process still runs; False if it is gone."""
        if not self.alive:
            return False
        try:
            os.kill(self.pid, number)
        except ProcessLookupError:
            return False
        return True


def identify(pid: int) -> Identity | None:
    """The running process with this pid; None when there is none, or only its zombie."""
    started = start_time(pid)
    return None if started is None else Identity(pid, started)


@dataclass(frozen=True, slots=True)
class Record:
    """The launcher's state file: its own process, and each node's port and process."""

    launcher: Identity
    nodes: tuple[tuple[int, Identity], ...]

    @property
    def ports(self) -> list[int]:
        """The ports of the nodes that it runs."""
        return [port for port, _ in self.nodes]

    @property
    def living(self) -> list[Identity]:
        """Those of its processes that still run, the launcher first."""
        return [one for one in (self.launcher, *(identity for _, identity in self.nodes)) if one.alive]

    def stop(self, number: signal.Signals, seconds: float) -> bool:
        """Signals the launcher, or the nodes that it has left behind. Returns whether all have ended in that time."""
        living = self.living
        for _, node in self.nodes:
            node.send(signal.SIGURG)  # The node will not wait for its clients to move.
        # A running launcher stops its own nodes. A second signal would make them exit immediately.
        for one in living[:1] if self.launcher in living and number is signal.SIGTERM else living:
            one.send(number)
        deadline = time.monotonic() + seconds
        while self.living and time.monotonic() < deadline:
            time.sleep(POLL_SECONDS)
        return not self.living


def write_record(folder: Path, nodes: Sequence[tuple[int, int]]) -> None:
    """Records this process as the launcher of ``nodes``: (port, pid) pairs."""
    launcher = identify(os.getpid())
    assert launcher is not None  # this process exists
    document = {
        "pid": launcher.pid,
        "started": launcher.started,
        "nodes": [
            {"port": port, "pid": found.pid, "started": found.started}
            for port, pid in nodes
            if (found := identify(pid)) is not None
        ],
    }
    fresh = folder / f"{RECORD}.new"
    fresh.write_text(json.dumps(document, indent=2) + "\n")
    fresh.replace(folder / RECORD)


def read_record(folder: Path) -> Record | None:
    """The last launcher's record in ``folder``; None if it is missing or invalid. Raises Failure if access is
    denied."""
    try:
        document = json.loads((folder / RECORD).read_text())
        return Record(
            Identity(int(document["pid"]), str(document["started"])),
            tuple((int(node["port"]), Identity(int(node["pid"]), str(node["started"]))) for node in document["nodes"]),
        )
    except FileNotFoundError, ValueError, KeyError, TypeError:
        return None
    except OSError as error:
        raise Failure(f"{error.filename}: {error.strerror}") from None


def remove_record(folder: Path) -> None:
    """Removes the record of the launcher of ``folder``, which has exited."""
    (folder / RECORD).unlink(missing_ok=True)
