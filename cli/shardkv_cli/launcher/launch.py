"""``shardkv-node launch``: the per-host launcher. The plan of the processes is pure; ``supervise`` carries it out."""

from __future__ import annotations

import errno
import glob
import shlex
import socket
import sys
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Any

import click
import trio

from shardkv.config import ConfigFault, cmdline, fault_line
from shardkv.config.quoting import quote

from ..access import json_option
from ..address import HIGHEST_PORT, Address
from ..cluster.view import BUS_OFFSET
from ..exits import Failure, run
from ..platforms import cores, listener_on
from ..render import emit, errors_as_json, show
from . import background
from .node_files import LAUNCH_CONF, NODE_CONF, write_files
from .processes import read_record, remove_record, write_record
from .secret import SECRET_FILE, cluster_secret
from .supervise import LOG, Launcher, NodeSpec

NODES_CONF = "nodes.conf"
# Options that every node must have for itself, and one that must not be seen in a process list.
RESERVED = {
    "--cluster-port": "all nodes of a host would share it; the bus port is the port + 10000",
    "--cluster-auth-secret": f"it would be visible in the process list; write it to DIR/{SECRET_FILE} (mode 0600)",
    "--unixsocket": "all nodes of a host would share it",
    "--pidfile": "all nodes of a host would share it",
}
# Port options that apply to the first node. The other nodes use the following ports.
OWN_PORTS = ("--metrics-port", "--tls-port", "--endpoint-port")
#: Options that can open a node to other hosts, as can ``--bind``.
OPENING = {"--requirepass", "--user", "--aclfile", "--protected-mode", "--include", "--cluster-announce-ip"}
#: With -P, modules are not looked up in the current folder.
NODE_COMMAND = (sys.executable, "-P", "-m", "shardkv_cli.node")


@dataclass(frozen=True, slots=True)
class LaunchPlan:
    """The processes of one host. ``folder`` is absolute; below it each node has a folder named by its port."""

    folder: Path
    nodes: tuple[NodeSpec, ...]
    local: bool  #: no other host can reach the nodes
    options: tuple[str, ...] = ()  #: for all of them


def plan_launch(
    nodes: int, port: int, folder: Path, options: Sequence[str], command: Sequence[str] = NODE_COMMAND
) -> LaunchPlan:
    """The command lines of ``nodes`` processes on consecutive ports. Pure; raises ValueError for invalid arguments."""
    if port + nodes - 1 + BUS_OFFSET > HIGHEST_PORT:
        highest = HIGHEST_PORT - BUS_OFFSET
        raise ValueError(
            f"ports {port} to {port + nodes - 1} leave no room for the bus (port + 10000): {highest} at most"
        )
    if options and not options[0].startswith("--"):
        raise ValueError(f"{options[0]!r} is neither an option of launch nor of a node")
    for word in options:
        name = word.partition("=")[0].lower()
        if name in RESERVED:
            raise ValueError(f"{name} cannot be given to all nodes: {RESERVED[name]}")
    try:
        cmdline.parse(options)
    except ConfigFault as fault:
        raise ValueError(fault_line(fault)) from None
    host = probe_host(options)
    return LaunchPlan(
        folder,
        tuple(
            spec_of(Address(host, port + number), folder, command, options_of(number, options))
            for number in range(nodes)
        ),
        is_local(options),
        tuple(options),
    )


def options_of(number: int, options: Sequence[str]) -> list[str]:
    """The shared options for the node with this number, with its own ports."""
    words = list(options)
    for place, word in enumerate(words[1:], 1):
        if words[place - 1].lower() in OWN_PORTS and word.isdecimal() and int(word):
            words[place] = str(int(word) + number)
    return words


def spec_of(probe: Address, folder: Path, command: Sequence[str], options: Sequence[str]) -> NodeSpec:
    """One node: its own file comes first, then launch.conf, and last what it does not share with the others."""
    home = folder / str(probe.port)
    own = {"--include": glob.escape(str(folder / LAUNCH_CONF)), "--port": str(probe.port), "--dir": str(home)}
    own |= {name.lower(): word for name, word in pairwise(options) if name.lower() in OWN_PORTS}
    words = [word for pair in own.items() for word in pair]
    return NodeSpec(probe, home, (*command, str(home / NODE_CONF), *words), tuple(options))


def bound_addresses(options: Sequence[str]) -> list[str]:
    """The addresses of the last ``--bind``."""
    bound: list[str] = []
    taking = False
    for word in options:
        if word.startswith("--"):
            taking = word == "--bind"
            bound = [] if taking else bound
        elif taking:
            bound += [address.removeprefix("-") for address in word.split()]
    return bound


def is_local(options: Sequence[str]) -> bool:
    """Whether nodes with these options serve only this host."""
    if bound := bound_addresses(options):
        return set(bound) <= {"127.0.0.1", "::1"} and "--cluster-announce-ip" not in options
    return OPENING.isdisjoint(word.lower() for word in options)


def probe_host(options: Sequence[str]) -> str:
    """Where on this host the nodes answer: loopback, unless ``--bind`` names only other addresses."""
    bound = bound_addresses(options)
    if not bound or {"127.0.0.1", "0.0.0.0", "*"} & set(bound):
        return "127.0.0.1"
    return "::1" if bound[0] in ("::", "::*") else bound[0]


def require_free_ports(plan: LaunchPlan) -> None:
    """Raises Failure if a port of the plan is in use."""
    for node in plan.nodes:
        # On macOS a listener on all addresses does not keep another one from 127.0.0.1, only from all addresses.
        hosts = [node.probe.host] if "--bind" in node.options else [node.probe.host, "0.0.0.0"]
        for port in (node.probe.port, node.bus_port):
            if any(is_busy(host, port) for host in hosts):
                holder = listener_on(port)
                by = f" by {holder}" if holder else ""
                raise Failure(f"port {port} is already in use{by}; choose other ports with --port")
        for name, word in pairwise(node.options):
            port = int(word) if name.lower() in OWN_PORTS and word.isdecimal() else 0
            if 0 < port <= HIGHEST_PORT and any(is_busy(host, port) for host in hosts):
                raise Failure(f"port {port} is already in use; choose other ports with {name}")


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
            f"processes of an earlier launch still run in {plan.folder} (pid {pids}); shardkv-admin down stops them"
        )
    require_free_ports(plan)


def is_busy(host: str, port: int) -> bool:
    """Whether a listener on this port would be refused now."""
    family, kind, protocol, _, where = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[0]
    with socket.socket(family, kind, protocol) as trial:
        trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # ignore connections in TIME_WAIT
        try:
            trial.bind(where)
            trial.listen(1)
        except OSError as error:
            return error.errno == errno.EADDRINUSE  # the node reports other errors in more detail
    return False


def prepare(plan: LaunchPlan, lines: str = "", options: Sequence[str] | None = None) -> None:
    """Makes the folders, the secret and the nodes' files. ``lines`` are for this launch only; ``options`` are those of
    the plan unless given. Raises Failure."""
    try:
        for node in plan.nodes:
            node.home.mkdir(parents=True, exist_ok=True)
        cluster_secret(plan.folder)
        own = {
            "cluster-enabled": "yes",
            "cluster-config-file": NODES_CONF,
            "logfile": LOG,
            "cluster-auth-secret-file": quote(str(plan.folder / SECRET_FILE)),
            "cluster-seeds": " ".join(node.seed for node in plan.nodes),  # in case this host's addresses change
        }
        lines = "".join(f"{name} {value}\n" for name, value in own.items()) + lines
        homes = [node.home for node in plan.nodes]
        write_files(plan.folder, homes, lines, plan.options if options is None else options, local=plan.local)
    except OSError as error:
        raise Failure(f"{error.filename or plan.folder}: {error.strerror}") from None


def document(plan: LaunchPlan) -> dict[str, Any]:
    """The plan as a JSON document."""
    return {
        "command": "launch",
        "dir": str(plan.folder),
        "secret_file": str(plan.folder / SECRET_FILE),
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
    options_metavar="[--nodes N] [--port P] [--dir DIR] [--detach]",
)
@click.option("--nodes", type=click.IntRange(min=1), default=cores, show_default="one per core", help="Nodes to run.")
@click.option("--port", type=click.IntRange(1, HIGHEST_PORT), default=7000, show_default=True, help="The first port.")
@click.option(
    "--dir",
    "folder",
    type=click.Path(file_okay=False, path_type=Path),
    default=Path(),
    show_default="the current folder",
    help="Holds a folder for each node, and the cluster secret that they share.",
)
@click.option("-d", "--detach", is_flag=True, help="Run in the background, and return once all nodes answer.")
@click.option("--dry-run", is_flag=True, help="Show the processes that would be started, start none.")
@json_option
@click.option("--node-command", hidden=True, help="What to run instead of shardkv-node.")
@click.argument("options", nargs=-1, type=click.UNPROCESSED, metavar="[--OPTION VALUE]...")
def launch(
    nodes: int,
    port: int,
    folder: Path,
    detach: bool,
    dry_run: bool,
    as_json: bool,
    node_command: str | None,
    options: tuple[str, ...],
) -> None:
    """Run and supervise several nodes on this host, on consecutive ports.

    Every other --OPTION VALUE is passed to each node. A crashed node is restarted after 1 to 30 seconds. SIGINT and
    SIGTERM stop the nodes gracefully; a second one kills them. A shared secret authenticates the cluster bus. With
    --json every change of a node is one JSON object on a line; with --dry-run it is the whole plan.
    """
    command = tuple(shlex.split(node_command)) if node_command else NODE_COMMAND
    try:
        plan = plan_launch(nodes, port, folder.absolute(), options, command)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    if dry_run:
        show_plan(plan, as_json)
        return
    with errors_as_json(as_json, command="launch"):
        if not detach:
            sys.exit(start(plan, as_json))
        require_idle(plan)
        background.detach(plan.folder, lambda ready: start(plan, as_json, beside=partial(_when_ready, ready)))
    if as_json:
        emit(document(plan))
    else:
        show(f"All {nodes} node(s) answer. Stop them with: shardkv-admin down --dir {plan.folder}")


async def _when_ready(then: Callable[[], None], launcher: Launcher) -> None:
    await launcher.wait_ready()
    then()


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
    show(f"Nothing was started (--dry-run). The secret would be in {plan.folder / SECRET_FILE}; the processes:")
    for node in plan.nodes:
        click.echo(f"  {shlex.join(node.words)}")
    if plan.options:
        click.echo(f"{LAUNCH_CONF} would give them: {shlex.join(plan.options)}")


if __name__ == "__main__":
    launch(prog_name="shardkv-node launch")
