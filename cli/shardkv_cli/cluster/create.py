"""``shardkv-admin create-cluster``: from running, empty nodes to a cluster. Verify, plan, show, ask, apply, wait.

Nothing is changed until all nodes pass the checks. These are repeated after the prompt, which may have been open for a
long time.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Awaitable, Callable, Sequence
from itertools import chain
from typing import TypeVar

import click
import trio

from ..access import Access, access_options, json_option, wait_option
from ..address import Address, address_word, address_words
from ..client import Client, Refused, all_or_first_failure, connect, each, is_loading
from ..exits import Failure, run
from ..render import Progress, emit, errors_as_json, plan_document, plan_table, plan_warnings, show
from .plan import ClusterPlan, Member, PlanError, Step, plan
from .single_endpoint import endpoint_port_option, make_single_endpoint, open_endpoints, single_endpoint_option
from .survey import read_view
from .view import BUS_OFFSET, Signature, keys_in, parse_info, signature
from .voters import set_voters

POLL_SECONDS = 0.1
#: Seconds after which a node whose MEET has had no effect is met from the other side.
INVITE_AFTER = 2.0
T = TypeVar("T")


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
    loopback = [member for member in members if ipaddress.ip_address(member.host.partition("%")[0]).is_loopback]
    if loopback and len(loopback) < len(members):
        faults.append(f"{loopback[0].address} is a loopback address, which the nodes of other hosts cannot reach")
    if faults:
        raise Failure("; ".join(faults) + " (nothing was changed)")
    return members


async def refuse_without_login(members: Sequence[Member], access: Access) -> None:
    """Raises Failure if nodes have requirepass but no way to log in, a common mistake that breaks replication."""

    async def look(member: Member) -> bool:
        async with connect(member.address, access) as client:
            names = ("requirepass", "masterauth", "cluster-auth-secret", "cluster-auth-secret-accepted")
            replies = [await client.call("CONFIG", "GET", name) for name in names]
        # Skip the check if the user may not read the options. A release that has the last one logs in by the secret.
        asked, given, secret, accepted = (r[1] if isinstance(r, list) and len(r) == 2 else None for r in replies)
        return bool(asked) and given == b"" and not (secret and accepted is not None)

    found = all_or_first_failure(await each(members, look))
    mute = [str(member.address) for member, is_mute in zip(members, found, strict=True) if is_mute]
    if mute:
        raise Failure(
            f"{', '.join(mute)}: requirepass is set and masterauth is not, so replicas could not sync; set masterauth "
            "to the password on every node (nothing was changed)"
        )


async def examine_one(address: Address, access: Access) -> Member:
    """One node as a member; raises Failure when it is not a clean, empty node in cluster mode."""
    async with connect(address, access) as client:
        info = parse_info(await client.text("INFO"))
        if info.get("cluster_enabled") != "1":
            raise Failure(f"{address} does not run in cluster mode (start it with --cluster-enabled yes)")
        cluster = parse_info(await client.text("CLUSTER", "INFO"))
        known, assigned = int(cluster["cluster_known_nodes"]), int(cluster["cluster_slots_assigned"])
        if known > 1 or assigned > 0:
            raise Failure(f"{address} is already part of a cluster ({known} nodes known, {assigned} slots assigned)")
        if keys_in(info):
            raise Failure(f"{address} is not empty: it holds {keys_in(info)} key(s)")
        own = next((line for line in await read_view(client) if line.myself), None)
        if own is None or not own.is_primary:
            raise Failure(f"{address} is not listed as a primary in CLUSTER NODES")
        return Member(own.id, Address(client.ip, address.port), own.bus_port or address.port + BUS_OFFSET)


async def apply(design: ClusterPlan, access: Access, wait: float, progress: Progress) -> None:
    """Applies ``design`` and returns once every node sees exactly that and reports the cluster as ok, and every replica
    has its primary's data.

    ``wait`` bounds, in seconds, how long the nodes may take for each of the three. Raises Failure.
    """
    members = design.members
    replicas = [replica for primary in design.primaries for replica in primary.replicas]
    try:
        await send("Slots and epochs", design.claims(), access, progress)
        await send("Introductions", design.meetings(), access, progress)
        if access.password:
            await invite(members[0].address, members[1:], access)
        await until("Nodes that have joined", members, access, wait, progress, knows_all(design))
        await send("Replicas attached", design.attachments(), access, progress)
        await until("Nodes that agree", members, access, wait, progress, agrees(design))
        if design.voters:
            await set_voters([member.address for member in members], [voter.id for voter in design.voters], access)
        if replicas:
            await until("Replicas in sync", replicas, access, wait, progress, copies)
    except Failure as failure:
        raise Failure(
            f"{failure.message} (the cluster is only partly created; CLUSTER RESET on every node undoes that)"
        ) from None


async def invite(first: Address, members: Sequence[Member], access: Access) -> None:
    """Has the first node meet those whose own MEET it does not accept: earlier releases cannot prove a password."""
    deadline = trio.current_time() + INVITE_AFTER
    async with connect(first, access) as client:
        while True:
            known = {line.id for line in await read_view(client)}
            members = [member for member in members if member.id not in known]
            if not members or trio.current_time() > deadline:
                break
            await trio.sleep(POLL_SECONDS)
        for member in members:
            await client.ask("CLUSTER", "MEET", member.address.host, member.address.port, member.bus_port)


async def send(phase: str, steps: Sequence[Step], access: Access, progress: Progress) -> None:
    """Sends the steps, each node's own ones in their order, all nodes at the same time."""
    by_member: dict[Member, list[Step]] = {}
    for step in steps:
        by_member.setdefault(step.member, []).append(step)
    done = 0

    async def obey(member: Member) -> None:
        nonlocal done
        async with connect(member.address, access) as client:
            for step in by_member[member]:
                await client.ask(*step.words)
                done += 1
                progress.update(phase, done, len(steps))

    all_or_first_failure(await each(list(by_member), obey))


# Returns what a node still lacks, as text; None once it is ready.
Judge = Callable[[Client], Awaitable[str | None]]


def knows_all(design: ClusterPlan) -> Judge:
    """A node knows every member, and each with its address."""
    expected = {member.id for member in design.members}

    def missing(seen: Signature, state: str) -> str | None:
        known = expected.intersection(line[0] for line in seen)
        if len(known) == len(expected):
            return None
        return f"knows {len(known)} of {len(expected)} nodes; can they reach each other's bus ports?"

    return by_view(missing)


def agrees(design: ClusterPlan) -> Judge:
    """A node sees roles and slots as planned, and serves."""
    rows: list[tuple[str, str, tuple[tuple[int, int], ...]]] = [(witness.id, "", ()) for witness in design.witnesses]
    for primary in design.primaries:
        rows.append((primary.member.id, "", ((primary.first, primary.last),)))
        rows += [(replica.id, primary.member.id, ()) for replica in primary.replicas]
    expected = tuple(sorted(rows))

    def missing(seen: Signature, state: str) -> str | None:
        if seen != expected:
            return "does not see the slots and replicas as planned"
        return None if state == "ok" else f"reports the cluster's state as {state}"

    return by_view(missing)


def by_view(missing: Callable[[Signature, str], str | None]) -> Judge:
    """A check based on a node's view and cluster state."""

    async def judge(client: Client) -> str | None:
        try:
            info = parse_info(await client.text("CLUSTER", "INFO"))
        except Refused as refused:
            if is_loading(refused.reply):
                return "is loading its data"
            raise
        return missing(signature(await read_view(client)), info.get("cluster_state", "unknown"))

    return judge


async def copies(client: Client) -> str | None:
    """A replica has finished its sync, is replicating, and could take over."""
    info = parse_info(await client.text("INFO", "replication"))
    if info.get("master_link_status") == "up":
        return "is not in its shard's in-sync set" if info.get("durability_in_sync") == "0" else None
    if info.get("master_sync_in_progress") == "1":
        return "is copying its primary's data"
    return "has no link to its primary (see its log)"


async def until(
    phase: str, members: Sequence[Member], access: Access, wait: float, progress: Progress, judge: Judge
) -> None:
    """Asks the nodes until ``judge`` finds nothing missing at any of them; raises Failure after ``wait`` seconds."""
    missing: dict[Member, str] = dict.fromkeys(members, "has not been checked")
    deadline = trio.current_time() + wait

    async def look(member: Member) -> None:
        async with connect(member.address, access) as client:
            verdict = await judge(client)
        if verdict is None:
            missing.pop(member, None)
        else:
            missing[member] = verdict
        progress.update(phase, len(members) - len(missing), len(members))

    while missing:
        # Ready nodes are not rechecked: nothing else changes a cluster during its creation.
        all_or_first_failure(await each(list(missing), look))
        if missing and trio.current_time() > deadline:
            member, verdict = next(iter(missing.items()))
            raise Failure(f"after {wait:g} s {member.address} still {verdict}")
        if missing:
            await trio.sleep(POLL_SECONDS)


def design_for(members: Sequence[Member], replicas: int, witnesses: Sequence[Member] = ()) -> ClusterPlan:
    """Like ``plan``, but raises Failure."""
    try:
        return plan(members, replicas, witnesses)
    except PlanError as error:
        raise Failure(f"{error} (nothing was changed)") from None


async def examine_and_apply(design: ClusterPlan, access: Access, wait: float, progress: Progress) -> None:
    """Applies ``design`` if its nodes are still the same and still pass the checks."""
    fresh = await examine([member.address for member in design.members], access)
    if [member.id for member in fresh] != [member.id for member in design.members]:
        raise Failure("the nodes have changed their ids since the plan was made (nothing was changed)")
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
@click.option("--replicas", type=click.IntRange(min=0), default=0, show_default=True, help="Replicas of each primary.")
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
@wait_option(60.0, "Timeout for the nodes to meet, to agree, and to sync.")
@json_option
def create_cluster(
    addresses: tuple[Address, ...],
    replicas: int,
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

    Verifies the nodes, shows the planned primaries, slots and replicas (replicas away from their primary's host where
    possible), asks for confirmation, applies the plan, and waits until every node agrees and every replica has its
    data. Fewer than three primaries get voters, one on each host, so that they can fail over. A node that holds keys or
    is part of a cluster already is refused, and nothing is changed.
    """
    with errors_as_json(as_json, command="create-cluster", result="failed"):
        members = run(lambda: examine(addresses + witnesses, access))
        design = design_for(members[: len(addresses)], replicas, members[len(addresses) :])
        if replicas or single_endpoint or endpoint_port:
            run(lambda: refuse_without_login(members, access))
        # With --json stdout is reserved, but the plan must still be shown before the prompt.
        if not as_json or not (yes or dry_run):
            show(plan_table(design), *plan_warnings(design), err=as_json)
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
    report(design, "created", as_json, f"The cluster is ready: all {len(design.members)} nodes agree.")


def report(design: ClusterPlan, result: str, as_json: bool, line: str) -> None:
    """Prints the outcome, with the commands for a dry run."""
    if as_json:
        emit(document(design, result))
        return
    show(line)
    if result == "planned":
        show(*(f"  {step}" for step in design.steps))
