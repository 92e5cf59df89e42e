"""``shardkv-admin create-cluster``: from running, empty nodes to a cluster. Verify, plan, show, ask, apply, wait.

Nothing is changed until all nodes pass the checks. These are repeated after the prompt, which may have been open for a
long time.
"""

from collections.abc import Sequence
from itertools import chain

import click

from shardkv.cluster.quorum.agreement import Cause

from ..access import Access, access_options, json_option, wait_option
from ..address import Address, address_word, address_words
from ..client import Client, all_or_first_failure, connect, each
from ..cluster.bus_secret import give_secret
from ..cluster.forming import NotMet, examine_one, form, poll_members
from ..cluster.preflight import require_compatible
from ..exits import Failure, Unchanged, run
from ..planning.plan import ClusterPlan, Member, PlanError, default_replicas, plan
from ..planning.single_endpoint import (
    endpoint_port_option,
    make_single_endpoint,
    open_endpoints,
    single_endpoint_option,
)
from ..planning.survival import survival
from ..planning.tables import plan_document, plan_table, plan_warnings
from ..render import Progress, emit, errors_as_json, show
from ..survey.asking import read_options, read_view
from ..survey.intentions import HOST_CHANGE, WANTED_REPLICAS, store
from ..survey.node_info import no_quorum_in
from ..survey.view import parse_info


async def examine(addresses: Sequence[Address], access: Access) -> list[Member]:
    """The nodes as future members. Raises Failure with every reason why they cannot form a cluster."""
    found = await each(addresses, lambda address: examine_one(address, access))
    faults = [member.message for member in found if isinstance(member, Failure)]
    members = [member for member in found if not isinstance(member, Failure)]
    seen: dict[str, Member] = {}
    for member in members:
        twin = seen.setdefault(member.id, member)
        if twin is not member:
            faults.append(f"{twin.address} and {member.address} are the same node")
    loopback = [member for member in members if member.is_loopback]
    if loopback and len(loopback) < len(members):
        faults.append(f"{loopback[0].address} is a loopback address, which the nodes of other hosts cannot reach")
    if faults:
        raise Unchanged("; ".join(faults))
    return members


async def refuse_without_login(members: Sequence[Member], access: Access) -> None:
    """Raises Failure if nodes have requirepass but no way to log in, a common mistake that breaks replication."""

    async def look(member: Member) -> bool:
        async with connect(member.address, access) as client:
            names = ("requirepass", "masterauth", "cluster-auth-secret", "cluster-auth-secret-accepted")
            options = await read_options(client, *names)
        # Skip the check if the user may not read the options. A server with the last one logs in by the secret.
        asked, given, secret, accepted = map(options.get, names)
        return bool(asked) and given == "" and not (secret and accepted is not None)

    found = all_or_first_failure(await each(members, look))
    mute = [str(member.address) for member, is_mute in zip(members, found, strict=True) if is_mute]
    if mute:
        raise Unchanged(
            f"{', '.join(mute)}: requirepass is set and masterauth is not, so replicas could not sync; set masterauth "
            "to the password on every node"
        )


async def apply(design: ClusterPlan, access: Access, wait: float, progress: Progress) -> None:
    """Applies ``design`` and returns once every node sees exactly that and reports the cluster as ok, and every replica
    has its primary's data.

    ``wait`` bounds, in seconds, how long the nodes may take for each of the three. Raises Failure.
    """
    try:
        await form(design, access, wait, progress)
        if len(design.members) > 1:
            await poll_members("Nodes that know their durability", design.members, access, wait, progress, has_derived)
        await poll_members("Replicas in sync", design.replicas, access, wait, progress, copies)
    except Failure as failure:
        if isinstance(failure, NotMet) and await undo(design, access):
            raise Failure(f"{failure.message} (the nodes were reset, so the same command can be run again)") from None
        raise Failure(
            f"{failure.message} (the cluster is only partly created; CLUSTER RESET HARD on every node undoes that)"
        ) from None


async def undo(design: ClusterPlan, access: Access) -> bool:
    """Reset the nodes of a cluster that could not be formed, and return whether all are on their own again."""

    async def reset(member: Member) -> None:
        async with connect(member.address, access) as client:
            await client.ask("CLUSTER", "RESET", "HARD")  # a node that has keys refuses this

    async def is_alone(member: Member) -> bool:
        async with connect(member.address, access) as client:
            return all(line.myself and not line.slots for line in await read_view(client))

    await each(design.members[1:], reset)
    await each(design.members[:1], reset)  # last, because the others try to meet it
    return all(alone is True for alone in await each(design.members, is_alone))


async def has_derived(client: Client) -> str | None:
    """A node has ``durability quorum``, or a lasting reason for not having it."""
    no_quorum = no_quorum_in(parse_info(await client.text("INFO", "replication")))
    is_waiting = no_quorum is not None and no_quorum.cause in (Cause.NO_VOTERS, Cause.WAITING)
    return f"lacks durability quorum, because {no_quorum.text}" if no_quorum and is_waiting else None


async def copies(client: Client) -> str | None:
    """A replica has finished its sync, is replicating, and could take over."""
    info = parse_info(await client.text("INFO", "replication"))
    if info.get("master_link_status") == "up":
        outside = info.get("durability_in_sync") == "0" and info.get("durability_standby") != "1"
        return "is not in its shard's in-sync set" if outside else None
    if info.get("master_sync_in_progress") == "1":
        return "is copying its primary's data"
    return "has no link to its primary (see its log); a firewall may block the primary's client port"


def design_for(members: Sequence[Member], replicas: int, witnesses: Sequence[Member] = ()) -> ClusterPlan:
    """Like ``plan``, but raises Failure."""
    try:
        return plan(members, replicas, witnesses)
    except PlanError as error:
        raise Unchanged(f"{error}") from None


async def examine_and_apply(design: ClusterPlan, access: Access, wait: float, progress: Progress) -> None:
    """Applies ``design`` if its nodes are still the same and still pass the checks."""
    fresh = await examine([member.address for member in design.members], access)
    if [member.id for member in fresh] != [member.id for member in design.members]:
        raise Unchanged("the nodes have changed their ids since the plan was made")
    await give_secret([member.address for member in design.members], access)
    await apply(design, access, wait, progress)


def document(design: ClusterPlan, result: str) -> dict[str, object]:
    """The outcome as a JSON document: ``result`` is ``planned`` or ``created``."""
    return {"command": "create-cluster", "result": result, "plan": plan_document(design)}


@click.command("create-cluster")
@click.argument(
    "addresses",
    type=address_words,
    metavar="HOST:PORT...",
    nargs=-1,
    required=True,
    callback=lambda context, parameter, words: tuple(chain.from_iterable(words)),
)
@click.option(
    "--replicas",
    type=click.IntRange(min=0),
    show_default="one on each other host, up to two",
    help="Replicas of each primary.",
)
@click.option(
    "--witness",
    "witnesses",
    type=address_word,
    multiple=True,
    metavar="HOST:PORT",
    help="A further node that only votes, on a host of its own.",
)
@endpoint_port_option
@single_endpoint_option
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@click.option("--dry-run", is_flag=True, help="Verify the nodes and show the plan, change nothing.")
@access_options
@wait_option(
    60.0, "Timeout for the nodes to meet, to agree, and to sync. A large cluster gets it again while it makes progress."
)
@json_option
def create_cluster(
    addresses: tuple[Address, ...],
    replicas: int | None,
    witnesses: tuple[Address, ...],
    endpoint_port: int | None,
    single_endpoint: bool,
    yes: bool,
    dry_run: bool,
    access: Access,
    wait: float,
    as_json: bool,
) -> None:
    """Create a cluster from running, empty nodes.

    Verifies the nodes, their secrets and TLS settings, shows the planned primaries, slots and replicas (those of a
    shard on different hosts and in different zones where possible) and what the cluster will survive, asks for
    confirmation, applies the plan, and waits until every node agrees and every replica has its data. Nodes whose
    launchers have made up their secrets all get the same one. A cluster on three or more hosts, or with fewer than
    three primaries, gets voters. A node that holds keys or is part of a cluster already is refused, and nothing is
    changed. If the nodes cannot reach each other, they are reset.
    """
    with errors_as_json(as_json, command="create-cluster", result="failed"):
        members = run(lambda: examine(addresses + witnesses, access))
        wanted = default_replicas(members[: len(addresses)]) if replicas is None else replicas
        design = design_for(members[: len(addresses)], wanted, members[len(addresses) :])
        show(*run(lambda: require_compatible(members, access, replicas=wanted > 0)), err=True)
        if wanted or single_endpoint or endpoint_port:
            run(lambda: refuse_without_login(members, access))
        # With --json stdout is reserved, but the plan must still be shown before the prompt.
        if not as_json or not (yes or dry_run):
            show(plan_table(design), *plan_warnings(design), *survival(design), err=as_json)
        if dry_run:
            report(design, "planned", as_json, "Nothing was changed (--dry-run). The commands would be:")
            return
        if not yes:
            click.confirm("Create this cluster?", abort=True, err=True)
        if single_endpoint:
            for warning in run(lambda: make_single_endpoint([member.address for member in members], access)):
                show(warning, err=True)
        if endpoint_port:
            for warning in run(lambda: open_endpoints([member.address for member in members], endpoint_port, access)):
                show(warning, err=True)
        with Progress(quiet=as_json) as progress:
            run(lambda: examine_and_apply(design, access, wait, progress))
        places = [member.address for member in members]
        run(lambda: store(places, {WANTED_REPLICAS: str(wanted), HOST_CHANGE: ""}, access))
    report(design, "created", as_json, f"The cluster is ready: all {len(design.members)} nodes agree.")


def report(design: ClusterPlan, result: str, as_json: bool, line: str) -> None:
    """Prints the outcome, with the commands for a dry run."""
    if as_json:
        emit(document(design, result))
        return
    show(line)
    if result == "planned":
        show(*(f"  {step}" for step in design.steps))
