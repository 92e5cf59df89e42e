"""``python -m shardkv_cli.local start|stop|status``: earlier names of ``shardkv-admin up --detach``, ``down`` and
``status``."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path

import click

from . import admin
from .address import HIGHEST_PORT
from .exits import PROBLEM, Failure
from .keeping.keeping_options import folder_option
from .launcher.processes import read_record
from .render import show

_NONE = "No local cluster is running."
_folder_option = folder_option("Its files.")


def _admin(*words: object) -> None:
    admin.main.main([*map(str, words)], prog_name="shardkv-admin", standalone_mode=False)


def _running_ports(folder: Path) -> list[int]:
    record = read_record(folder.absolute())
    return record.ports if record is not None and record.launcher.alive else []


@click.group(context_settings={"help_option_names": ["-h", "--help"], "auto_envvar_prefix": "SHARDKV_LOCAL"})
def main() -> None:
    """A local cluster of six nodes: three primaries with a replica each."""


@main.command("start")
@_folder_option
@click.option("--port", type=click.IntRange(1, HIGHEST_PORT), default=7000, show_default=True, help="The first port.")
@click.option(
    "--loadmodule", "modules", multiple=True, metavar="NAME", help="A module for every node; may be repeated."
)
@click.option("--node-command", hidden=True)
def start(folder: Path, port: int, node_command: str | None, modules: Sequence[str] = ()) -> None:
    """Start the cluster if it is not running, and show it."""
    ports = _running_ports(folder)
    if ports and modules:
        raise Failure("the local cluster is already running; stop it first to load modules")
    words = [word for name in modules for word in ("--loadmodule", name)]
    words += ["--node-command", node_command] if node_command else []
    _admin("up", "--detach", "--dir", folder, "--port", ports[0] if ports else port, *words)


@main.command("stop")
@_folder_option
def stop(folder: Path) -> None:
    """Stop the cluster and wait until it has ended; its data stays."""
    record = read_record(folder.absolute())
    if record is None or not record.living:
        show(_NONE)
        return
    _admin("down", "--dir", folder, "--force")
    show("The local cluster has stopped.")


@main.command("status")
@_folder_option
def status(folder: Path) -> None:
    """Show the cluster; exit code 1 if it is not running."""
    ports = _running_ports(folder)
    if not ports:
        show(_NONE)
        sys.exit(PROBLEM)
    _admin("status", f"127.0.0.1:{ports[0]}")


if __name__ == "__main__":
    main(prog_name="python -m shardkv_cli.local")
