"""``python -m shardkv_cli.local start|stop|status``: the predecessor of ``shardkv-admin up --detach`` and ``down``.

``start`` runs ``shardkv-node launch`` in the background, in a session of its own. Its nodes find a nodes.conf that
makes them a cluster, or the one of an earlier start. ``stop`` stops what ``start`` started, nothing else.
"""

from __future__ import annotations

import secrets
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

import click
import trio

from .access import Access
from .address import HIGHEST_PORT, Address
from .client import connect
from .cluster.create import design_for, examine, examine_and_apply
from .cluster.newborn import Place, newborn_files
from .cluster.survey import survey
from .cluster.view import parse_info
from .exits import PROBLEM, Failure, run
from .keeping.companion import WHOLE_SECONDS
from .keeping.detached import until_healthy
from .launcher.background import LAUNCH_LOG
from .launcher.launch import NODE_COMMAND, NODES_CONF, plan_launch, require_free_ports
from .launcher.processes import Record, read_record, remove_record
from .render import Progress, nodes_table, show

NODES = 6
REPLICAS = 1
START_SECONDS = 60.0
STOP_SECONDS = 20.0
POLL_SECONDS = 0.1
ACCESS = Access()


def addresses(ports: Sequence[int]) -> list[Address]:
    """The nodes of this machine on these ports."""
    return [Address("127.0.0.1", port) for port in ports]


def start_launcher(
    folder: Path, port: int, node_command: str | None, modules: Sequence[str] = ()
) -> subprocess.Popen[bytes]:
    """Starts the launcher in the background. Raises Failure if a port is taken."""
    command = tuple(shlex.split(node_command)) if node_command else NODE_COMMAND
    try:
        require_free_ports(plan_launch(NODES, port, folder, (), command))
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    words = [
        sys.executable,
        "-m",
        "shardkv_cli.launcher.launch",
        "--nodes",
        str(NODES),
        "--port",
        str(port),
        "--dir",
        str(folder),
    ]
    if node_command:
        words += ["--node-command", node_command]
    for name in modules:
        words += ["--loadmodule", name]
    try:
        introduce(folder, range(port, port + NODES))
        with (folder / LAUNCH_LOG).open("wb") as log:
            return subprocess.Popen(
                words, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT, start_new_session=True
            )
    except OSError as error:
        raise Failure(f"{error.filename or folder}: {error.strerror}") from None


def introduce(folder: Path, ports: Sequence[int]) -> None:
    """Write nodes.conf files so that new nodes start as a cluster. Raises OSError."""
    files = [folder / str(port) / NODES_CONF for port in ports]
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
    if not any(file.exists() for file in files):
        places = [Place(secrets.token_hex(20), "127.0.0.1", port) for port in ports]
        for file, text in zip(files, newborn_files(places, NODES // (1 + REPLICAS)), strict=True):
            file.write_text(text)


async def until_ready(launcher: subprocess.Popen[bytes], places: Sequence[Address], folder: Path) -> None:
    """Returns once every node answers PING. Raises Failure on timeout, or with the launcher's last output if it
    exits."""
    waiting = list(places)
    deadline = trio.current_time() + START_SECONDS
    while waiting:
        if launcher.poll() is not None:
            words = (folder / LAUNCH_LOG).read_text("utf-8", "replace").strip().splitlines()
            raise Failure((words[-1] if words else "the launcher ended").removeprefix("Error: "))
        if trio.current_time() > deadline:
            raise Failure(f"{waiting[0]} does not answer after {START_SECONDS:g} s; see {folder / LAUNCH_LOG}")
        try:
            async with connect(waiting[0], ACCESS) as client:
                if await client.call("PING") == b"PONG":
                    waiting.pop(0)
                    continue
        except Failure:
            pass  # not ready yet; the timeout is checked above
        await trio.sleep(POLL_SECONDS)


async def make_cluster(places: Sequence[Address]) -> None:
    """Creates the cluster if needed and waits until it is healthy. Raises Failure."""
    async with connect(places[0], ACCESS) as client:
        facts = parse_info(await client.text("CLUSTER", "INFO"))
    if int(facts["cluster_known_nodes"]) == 1 and int(facts["cluster_slots_assigned"]) == 0:
        design = design_for(await examine(places, ACCESS), REPLICAS)
        with Progress() as progress:
            await examine_and_apply(design, ACCESS, WHOLE_SECONDS, progress)
        return
    await until_healthy(places[0], ACCESS)


def print_cluster(ports: Sequence[int], folder: Path) -> None:
    """Prints the node table and how to connect to and stop the cluster."""
    seen = run(lambda: survey(addresses(ports)[0], ACCESS))
    show(nodes_table(seen.nodes, title="The local cluster"))
    show(f"Connect with:  redis-cli -c -p {ports[0]}", f"Its files: {folder}")
    if shutil.which("redis-cli") is None:
        show("           (redis-cli is missing here: it comes with the package redis-tools, elsewhere called redis)")


def end(record: Record) -> None:
    """Stops the launcher and its nodes, including orphaned ones. Raises Failure."""
    if not (record.stop(signal.SIGTERM, STOP_SECONDS) or record.stop(signal.SIGKILL, STOP_SECONDS)):
        raise Failure(f"still running: {', '.join(str(one.pid) for one in record.living)}")


def local_options(command: Callable[..., None]) -> Callable[..., None]:
    """Adds --dir, which selects the cluster."""
    kind = click.Path(file_okay=False, path_type=Path)
    return click.option("--dir", "folder", type=kind, default=Path("cluster"), show_default=True, help="Its files.")(
        command
    )


@click.group(context_settings={"help_option_names": ["-h", "--help"], "auto_envvar_prefix": "SHARDKV_LOCAL"})
def main() -> None:
    """A local cluster of six nodes: three primaries with a replica each."""


@main.command("start")
@local_options
@click.option("--port", type=click.IntRange(1, HIGHEST_PORT), default=7000, show_default=True, help="The first port.")
@click.option(
    "--loadmodule", "modules", multiple=True, metavar="NAME", help="A module for every node; may be repeated."
)
@click.option("--node-command", hidden=True)
def start(folder: Path, port: int, node_command: str | None, modules: Sequence[str] = ()) -> None:
    """Start the cluster if it is not running, and show it."""
    folder = folder.absolute()
    record = read_record(folder)
    if record is not None and record.launcher.alive and record.nodes:
        if modules:
            raise Failure("the local cluster is already running; stop it first to load modules")
        show("The local cluster is already running.")
        print_cluster(record.ports, folder)
        return
    if record is not None and record.living:
        raise Failure("nodes of an earlier start still run without their launcher; run stop to end them")
    launcher = start_launcher(folder, port, node_command, modules)
    places = addresses(range(port, port + NODES))

    async def bring_up() -> None:
        await until_ready(launcher, places, folder)
        await make_cluster(places)

    try:
        run(bring_up)
    except BaseException:
        stop_unfinished(launcher)
        raise
    print_cluster([place.port for place in places], folder)


def stop_unfinished(launcher: subprocess.Popen[bytes]) -> None:
    """Undoes a start that has failed or was interrupted; the launcher stops its nodes."""
    launcher.terminate()
    try:
        launcher.wait(STOP_SECONDS)
    except subprocess.TimeoutExpired:
        launcher.terminate()  # on a second signal it kills them
        launcher.wait(STOP_SECONDS)


@main.command("stop")
@local_options
def stop(folder: Path) -> None:
    """Stop the cluster and wait until it has ended; its data stays."""
    folder = folder.absolute()
    record = read_record(folder)
    if record is None or not record.living:
        show("No local cluster is running.")
        return
    end(record)
    remove_record(folder)
    show("The local cluster has stopped.")


@main.command("status")
@local_options
def status(folder: Path) -> None:
    """Show the cluster; exit code 1 if it is not running."""
    record = read_record(folder.absolute())
    if record is None or not record.launcher.alive or not record.nodes:
        show("No local cluster is running.")
        sys.exit(PROBLEM)
    print_cluster(record.ports, folder.absolute())


if __name__ == "__main__":
    main(prog_name="python -m shardkv_cli.local")
