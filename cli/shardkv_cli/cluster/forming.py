"""Turns running, empty nodes into the cluster of a plan, for ``create-cluster``, ``up --hosts`` and ``join``.

Nodes that come later are added one at a time, by ``members.join``.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

import trio

from ..access import Access
from ..address import Address
from ..client import Client, Closed, NoAnswer, Refused, all_or_first_failure, connect, each, is_loading
from ..exits import Failure
from ..planning.plan import FEW_NODES, ClusterPlan, Member, Step
from ..render import Progress
from ..server_texts import Error, says
from ..survey.asking import read_linked, read_view
from ..survey.view import BUS_OFFSET, Signature, keys_in, parse_info, signature
from ..waiting import POLL_SECONDS, TimedOut, remaining, until
from .preflight import NETWORK_ADVICE, refuse_outdated
from .voters import knows_voters, set_voters


class NotMet(Failure):
    """Nodes that have been introduced cannot all connect to each other."""


async def form(design: ClusterPlan, access: Access, wait: float, progress: Progress) -> None:
    """Returns once every node agrees and serves; replicas may still be syncing.

    ``wait`` bounds, in seconds, how long the nodes may take to meet, and to agree. Raises Failure.
    """
    members = design.members
    if design.begins_with_voters:
        voters = design.voters
        await send("Epochs", design.epochs(), access, progress)
        await _meet(voters, design.meetings(voters), access, wait, progress)
        await set_voters([voter.address for voter in voters], [voter.id for voter in voters], access, force=True)
        await _meet(members, design.meetings_with_voters(), access, wait, progress)
        await send_in_turn("Replicas attached", design.attachments(), access, progress)
        # A primary is busier until all slots are served, and the voters have the least time to spare.
        await send_in_turn("Slots", sorted(design.slots(), key=lambda step: step.member in voters), access, progress)
    else:
        await send("Slots and epochs", design.claims(), access, progress)
        await _meet(members, design.meetings(), access, wait, progress)
        await send("Replicas attached", design.attachments(), access, progress)
    await poll_members("Nodes that agree", members, access, wait, progress, sees_plan(design))
    if design.voters and not design.begins_with_voters:
        await _give_voters(design, access, wait)


async def _meet(
    members: Sequence[Member], steps: Sequence[Step], access: Access, wait: float, progress: Progress
) -> None:
    await (send if len(members) <= FEW_NODES else send_in_turn)("Introductions", steps, access, progress)
    try:
        await poll_members("Nodes that have joined", members, access, wait, progress, knows_all(members))
    except Failure as failure:
        raise NotMet(failure.message) from None


async def _give_voters(design: ClusterPlan, access: Access, wait: float) -> None:
    """A node of ``releases.OLDEST_PEER`` refuses the first voters until it has heard from every peer."""
    places, ids = [member.address for member in design.members], [voter.id for voter in design.voters]

    async def passing_refusal() -> Refused | None:
        try:
            await set_voters(places, ids, access, force=design.forces_voters)
        except Refused as refused:
            if not says(refused.reply, Error.PEER_NOT_HEARD):
                raise
            return refused
        return None

    if refusal := await remaining(passing_refusal, wait):
        raise refusal


async def examine_one(address: Address, access: Access) -> Member:
    """One node as a member; raises Failure when it is not a clean, empty node in cluster mode."""
    async with connect(address, access) as client:
        info = parse_info(await client.text("INFO"))
        refuse_outdated(address, info.get("shardkv_version"))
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
        bus_port, zone = own.bus_port or address.port + BUS_OFFSET, info.get("availability_zone", "")
        place = Address(client.ip, address.port)
        kept = {"has_epoch": bool(own.epoch), "has_records": "cluster_records_kept" in cluster}
        kept["was_member"] = kept["has_records"] or cluster.get("cluster_current_epoch", "0") != "0"
        return Member(own.id, place, bus_port, zone, await knows_voters(client), **kept)


async def send(phase: str, steps: Sequence[Step], access: Access, progress: Progress) -> None:
    """Sends the steps, each node's own ones in their order, all nodes at the same time."""
    by_member: dict[Member, list[Step]] = {}
    for step in steps:
        by_member.setdefault(step.member, []).append(step)
    done = 0

    async def send_to(member: Member) -> None:
        nonlocal done
        async with connect(member.address, access) as client:
            for step in by_member[member]:
                await client.ask(*step.words)
                done += 1
                progress.update(phase, done, len(steps))

    all_or_first_failure(await each(list(by_member), send_to))


async def send_in_turn(phase: str, steps: Sequence[Step], access: Access, progress: Progress) -> None:
    """Sends one step after the other, because each gives all nodes work. A pause as long as the step has taken
    lets busy hosts catch up."""
    for done, step in enumerate(steps, 1):
        began = trio.current_time()
        async with connect(step.member.address, access) as client:
            # A new primary gives up its reply if the others are slow. The result is checked later.
            with suppress(Closed, NoAnswer):
                await client.ask(*step.words)
        progress.update(phase, done, len(steps))
        await trio.sleep(trio.current_time() - began)


# Returns what a node still lacks, as text; None once it is ready.
Judge = Callable[[Client], Awaitable[str | None]]


def knows_all(members: Sequence[Member]) -> Judge:
    """A node knows every member, and has a link to it."""

    async def judge(client: Client) -> str | None:
        linked = await read_linked(client)
        missing = [f"{each.address} (bus port {each.bus_port})" for each in members if each.id not in linked]
        return f"has no link to {', '.join(missing)}: {NETWORK_ADVICE}" if missing else None

    return judge


def sees_plan(design: ClusterPlan) -> Judge:
    """A node sees roles and slots as planned, and serves. Nodes that had met before need only serve: others can find
    them, so more nodes may be joining, and a keeper may already be changing roles."""
    idle = design.witnesses + design.spares
    rows: list[tuple[str, str, tuple[tuple[int, int], ...]]] = [(member.id, "", ()) for member in idle]
    for primary in design.primaries:
        rows.append((primary.member.id, "", ((primary.first, primary.last),)))
        rows += [(replica.id, primary.member.id, ()) for replica in primary.replicas]
    expected = tuple(sorted(rows))

    def missing(seen: Signature, state: str) -> str | None:
        if seen != expected and not design.met:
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


async def poll_members(
    phase: str, members: Sequence[Member], access: Access, wait: float, progress: Progress, judge: Judge
) -> None:
    """Asks the nodes until ``judge`` finds nothing missing at any of them; raises Failure after ``wait`` seconds.
    A large cluster gets that time again for as long as less is missing."""
    missing: dict[Member, str] = dict.fromkeys(members, "has not been checked")

    async def look(member: Member) -> None:
        try:
            async with connect(member.address, access) as client:
                verdict = await judge(client)
        except Closed:  # asking changes nothing, so one lost connection is no reason to give up
            verdict = "closes the connection (see its log)"
        except NoAnswer:  # With quorum durability, a primary holds its replies until most nodes know it.
            verdict = f"does not answer within {access.timeout:g} s"
        if verdict is None:
            missing.pop(member, None)
        else:
            missing[member] = verdict
        progress.update(phase, len(members) - len(missing), len(members))

    async def are_ready() -> bool:
        # Ready nodes are not rechecked: nothing else changes a cluster during its creation.
        # In a large cluster, asking all the others again and again would take the CPU time that they need.
        count = 1 if len(members) > FEW_NODES else FEW_NODES
        while asked := list(missing)[:count]:
            all_or_first_failure(await each(asked, look))
            if any(member in missing for member in asked):
                await trio.sleep(POLL_SECONDS * (len(members) // FEW_NODES))
                return False
            count = min(2 * count, FEW_NODES)
        return True

    before = None
    while True:
        with suppress(TimedOut):
            await until("all nodes are ready", are_ready, wait)
            return
        lack = len(missing), sum(map(len, missing.values()))
        if len(members) <= FEW_NODES or (before is not None and lack >= before):
            member, verdict = next(iter(missing.items()))
            raise Failure(f"after {wait:g} s {member.address} still {verdict}")
        before = lack
