"""The status of a launcher's nodes: a live table on a terminal, otherwise one line (or one JSON object) per change."""

import json
import os
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from typing import Any

import click
from rich.live import Live
from rich.table import Table

from ..render import console


@dataclass(slots=True)
class NodeStatus:
    """One node as its launcher sees it. ``since`` is when its present run began (seconds, the caller's clock)."""

    port: int
    state: str = "waiting"
    pid: int | None = None
    restarts: int = 0
    since: float | None = None
    note: str = ""

    def line(self) -> str:
        """For a log: ``port 7000: ready (pid 12)``."""
        facts = [f"pid {self.pid}"] if self.pid is not None else []
        facts += [f"restarts {self.restarts}"] if self.restarts else []
        facts += [self.note] if self.note else []
        return f"port {self.port}: {self.state}" + (f" ({', '.join(facts)})" if facts else "")


class Board:
    """Displays ``nodes``. A context manager, because a live table must be closed."""

    def __init__(self, nodes: Sequence[NodeStatus], as_json: bool) -> None:
        self._nodes = nodes
        self._as_json = as_json
        self._console = console(sys.stdout)
        self._live: Live | None = None

    @property
    def live(self) -> bool:
        """Whether uptimes are displayed, which needs a periodic ``refresh``."""
        return self._console.is_terminal and not self._as_json

    def __enter__(self) -> Board:
        if self.live:
            self._live = Live(console=self._console, auto_refresh=False)
            self._live.start()
        return self

    def __exit__(self, *exc: object) -> None:
        if self._live is not None:
            self._live.stop()

    def changed(self, node: NodeStatus, now: float) -> None:
        """Reports a change of ``node``."""
        if self._as_json:
            facts = {"port": node.port, "state": node.state, "pid": node.pid, "restarts": node.restarts}
            self._show(click.echo, json.dumps({**facts, "note": node.note}))
        elif self._live is None:
            self._show(click.echo, node.line())
        self.refresh(now)

    def say(self, line: str) -> None:
        """Prints a message about all nodes."""
        if not self._as_json:
            self._show(self._console.print, line)

    def line(self, line: str) -> None:
        """Prints another component's line, text or JSON."""
        self._show(click.echo if self._live is None else self._console.print, line)

    def refresh(self, now: float) -> None:
        """Draws the live table again, if there is one."""
        if self._live is not None:
            self._show(partial(self._live.update, refresh=True), self._table(now))

    def _show(self, show: Callable[[Any], object], what: object) -> None:
        """Print, ignoring output errors: a closed terminal or pipe, or a full disk, must not stop the nodes."""
        try:
            show(what)
        except BrokenPipeError:
            nowhere = os.open(os.devnull, os.O_WRONLY)
            os.dup2(nowhere, sys.stdout.fileno())
            os.close(nowhere)
        except OSError, SystemExit:
            pass  # rich has redirected its output to /dev/null and tries to exit

    def _table(self, now: float) -> Table:
        table = Table()
        for name in ("port", "pid", "state", "uptime", "restarts", "note"):
            table.add_column(name)
        for node in self._nodes:
            uptime = "" if node.since is None else str(timedelta(seconds=int(now - node.since)))
            pid = "" if node.pid is None else str(node.pid)
            table.add_row(str(node.port), pid, node.state, uptime, str(node.restarts), node.note)
        return table
