"""``shardkv-admin down``: stops the nodes that ``up`` or ``shardkv-node launch`` runs in a folder."""

import signal
from pathlib import Path

import click
from click.core import ParameterSource

from ..access import json_option, wait_option
from ..exits import Failure
from ..launcher.node_files import LAUNCH_CONF
from ..launcher.processes import read_record, remove_record
from ..render import emit, errors_as_json, show
from .keeping_options import folder_option


def _refuse_wrong_default(folder: Path) -> None:
    """Raises Failure if the user must have meant the nodes of another folder than the default one."""
    here = read_record(Path())  # the default of launch
    if here is not None and here.living:
        raise Failure(f"nothing was stopped: nodes run in {Path.cwd()}, and shardkv-admin down --dir . stops them")
    if not (folder / LAUNCH_CONF).exists():
        raise Failure(
            f"nothing was stopped: no nodes were launched in {folder.absolute()}. Name their folder with --dir"
        )


@click.command("down")
@folder_option("The folder that up or launch was given.")
@wait_option(60.0, "How long the nodes may take to save their data and exit.")
@click.option("--force", is_flag=True, help="Kill the nodes that still run after that; unsaved writes are lost.")
@json_option
def down(folder: Path, wait: float, force: bool, as_json: bool) -> None:
    """Stop the nodes that up or shardkv-node launch runs in a folder.

    Their data stay, and up starts them again. Without --dir, it is an error if no nodes have ever run in the default
    folder.
    """
    with errors_as_json(as_json, command="down", result="failed"):
        record = read_record(folder)
        running = record is not None and bool(record.living)
        if record is not None and running:
            if not (record.stop(signal.SIGTERM, wait) or (force and record.stop(signal.SIGKILL, wait))):
                pids = ", ".join(str(one.pid) for one in record.living)
                raise Failure(f"still running after {wait:g} s (pid {pids}): see the nodes' logs, or use --force")
            remove_record(folder)
        elif click.get_current_context().get_parameter_source("folder") is ParameterSource.DEFAULT:
            _refuse_wrong_default(folder)
    if as_json:
        emit({"command": "down", "result": "done" if running else "unchanged", "dir": str(folder.absolute())})
    else:
        show("The nodes have stopped." if running else f"No nodes are running in {folder.absolute()}.")
