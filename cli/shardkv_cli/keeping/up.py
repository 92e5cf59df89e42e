"""``shardkv-admin up``: runs nodes on this host as a new cluster or as part of an existing one, optionally with a
keeper."""

import shlex
import sys
from collections.abc import Callable, Collection, Sequence
from functools import partial
from pathlib import Path

import click

from ..access import Access, access_options, json_option, wait_option
from ..address import HIGHEST_PORT, Address, address_word
from ..exits import run
from ..launcher import background, kept_options
from ..launcher.launch import require_idle, runs, start
from ..launcher.plan import NODE_COMMAND, LaunchPlan
from ..launcher.remarks import memory_remarks
from ..planning.plan import FEWEST_PRIMARIES, FEWEST_VOTERS
from ..planning.single_endpoint import endpoint_port_option, single_endpoint_option, with_single_endpoint
from ..platforms import host_memory
from ..render import errors_as_json
from . import detached, shared_options
from .companion import Companion, require_cluster, run_keeper_only
from .dry_run import show_dry_run
from .gathering import gather
from .home import COUNTING, Shape, create_files, default_counts, earlier_homes, options_of, plan_home
from .keeper import Keeper, default_goal
from .keeping_options import Keeping, folder_option, keeping_options


@click.command(
    "up",
    context_settings={"help_option_names": ["-h", "--help"], "ignore_unknown_options": True},
    options_metavar="[--shards N] [--replicas R] [--spares S] [--seed HOST:PORT] [--keep] [--detach]",
)
@click.option(
    "--shards",
    type=click.IntRange(min=1),
    show_default=f"{FEWEST_PRIMARIES}, or as many as the existing cluster has",
    help="Primaries that share the slots. One or two get voters, so that they can fail over.",
)
@click.option(
    "--replicas",
    type=click.IntRange(min=0),
    show_default="1 (2 for a single shard), or the existing cluster's number",
    help="Replicas per primary.",
)
@click.option(
    "--spares",
    type=click.IntRange(min=0),
    default=0,
    show_default=True,
    help="Spare nodes, without slots or a primary.",
)
@click.option("--seed", type=address_word, metavar="HOST:PORT", help="A node of the cluster that the spares join.")
@click.option(
    "--host",
    metavar="IP",
    help="The address at which other hosts reach this one; without it, nodes serve only this host.",
)
@click.option(
    "--hosts",
    type=click.IntRange(min=1),
    default=1,
    show_default=True,
    help="Create the cluster once this many hosts have joined; this host runs its share of the nodes.",
)
@wait_option(600.0, "How long to wait for the other hosts.")
@click.option("--port", type=click.IntRange(1, HIGHEST_PORT), default=7000, show_default=True, help="The first port.")
@folder_option("Holds a folder for each node, and the cluster secret that they share.")
@endpoint_port_option
@single_endpoint_option
@keeping_options
@click.option("-d", "--detach", is_flag=True, help="Run in the background, and return once the cluster is healthy.")
@click.option("--dry-run", is_flag=True, help="Show what would be done; start and change nothing.")
@access_options
@json_option
@click.option("--node-command", hidden=True, help="What to run instead of shardkv-node.")
@click.argument("options", nargs=-1, type=click.UNPROCESSED, metavar="[--OPTION VALUE]...")
def up(
    shards: int | None,
    replicas: int | None,
    spares: int,
    seed: Address | None,
    host: str | None,
    hosts: int,
    wait: float,
    port: int,
    folder: Path,
    endpoint_port: int | None,
    single_endpoint: bool,
    keeping: Keeping,
    detach: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
    node_command: str | None,
    options: tuple[str, ...],
) -> None:
    """Create a cluster on this host and run it, or run spares that join the cluster of a seed.

    With --keep the cluster is maintained: a lost node is replaced by a spare, replicas and primaries are spread over
    the hosts, and slots move away from primaries with too much load or memory. Each step is logged with the command
    that undoes it. --password also becomes the nodes' password; every other --OPTION VALUE is passed to each node,
    also in later runs in the same folder. SIGINT, SIGTERM and down stop the nodes gracefully.
    """
    if seed is not None and not spares and not keeping.on:
        raise click.UsageError("with --seed there is nothing to do without --spares or --keep")
    if seed is not None and hosts > 1:
        raise click.UsageError("--hosts is for the first host; the others join it by --seed")
    if seed is not None and detach and not spares:
        raise click.UsageError("--detach needs nodes to run: with --seed, give --spares")
    if single_endpoint:
        options = with_single_endpoint(options)
    if endpoint_port:
        options = (*options, "--endpoint-port", str(endpoint_port))
    shape = Shape(*default_counts(folder, port, shards, replicas), spares, hosts)
    is_new = not earlier_homes(folder, port)
    if is_new and seed is None and max(shape.working + spares, hosts) < FEWEST_VOTERS:
        raise click.UsageError(
            f"a cluster needs at least {FEWEST_VOTERS} nodes, so that most of them survive a failure: raise "
            "--replicas, or add a witness with --spares 1"
        )
    command = tuple(shlex.split(node_command)) if node_command else NODE_COMMAND
    with errors_as_json(as_json, command="up", result="failed"):
        if seed is not None:
            run(lambda: require_cluster(seed, access))
        (shared, remarks), (kept, _) = kept_options.merged(folder, options), kept_options.merged(folder, ())
        try:
            words = [*options_of(host, access, shared), *(COUNTING if keeping.on else ()), *shared]
            home = plan_home(shape, port, folder.absolute(), words, command, joins=seed is not None)
        except ValueError as error:
            raise click.UsageError(str(error)) from None
        if access.password is None:
            kept_options.require_password_kept(folder, home.plan.given, "give --password or REDISCLI_AUTH")

        def keeper_of(places: Sequence[Address], own: Callable[[], Collection[Address]]) -> Keeper:
            wants = partial(default_goal, shards=shards, replicas=replicas, tolerance=keeping.tolerance)
            return Keeper(places, access, keeping.limits, wants, own)

        def prepare(plan: LaunchPlan) -> None:
            create_files(plan, home, access, seed, shared)
            if seed is None:
                homes = [node.home for node in plan.nodes]
                shared_options.share(plan.folder, homes, shared, kept, shape.replicas if is_new else replicas)

        def launch(joined: Callable[[str], None] = lambda _: None) -> int:
            gathering = partial(gather, shape=shape, patience=wait, access=access) if hosts > 1 else None
            companion = Companion(keeper_of, gathering, seed, home.plan.folder, keeping.on, as_json, joined)
            return start(home.plan, as_json, prepare, companion.go_along)

        for remark in (*remarks, *memory_remarks(home.plan, host_memory())) if home.roles else ():
            click.echo(remark, err=True)
        if dry_run:
            show_dry_run(home, None if seed is None else keeper_of([seed], list), as_json)
        elif detach:
            # A run that asks for nothing new only shows the cluster.
            running = shared == kept and not keeping.on and runs(home.plan)
            if not running:
                require_idle(home.plan)
                background.detach(home.plan.folder, launch)
            first = home.plan.nodes[0].probe
            detached.show_cluster(first, access, home.plan.folder, was_running=running, as_json=as_json)
        elif home.roles:
            sys.exit(launch())
        elif seed is not None:
            run(lambda: run_keeper_only(keeper_of([seed], list), as_json))


if __name__ == "__main__":
    up(prog_name="shardkv-admin up")
