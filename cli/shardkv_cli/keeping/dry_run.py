"""What ``up --dry-run`` shows: the nodes that would be started, and the steps that would follow."""

import shlex
from typing import Any

import click

from ..exits import run
from ..launcher.node_files import LAUNCH_CONF
from ..render import emit, show
from .home import Home
from .keeper import Keeper
from .keeper_log import step_document


def show_dry_run(home: Home, keeper: Keeper | None, as_json: bool) -> None:
    """Prints the dry run. ``keeper`` belongs to the cluster that the nodes would join. Raises Failure."""
    nodes = [
        {"address": str(node.probe), "role": role, "command": list(node.words)}
        for node, role in zip(home.plan.nodes, home.roles, strict=True)
    ]
    steps: list[dict[str, Any]] = []
    rest, options = "", list(home.plan.options)
    if keeper is not None:
        seen, planned, idle = run(lambda: keeper.plan([node.probe for node in home.plan.nodes]))
        steps = [step_document(step, seen.asked) for step in planned]
        rest = idle.why
    if as_json:
        emit({"command": "up", "result": "planned", "nodes": nodes, "options": options, "steps": steps, "rest": rest})
        return
    show("Nothing was started or changed (--dry-run).")
    for node in nodes:
        click.echo(f"start {node['address']}, {node['role']}: {shlex.join(node['command'])}")
    if nodes and options:
        click.echo(f"{LAUNCH_CONF} would give them: {shlex.join(options)}")
    for step in steps:
        click.echo(f"{step['text']}: {step['why']}")
    if keeper is not None and not steps:
        show(f"Nothing would be done: {rest}." if rest else "The cluster is healthy: nothing would be done.")
    elif rest:
        show(f"Then nothing more would be done: {rest}.")
