"""Starts a live import, and waits until it follows its source."""

import json
import subprocess
import sys
from pathlib import Path

from tests.support.forks import run_admin
from tests.support.processes import OptionValue, Server

SETTINGS: dict[str, OptionValue] = {
    "save": "",
    "appendonly": "no",
    "enable_debug_command": "yes",
    "databases": 4,
    "repl_diskless_sync_delay": 0,
}


def place(server: Server) -> str:
    return f"127.0.0.1:{server.port}"


def admin(*words: str | Path, **more: str) -> subprocess.CompletedProcess[str]:
    """Runs shardkv-admin to its end."""
    return run_admin(*words, timeout=240, **more)


def bring(old: Server, new: Server, position: Path, *options: str, **more: str) -> subprocess.CompletedProcess[str]:
    """A live import, with a position of the test's own."""
    return admin(
        "import", f"redis://{place(old)}", "--to", place(new), "--yes", "--position", position, *options, **more
    )


def lone(kind: type[Server]) -> Server:
    return kind(**SETTINGS)


def read_until(running: subprocess.Popen[str], text: str) -> str:
    """The first line of an import's messages that has a text."""
    assert running.stderr is not None
    return next(line for line in running.stderr if text in line)


def begin(old: Server, new: Server, position: Path) -> subprocess.Popen[str]:
    """An import that runs until it is stopped."""
    words = ["import", f"redis://{place(old)}", "--to", place(new), "--yes", "--position", str(position)]
    command = [sys.executable, "-m", "shardkv_cli.admin", *words]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def has_followed(position: Path) -> bool:
    return position.exists() and bool(json.loads(position.read_bytes())["followed"])
