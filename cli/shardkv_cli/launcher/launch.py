"""``shardkv-node launch``: the per-host launcher. ``plan`` describes the processes, and ``supervise`` runs them."""

import errno
import os
import shlex
import sys
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import click
import trio
from shardkv_node.clients.listeners import ListenFault, listen_tcp

from shardkv.config.quoting import quote

from ..access import json_option
from ..address import HIGHEST_PORT
from ..config_files import SECRET_FILE
from ..exits import Failure, run
from ..other_processes import listener_on
from ..platforms import cores, host_memory
from ..render import emit, errors_as_json, show
from ..shell_commands import stopping_command
from . import background, kept_options
from .node_files import LAUNCH_CONF, NODES_CONF, ports_in, write_launch_conf, write_node_confs
from .plan import DEFAULT_PORT, NODE_COMMAND, LaunchPlan, plan_launch, read_options
from .processes import read_record, remove_record, write_record
from .remarks import folder_remarks, memory_needed, memory_remarks, remarks_on_other_hosts
from .secret import cluster_secret
from .supervise import LOG, Launcher


def require_free_ports(plan: LaunchPlan) -> None:
    """Raises Failure if a port of the plan is in use."""
    for node in plan.nodes:
        # On macOS a listener on all addresses does not keep another one from 127.0.0.1, only from all addresses.
        hosts = [node.probe.host] if "bind" in plan.given else [node.probe.host, "0.0.0.0"]
        names = {port: name for name, port in node.ports.items()}
        if not plan.config.cluster_port:
            names[node.bus_port] = "tls-port" if plan.config.tls_cluster else "port"
        for port, name in names.items():
            if any(is_busy(host, port) for host in hosts):
                holder = listener_on(port)
                by = f" by {holder}" if holder else ""
                raise Failure(f"port {port} is already in use{by}; choose other ports with --{name}")


def runs(plan: LaunchPlan) -> bool:
    """Whether a launcher is running the nodes of this plan."""
    record = read_record(plan.folder)
    return record is not None and record.launcher.alive and record.ports == [node.probe.port for node in plan.nodes]


def require_idle(plan: LaunchPlan) -> None:
    """Raises Failure if the plan's folder or one of its ports is in use."""
    earlier = read_record(plan.folder)
    if earlier is not None and earlier.living:
        pids = ", ".join(str(one.pid) for one in earlier.living)
        raise Failure(
            f"processes of an earlier launch still run in {plan.folder} (pid {pids}); "
            f"{stopping_command(plan.folder)} stops them"
        )
    require_free_ports(plan)


def is_busy(host: str, port: int) -> bool:
    """Whether a listener on this port would be refused now."""
    try:
        for trial in listen_tcp([host], port, 1):
            trial.close()
    except ListenFault as fault:  # The node reports other errors in more detail.
        return isinstance(fault.__cause__, OSError) and fault.__cause__.errno == errno.EADDRINUSE
    return False


def own_secret_file(plan: LaunchPlan) -> Path | None:
    """The folder's secret file, or None if the nodes use a configured secret.

    A file that exists stays in force, because the nodes of other hosts may have a copy of it.
    """
    path, config = plan.folder / SECRET_FILE, plan.config
    if config.cluster_auth_secret_file:
        return path if config.cluster_auth_secret_file == str(path) else None
    return path if os.path.lexists(path) or not config.cluster_auth_secret else None


def prepare(plan: LaunchPlan, lines: str = "", options: Sequence[str] | None = None) -> None:
    """Makes the folders, the secret and the nodes' files. ``lines`` are for this launch only; ``options`` are those of
    the plan unless given. Raises Failure."""
    try:
        for node in plan.nodes:
            node.home.mkdir(parents=True, exist_ok=True)
        own = {"cluster-enabled": "yes", "cluster-config-file": NODES_CONF, "logfile": LOG}
        if plan.file is not None:  # the file may have been written for a node that runs by itself
            own |= {"daemonize": "no", "supervised": "no", "pidfile": '""'}
        if secret_file := own_secret_file(plan):
            cluster_secret(plan.folder)
            own["cluster-auth-secret-file"] = quote(str(secret_file))
        if "cluster-seeds" not in plan.given:
            own["cluster-seeds"] = " ".join(node.seed for node in plan.nodes)  # in case this host's addresses change
        lines = "".join(f"{name} {value}\n" for name, value in own.items()) + lines
        given = plan.options if options is None else options
        if names := ", ".join(write_launch_conf(plan.folder, plan.file, plan.port, lines, given)):
            advice = "To set such an option yourself, put it at the end of that file"
            show(
                f"This launch drops or changes these lines of {plan.folder / LAUNCH_CONF}: {names}. {advice}.", err=True
            )
        write_node_confs([node.home for node in plan.nodes], lines, plan.given, local=plan.local)
    except OSError as error:
        raise Failure(f"{error.filename or plan.folder}: {error.strerror}") from None


def document(plan: LaunchPlan) -> dict[str, Any]:
    """The plan as a JSON document."""
    return {
        "command": "launch",
        "dir": str(plan.folder),
        "file": plan.file and str(plan.file),
        "secret_file": str(own_secret_file(plan) or plan.config.cluster_auth_secret_file) or None,
        "memory_needed": memory_needed(plan),
        "options": list(plan.options),
        "nodes": [
            {
                "port": node.probe.port,
                "bus_port": node.bus_port,
                "dir": str(node.home),
                "command": list(node.words),
            }
            for node in plan.nodes
        ],
    }


@click.command(
    "launch",
    context_settings={
        "help_option_names": ["-h", "--help"],
        "auto_envvar_prefix": "SHARDKV_LAUNCH",
        "ignore_unknown_options": True,
    },
    options_metavar="[FILE] [--nodes N] [--port P] [--dir DIR] [--detach]",
)
@click.option(
    "--nodes", type=click.IntRange(min=1), show_default="those of the folder, or one per core", help="Nodes to run."
)
@click.option(
    "--port",
    type=click.IntRange(0, HIGHEST_PORT),
    show_default=f"the port of FILE, or {DEFAULT_PORT}",
    help="The first port. 0: only TLS.",
)
@click.option(
    "--dir",
    "folder",
    type=click.Path(file_okay=False, path_type=Path),
    show_default="the dir of FILE, or the current folder",
    help="Holds a folder for each node.",
)
@click.option("-d", "--detach", is_flag=True, help="Run in the background, and return once all nodes answer.")
@click.option("--dry-run", is_flag=True, help="Show the processes that would be started, start none.")
@json_option
@click.option("--node-command", hidden=True, help="What to run instead of shardkv-node.")
@click.argument("options", nargs=-1, type=click.UNPROCESSED, metavar="[--OPTION VALUE]...")
def launch(
    nodes: int | None,
    port: int | None,
    folder: Path | None,
    detach: bool,
    dry_run: bool,
    as_json: bool,
    node_command: str | None,
    options: tuple[str, ...],
) -> None:
    """Run and supervise several nodes on this host, on consecutive ports.

    All nodes read the configuration FILE, and every other --OPTION VALUE overrides it. Each further node gets the next
    number of every port. Later launches of the folder keep the file and the options. If no cluster-auth-secret is
    configured, the launcher creates one in DIR/cluster-secret.

    A crashed node is restarted after 1 to 30 seconds. On SIGINT, SIGTERM or SIGQUIT the primaries hand over to their
    replicas, and the nodes stop; a second signal kills them. With --json every change of a node is one JSON object on a
    line; with --dry-run it is the whole plan.
    """
    command = tuple(shlex.split(node_command)) if node_command else NODE_COMMAND
    with errors_as_json(as_json, command="launch"):
        try:
            plan, remarks = plan_for_folder(nodes, port, folder, options, command)
        except ValueError as error:
            raise click.UsageError(str(error)) from None
        _tell([*remarks, *folder_remarks(plan), *memory_remarks(plan, host_memory())])
        next_steps = list(remarks_on_other_hosts(plan))
        if dry_run:
            _tell(next_steps)
            show_plan(plan, as_json)
            return
        if not detach:
            sys.exit(start(plan, as_json, beside=partial(_when_ready, lambda _: _tell(next_steps))))
        require_idle(plan)
        background.detach(plan.folder, lambda ready: start(plan, as_json, beside=partial(_when_ready, ready)))
    _tell(next_steps)
    if as_json:
        emit(document(plan))
    else:
        show(f"All {len(plan.nodes)} node(s) answer. Stop them with: {stopping_command(plan.folder)}")


def _tell(remarks: Sequence[str]) -> None:
    for remark in remarks:
        click.echo(remark, err=True)


def plan_for_folder(
    nodes: int | None, port: int | None, folder: Path | None, words: Sequence[str], command: Sequence[str]
) -> tuple[LaunchPlan, list[str]]:
    """Plan a launch, and take what is not given from the folder's last one. ``words`` are the file and the options.

    Also returns remarks on what was kept. Raises ValueError and Failure.
    """
    file = None
    if words and not words[0].startswith("-"):
        file, words = Path(words[0]).absolute(), words[1:]
    folder = (folder or Path(read_options(file)[0].dir)).absolute()
    last_file, last_port = kept_options.kept_file_and_port(folder)
    options, remarks = kept_options.merged(folder, words)
    if file is None and last_file is not None:
        file = last_file
        remarks.append(f"Configuration file kept from the last run: {file}")
    if port is None and (file == last_file or "port" not in read_options(file)[1]):
        port = last_port
    if nodes is None:
        first, earlier = plan_launch(1, port, folder, options, command, file).nodes[0].probe.port, ports_in(folder)
        nodes = next(number for number in count() if first + number not in earlier) or cores()
    plan = plan_launch(nodes, port, folder, options, command, file)
    kept_options.require_password_kept(folder, plan.given, "set requirepass, or start them with shardkv-admin up")
    return plan, remarks


async def _when_ready(then: Callable[[str], None], launcher: Launcher) -> None:
    then(await launcher.wait_ready())


def start(
    plan: LaunchPlan,
    as_json: bool,
    create_files: Callable[[LaunchPlan], None] = prepare,
    beside: Callable[[Launcher], Awaitable[None]] | None = None,
) -> int:
    """Runs the plan to its end; gives the exit code. Raises Failure when a node cannot be started at all.

    ``create_files`` creates the nodes' files. ``beside`` runs alongside the nodes, which keep running when it returns.
    """
    require_idle(plan)
    create_files(plan)

    async def supervise() -> tuple[int, str | None]:
        launcher = Launcher(plan.nodes, as_json, lambda running: write_record(plan.folder, running))
        async with trio.open_nursery() as nursery:
            if beside is not None:
                nursery.start_soon(beside, launcher)
            code = await launcher.run()
            nursery.cancel_scope.cancel()
        return code, launcher.failure

    try:
        code, failure = run(supervise)
    finally:
        remove_record(plan.folder)
    if failure is not None:
        raise Failure(failure)
    return code


def show_plan(plan: LaunchPlan, as_json: bool) -> None:
    """What --dry-run shows."""
    if as_json:
        emit(document(plan))
        return
    secret = own_secret_file(plan) or "the configuration"
    show(f"Nothing was started (--dry-run). The secret would be in {secret}; the processes:")
    for node in plan.nodes:
        click.echo(f"  {shlex.join(node.words)}")
    if plan.options:
        click.echo(f"{LAUNCH_CONF} would give them: {shlex.join(plan.options)}")


if __name__ == "__main__":
    launch(prog_name="shardkv-node launch")
