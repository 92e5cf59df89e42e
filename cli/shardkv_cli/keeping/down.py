"""``shardkv-admin down``: stops the nodes that ``up`` or ``shardkv-node launch`` runs in a folder."""

from __future__ import annotations

import signal
from pathlib import Path

import click

from ..access import json_option, wait_option
from ..exits import Failure
from ..launcher.processes import read_record, remove_record
from ..render import emit, errors_as_json, show
from .keeping_options import folder_option


@click.command("down")
@folder_option("The folder that up was given.")
@wait_option(60.0, "How long the nodes may take to save their data and exit.")
@click.option("--force", is_flag=True, help="Kill the nodes that still run after that; unsaved writes are lost.")
@json_option
def down(folder: Path, wait: float, force: bool, as_json: bool) -> None:
    """Stop the nodes that up or shardkv-node launch runs in a folder.

    Their data stay, and up starts them again.
    """
    with errors_as_json(as_json, command="down", result="failed"):
        record = read_record(folder)
        running = record is not None and bool(record.living)
        if record is not None and running:
            if not (record.stop(signal.SIGTERM, wait) or (force and record.stop(signal.SIGKILL, wait))):
                pids = ", ".join(str(one.pid) for one in record.living)
                raise Failure(f"still running after {wait:g} s (pid {pids}): see the nodes' logs, or use --force")
            remove_record(folder)
    if as_json:
        emit({"command": "down", "result": "done" if running else "unchanged", "dir": str(folder.absolute())})
    else:
        show("The nodes have stopped." if running else f"No nodes are running in {folder.absolute()}.")
