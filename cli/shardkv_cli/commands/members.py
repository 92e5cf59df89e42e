"""``shardkv-admin add-node``, ``remove-node``, ``replicate``: membership and roles."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from ipaddress import ip_address
from typing import Literal

import click

from shardkv.errors import ReplyError

from ..access import Access
from ..address import Address, address_word
from ..advice.remedies import for_lost_node
from ..client import Client, Refused, all_or_first_failure, connect, each, is_loading
from ..cluster.bus_secret import give_secret
from ..cluster.change_options import (
    changing_options,
    data_loss_option,
    find,
    if_unfinished,
    look,
    not_a_primary,
    primaries_of,
    protect_copy,
    protect_copy_now,
)
from ..cluster.forecast import forecast_memory, require_room
from ..cluster.forming import NotMet, examine_one
from ..cluster.migration.mover import Mover, require_writable
from ..cluster.preflight import NETWORK_ADVICE, require_compatible
from ..cluster.voters import change_voters, voters_without
from ..confirmation import confirmed
from ..exits import Failure, Resumable, Unchanged, run
from ..planning.placement import choose_shard
from ..planning.plan import FEWEST_VOTERS, Member
from ..planning.single_endpoint import match_options
from ..planning.slot_moves import MoveError, drain
from ..planning.voters import best_voters
from ..render import Progress, errors_as_json, finish, print_lines, show
from ..server_texts import Error, says
from ..shell_commands import admin_command
from ..survey.asking import read_linked, read_options, read_view, survey
from ..survey.configuration import configurations
from ..survey.copies import running_replicas
from ..survey.intentions import WANTED_REPLICAS
from ..survey.reports import AnsweringNode, NodeReport, Survey
from ..survey.verdicts import require_lost, without_reset_nodes
from ..waiting import remaining, until
from .own_libraries import save_own_libraries
from .reshard import lines_of

#: How long it may take until all nodes have connected to a new one.
MEET_SECONDS = 60.0


async def all_nodes_see(seen: Survey, access: Access, node: str, primary: str | None = None) -> bool:
    """Whether all nodes know a node, and, if asked for, that it follows ``primary``."""

    async def ask(report: NodeReport) -> bool:
        async with connect(report.address, access) as client:
            line = next((line for line in await read_view(client) if line.id == node), None)
        # The role is not checked: a keeper may already have assigned one.
        return line is not None and line.joined and primary in (None, line.primary)

    members = without_reset_nodes(seen).nodes
    return all(all_or_first_failure(await each([r for r in members if r.failure is None], ask)))


# add-node -----------------------------------------------------------------------------------------------------------


async def join(seen: Survey, member: Member, primary: NodeReport | None, access: Access) -> None:
    """Give a node the cluster's functions and options, introduce it, wait until all know it,
    and set its role."""
    await _introduce(seen, member, primary, access)
    await _restore_voters(seen, access)


async def _introduce(seen: Survey, member: Member, primary: NodeReport | None, access: Access) -> None:
    seen = without_reset_nodes(seen)
    first = next(node for node in seen.nodes if node.failure is None)
    await give_secret([first.address, member.address], access)
    async with connect(member.address, access) as client, connect(first.address, access) as friend:
        for warning in await match_options(client, friend, await configurations(seen, access)):
            show(warning, err=True)
        await save_own_libraries(client, friend)
        if primary is None:  # a replica gets the functions with its primary's data
            await _copy_functions(friend, client, member.address)
        # This tool may have reached the cluster at a loopback address, which means nothing on another host.
        host = first.address.host if first.address.host == member.host else first.host
        ip = await _ip_of(Address(host, first.address.port), access)
        contact = Member(first.line.id, Address(ip, first.address.port), first.line.bus_port)
        meet = partial(client.ask, *contact.meeting)
        if contact.is_loopback and not member.is_loopback:  # A host often knows its own name as 127.0.1.1.
            meet = partial(friend.ask, *member.meeting)
        await meet()

        async def without_link() -> list[Address]:
            unlinked = await _nodes_without_link(seen, member, access)
            if unlinked and len(await read_view(client)) == 1:  # its handshake has timed out
                await meet()
            return unlinked

        if unlinked := await remaining(without_link, MEET_SECONDS):
            raise NotMet(
                f"after {MEET_SECONDS:g} s there is still no link from {', '.join(map(str, unlinked))} "
                f"to {member.address} (bus port {member.bus_port}): {NETWORK_ADVICE}"
            )
        if primary is not None:

            async def knows() -> bool:
                return any(line.id == primary.line.id for line in await read_view(client))

            await until(f"{member.address} knows its primary", knows)
            await client.ask("CLUSTER", "REPLICATE", primary.line.id)
            await until(
                "all nodes see the new replica", lambda: all_nodes_see(seen, access, member.id, primary.line.id)
            )


async def _ip_of(place: Address, access: Access) -> str:
    """Return the IP address of a node, because CLUSTER MEET takes no host name."""
    with suppress(ValueError):
        return str(ip_address(place.host))
    async with connect(place, access) as client:
        return client.ip


async def _restore_voters(seen: Survey, access: Access) -> None:
    if 0 < sum(node.votes for node in seen.nodes) < FEWEST_VOTERS:  # it had shrunk below three nodes
        contact = next(node.address for node in without_reset_nodes(seen).nodes if node.failure is None)
        grown = await survey(contact, access)
        await change_voters(grown, best_voters(grown), access)


async def _nodes_without_link(seen: Survey, member: Member, access: Access) -> list[Address]:
    """The running nodes that have not connected to a new node."""

    async def has_link(place: Address) -> bool:
        async with connect(place, access) as client:
            return member.id in await read_linked(client)

    places = [node.address for node in seen.nodes if node.failure is None]
    linked = all_or_first_failure(await each(places, has_link))
    return [place for place, is_linked in zip(places, linked, strict=True) if not is_linked]


async def join_or_reset(
    seen: Survey, member: Member, primary: NodeReport | None, access: Access, *, may_vote: bool = True
) -> None:
    """Like ``join``, but reset a node that the cluster cannot reach. It would otherwise join by itself once it can be
    reached, and without its role. Unless it ``may_vote``, the voters stay as they are even if they are too few."""
    try:
        await (join if may_vote else _introduce)(seen, member, primary, access)
    except NotMet as failure:
        try:
            await _withdraw(seen, member, access)
        except Failure:
            raise failure from None
        raise Resumable(f"{failure.message} (the node was reset, so you can run the same command again)") from None


async def with_new_id(place: Address, access: Access) -> Member:
    """Renew an empty node that this cluster does not list. Any records are of no use, and its ID may be banned."""
    async with connect(place, access) as client:
        await reset(client, "HARD")
    return await examine_one(place, access)


async def without_ban(seen: Survey, place: Address, member: Member, access: Access) -> Member:
    """Give an empty node a new ID if the cluster may have forgotten its present one, so that it waits for no ban. One
    that the cluster still lists keeps its ID, and with it its vote."""
    if not member.was_member or any(node.line.id == member.id for node in seen.nodes):
        return member
    if member.has_records:
        return await with_new_id(place, access)
    async with connect(place, access) as client:
        await client.call("CLUSTER", "RESET", "HARD")  # If this user may not do that, the node joins after any ban.
    return await examine_one(place, access)


async def _withdraw(seen: Survey, member: Member, access: Access) -> None:
    """Reset a node, and wait until the other nodes have given up connecting to it, which takes one node timeout."""

    async def is_connecting(node: NodeReport) -> bool:
        async with connect(node.address, access) as client:
            pending = (line for line in await read_view(client) if not line.joined)
        return any((line.host, line.bus_port) == (member.host, member.bus_port) for line in pending)

    async def is_left_alone() -> bool:
        running = [node for node in seen.nodes if node.failure is None]
        return not any(all_or_first_failure(await each(running, is_connecting)))

    async with connect(member.address, access) as client:
        if any(line.myself and line.slots for line in await read_view(client)):
            raise Failure(f"{member.address} has been given slots meanwhile")
        await reset(client, "HARD")  # It needs a new ID, because the nodes ban an ID that they forget.
    await forget_everywhere(seen, member.id, access)
    await until(f"no node has a handshake with {member.address}", is_left_alone)


async def _copy_functions(source: Client, target: Client, address: Address) -> None:
    functions = await source.call("FUNCTION", "DUMP")
    if not isinstance(functions, bytes) or functions == await target.call("FUNCTION", "DUMP"):
        return
    restore = ("FUNCTION", "RESTORE", functions, "FLUSH")
    restored = await target.call(*restore)
    if isinstance(restored, ReplyError) and restored.code == "NOREPLICAS":  # a new node cannot have replicas yet
        option = "min-replicas-to-write"
        lower = ("CONFIG", "SET", option, "0")
        if (wanted := await read_options(target, option)) and not await target.refusal(*lower):
            # One pipeline, so that the option is put back even if this tool is killed.
            _, restored, _ = await target.many([lower, restore, ("CONFIG", "SET", option, wanted[option])])
        elif isinstance(await target.call("_DEFINITIONS"), bytes):
            return  # it fetches them itself when it has joined
        else:
            raise Failure(f"{address} must allow CONFIG, or it cannot get the cluster's functions despite its {option}")
    if isinstance(restored, ReplyError):
        raise Failure(f"{address} rejected the cluster's functions: {restored.text}")


async def wait_until_serving(address: Address, access: Access) -> None:
    """A node that has just started or joined reports the cluster as failed for a moment, which would stop the next
    command. It is a member either way, so a failure is only a warning."""

    async def is_serving() -> bool:
        async with connect(address, access) as client:
            return "cluster_state:ok" in await client.text("CLUSTER", "INFO")

    try:
        await until(f"{address} reports the cluster's state as ok", is_serving)
    except Failure as failure:
        show(f"Warning: {failure.message}", err=True)


def primary_for(member: Member, seen: Survey) -> NodeReport:
    """The primary that needs this node as a replica most."""
    if not (shards := without_reset_nodes(seen).live_shards()):
        raise Unchanged("no primary with slots answers; if one has failed, wait for its failover")
    # The cluster may know the node's host by a name.
    hosts = {node.ip: node.host for node in seen.answering} | {node.host: node.host for node in seen.nodes}
    place = Address(hosts.get(member.host, member.host), member.address.port)
    return choose_shard(replace(member, address=place), shards)[0]


async def _how_to_give_slots(new: Address, member: Member, address: Address, access: Access) -> str:
    """The advice for a primary that has just joined."""
    node = find(await survey(address, access), member.id)
    if node.lacks_replicas:
        return (
            " It cannot take slots yet, because of its min-replicas-to-write. To give it a replica, run: "
            + admin_command("add-node", "NEW_HOST:PORT", address, "--replica-of", new)
        )
    if node.write_refusal:
        return f" It cannot take slots, because {node.write_refusal}."
    return f" To give it slots, run: {admin_command('rebalance', address, '--use-empty')}"


def _how_to_keep(seen: Survey, primary: NodeReport) -> str:
    """The advice for a new replica that its shard is not meant to have."""
    count = len(running_replicas(seen, primary)) + 1
    if not 0 < seen.wanted_replicas < count:
        return ""
    return (
        f" A keeper or a change of hosts may take replicas beyond {seen.wanted_replicas} away. To raise that number, "
        f"run: {admin_command('config', seen.asked, 'set', WANTED_REPLICAS, count)}"
    )


@click.command("add-node")
@click.argument("new", type=address_word, metavar="NEW_HOST:PORT")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.option(
    "--replica",
    is_flag=True,
    help="As a replica of the shard with the fewest live copies, if possible on other hosts and in other zones.",
)
@click.option("--replica-of", "primary", metavar="NODE", help="As a replica of this primary.")
@changing_options
def add_node(
    new: Address,
    address: Address,
    replica: bool,
    primary: str | None,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
) -> None:
    """Add a running, empty node to the cluster of HOST:PORT: as a primary without slots, or as a replica."""
    with errors_as_json(as_json, command="add-node", result="failed"):
        seen = run(lambda: look(address, access, sound=False))
        head = find(seen, primary) if primary else None
        if head is not None and not head.line.is_primary:
            raise not_a_primary(seen, head)
        member = run(lambda: examine_one(new, access))
        if head is None and replica:
            head = primary_for(member, seen)
        members = without_reset_nodes(seen).nodes
        contacts = [node for node in (head, *members) if node is not None and node.failure is None][:1]
        both = [*(Member(node.line.id, node.address, node.line.bus_port) for node in contacts), member]
        show(*run(lambda: require_compatible(both, access, replicas=head is not None)), err=True)
        role = f"replica of {head.address}" if head is not None else "primary without slots"
        line = f"{new} as {role}"
        if dry_run:
            finish("add-node", "planned", as_json, f"Would add {line}.", id=member.id, role=role)
            return
        confirmed(f"Add {line}?", yes=yes)
        undo = f"{admin_command('remove-node', address, new)} if status lists it, or else CLUSTER RESET on {new}"
        with if_unfinished(f"it may have joined in part: run {undo}, and then add it again"):
            member = run(lambda: without_ban(seen, new, member, access))
            run(lambda: join_or_reset(seen, member, head, access))
        if all(node.failure is None and node.cluster_state == "ok" for node in members):
            run(lambda: wait_until_serving(new, access))
        advice = _how_to_keep(seen, head) if head else run(lambda: _how_to_give_slots(new, member, address, access))
    finish("add-node", "done", as_json, f"Added {line}; all nodes know it.{advice}", id=member.id, role=role)


# remove-node --------------------------------------------------------------------------------------------------------


def reassign_replicas(seen: Survey, leaving: NodeReport) -> list[tuple[AnsweringNode, AnsweringNode]]:
    """Each running replica of a node that leaves, with the primary that it gets instead."""
    shards = [shard for shard in seen.live_shards() if shard[0].line.id != leaving.line.id]
    pairs = []
    for node in running_replicas(seen, leaving) if shards else ():
        shard = choose_shard(node, shards)
        shard.append(node)
        pairs.append((node, shard[0]))
    return pairs


def consequences(seen: Survey, leaving: NodeReport) -> Iterator[str]:
    """What becomes of each node that a removal affects."""
    fate = "Do not start it again with its files." if leaving.failure else "It keeps running, without any keys."
    yield f"{leaving.address} leaves the cluster. {fate}"
    for primary, *replicas in seen.live_shards():
        if primary.line.id == leaving.line.primary:
            yield f"{primary.address} is left with {sum(node is not leaving for node in replicas)} live replica(s)."
    for replica, primary in reassign_replicas(seen, leaving):
        yield f"{replica.address} becomes a replica of {primary.address} and copies its data."
    if leaving.votes:
        yield f"The voters will be {', '.join(str(node.address) for node in voters_without(seen, leaving))}."


async def move_replicas(pairs: Sequence[tuple[NodeReport, NodeReport]], access: Access) -> None:
    """Give each replica its primary. Raises Failure."""

    async def follows(replica: NodeReport, primary: NodeReport) -> bool:
        async with connect(replica.address, access) as client:
            try:
                if not any(line.myself and line.primary == primary.line.id for line in await read_view(client)):
                    await client.ask("CLUSTER", "REPLICATE", primary.line.id)
            except Refused as refused:
                if is_loading(refused.reply):
                    return False
                raise
        return True

    for replica, primary in pairs:
        await until(f"{replica.address} is no longer loading", partial(follows, replica, primary))


async def remove_from_cluster(
    seen: Survey, leaving: NodeReport, access: Access, planned_in: Survey | None = None
) -> None:
    """Make all nodes forget a node that has no slots, pass on its vote and its replicas, and reset it.

    ``planned_in`` is the cluster before the node's slots moved, after which its replicas follow the last slot's owner.
    """
    if leaving.votes:
        await change_voters(seen, voters_without(planned_in or seen, leaving), access)
    await move_replicas(reassign_replicas(planned_in or seen, leaving), access)
    await forget_everywhere(seen, leaving.line.id, access)
    if leaving.failure is None:
        async with connect(leaving.address, access) as client:
            # A node that lost its last slot replicates the new owner, and may be loading its data now.
            await until(f"{leaving.address} is no longer loading", lambda: _is_loaded(client))
            alone = any(line.myself and line.is_primary for line in await read_view(client))
            if alone and await client.number("DBSIZE"):
                raise Failure(f"{leaving.address} still holds keys of slots that are no longer its own; not reset")
            # A soft reset would keep its records of in-sync sets, which are of no use now.
            await reset(client, "HARD" if leaving.needs_most_nodes else "SOFT")


async def forget_everywhere(seen: Survey, node_id: str, access: Access) -> None:
    """Make all other running nodes forget a node. Raises Failure."""
    others = [node for node in seen.nodes if node.line.id != node_id and node.failure is None]

    async def forget(node: NodeReport) -> None:
        async with connect(node.address, access) as client:
            reply = await client.call("CLUSTER", "FORGET", node_id)
        if isinstance(reply, ReplyError) and not says(reply, Error.UNKNOWN_NODE):
            raise Failure(f"{node.address} answered CLUSTER FORGET with: {reply.text}")

    all_or_first_failure(await each(others, forget))


async def give_up_everywhere(seen: Survey, lost: Sequence[NodeReport], access: Access) -> None:
    """Make the running nodes keep lost nodes out for good. They must still be forgotten. Raises Failure."""
    require_lost(seen, lost)

    async def refuses(node: NodeReport) -> bool:
        async with connect(node.address, access) as client:
            replies = await client.many([("CLUSTER", "GIVEUP", each.line.id) for each in lost])
        return any(isinstance(reply, ReplyError) and not says(reply, Error.UNKNOWN_NODE) for reply in replies)

    if any(all_or_first_failure(await each([node for node in seen.nodes if node.failure is None], refuses))):
        show(
            "Warning: not all nodes have accepted CLUSTER GIVEUP, which needs shardkv and this user's permission. "
            "A lost node that starts again with its files may not be kept out.",
            err=True,
        )


async def _is_loaded(client: Client) -> bool:
    reply = await client.call("DBSIZE")
    return not is_loading(reply)


async def reset(client: Client, mode: Literal["SOFT", "HARD"]) -> None:
    """CLUSTER RESET, retried while the node is loading. Raises Failure for another refusal."""

    async def is_reset() -> bool:
        reply = await client.call("CLUSTER", "RESET", mode)
        if isinstance(reply, ReplyError) and not is_loading(reply):
            raise Failure(f"{client.address} answered CLUSTER RESET with: {reply.text}")
        return not isinstance(reply, ReplyError)

    await until(f"{client.address} has reset itself", is_reset)


@click.command("remove-node")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("node", metavar="NODE")
@data_loss_option
@changing_options
def remove_node(
    address: Address, node: str, yes: bool, dry_run: bool, access: Access, as_json: bool, allow_data_loss: bool = False
) -> None:
    """Take NODE (HOST:PORT or an id) out of the cluster of HOST:PORT. A primary's slots move to the others first."""
    with errors_as_json(as_json, command="remove-node", result="failed"):
        seen = run(lambda: look(address, access, sound=False))
        leaving = find(seen, node)
        others = [head for head in primaries_of(seen) if head is not leaving and head.line.slots]
        try:
            moves = drain(leaving, others)
        except MoveError as error:
            raise Unchanged(f"{error}") from None
        if moves and leaving.failure is not None:
            raise Unchanged(
                f"{leaving.address} has slots and cannot be reached: {leaving.failure}", for_lost_node(seen, leaving)
            )
        protect_copy(seen, leaving, allow_data_loss=allow_data_loss)
        forecasts = run(lambda: forecast_memory(moves, access))
        require_room(forecasts)
        require_writable(moves)
        if not as_json or not (yes or dry_run):
            print_lines(as_json, *consequences(seen, leaving), *lines_of(moves, forecasts))
        pairs = reassign_replicas(seen, leaving)
        facts = {"slots": len(moves), "replicas": {str(one.address): str(head.address) for one, head in pairs}}
        facts["memory"] = [forecast.document() for forecast in forecasts]
        if dry_run:
            finish("remove-node", "planned", as_json, "Nothing was changed (--dry-run).", **facts)
            return
        confirmed(f"Remove {leaving.address}?", yes=yes)
        run(lambda: protect_copy_now(address, leaving, access, allow_data_loss=allow_data_loss))

        async def go() -> None:
            if moves:
                with Progress(quiet=as_json) as progress:
                    async with Mover(seen.nodes, access) as mover:
                        await mover.carry_out(moves, progress)
            await remove_from_cluster(await survey(address, access), leaving, access, planned_in=seen)

        with if_unfinished(
            f"it is removed in part: run the same command again at a node that still lists it, or if none does, "
            f"stop {leaving.address} and empty its directory"
        ):
            run(go)
    finish("remove-node", "done", as_json, f"{leaving.address} has left; {len(moves)} slot(s) moved.", **facts)


# replicate ----------------------------------------------------------------------------------------------------------


async def attach(seen: Survey, replica: NodeReport, primary: NodeReport, access: Access) -> None:
    """Make a node a replica, and wait until all see it. Raises Failure."""
    async with connect(replica.address, access) as client:
        await client.ask("CLUSTER", "REPLICATE", primary.line.id)
    await until("all nodes see the change", lambda: all_nodes_see(seen, access, replica.line.id, primary.line.id))


@click.command("replicate")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("node", metavar="NODE")
@click.argument("primary", metavar="PRIMARY")
@data_loss_option
@changing_options
def replicate(
    address: Address,
    node: str,
    primary: str,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
    allow_data_loss: bool = False,
) -> None:
    """Make NODE of the cluster of HOST:PORT a replica of PRIMARY."""
    with errors_as_json(as_json, command="replicate", result="failed"):
        seen = run(lambda: look(address, access, sound=False))
        replica, head = find(seen, node), find(seen, primary)
        line = f"{replica.address} as replica of {head.address}"
        if not head.line.is_primary:
            raise not_a_primary(seen, head)
        if head is replica:
            raise Unchanged(f"{head.address} is not another primary")
        if replica.line.slots:
            raise Unchanged(f"{replica.address} serves slots: move them away first")
        protect_copy(seen, replica, allow_data_loss=allow_data_loss)
        if dry_run:
            finish("replicate", "planned", as_json, f"Planned: {line}.")
            return
        confirmed(f"{line}: continue?", yes=yes)
        run(lambda: protect_copy_now(address, replica, access, allow_data_loss=allow_data_loss))
        with if_unfinished("unless status shows the new role, run the same command again"):
            run(lambda: attach(seen, replica, head, access))
    finish("replicate", "done", as_json, f"Done: {line}.")
