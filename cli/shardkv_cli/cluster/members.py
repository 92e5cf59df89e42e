"""``shardkv-admin add-node``, ``remove-node``, ``failover``, ``replicate``: membership and roles."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Literal

import click
import trio

from shardkv.errors import ReplyError

from ..access import Access
from ..address import Address, address_word
from ..client import Client, all_or_first_failure, connect, each, is_loading
from ..exits import Failure, run
from ..render import Progress, emit, errors_as_json, show
from .change_options import (
    changing_options,
    confirmed,
    find,
    if_unfinished,
    look,
    not_a_primary,
    primaries_of,
    print_lines,
)
from .configuration import configurations
from .forming import POLL_SECONDS, examine_one, invite
from .moves import MoveError, drain
from .moving import Mover
from .plan import FEWEST_VOTERS, Member
from .reshard import lines_of
from .risks import failover_obstacle
from .single_endpoint import match_options
from .survey import NodeReport, Survey, read_view, survey
from .view import parse_info
from .voters import best_voters, change_voters, voters_without

PATIENCE = 60.0
#: Seconds that ``failover`` waits for a replica to get its link, or to join the in-sync set.
CATCH_UP_SECONDS = 10.0


def finish(verb: str, result: str, as_json: bool, line: str, **more: Any) -> None:
    """Print the outcome."""
    if as_json:
        emit({"command": verb, "result": result, **more})
    else:
        print_lines(as_json, line)


async def until(what: str, condition: Callable[[], Awaitable[bool]], seconds: float = PATIENCE) -> None:
    """Waits until ``condition`` holds; raises Failure after ``seconds``."""
    deadline = trio.current_time() + seconds
    while not await condition():
        if trio.current_time() > deadline:
            raise Failure(f"timed out after {seconds:g} s waiting until {what}")
        await trio.sleep(POLL_SECONDS)


async def all_nodes_see(seen: Survey, access: Access, node: str, primary: str | None = None) -> bool:
    """Whether all nodes know a node, and, if asked for, that it follows ``primary``."""

    async def ask(report: NodeReport) -> bool:
        async with connect(report.address, access) as client:
            line = next((line for line in await read_view(client) if line.id == node), None)
        # The role is not checked: a keeper may already have assigned one.
        return line is not None and line.joined and primary in (None, line.primary)

    return all(all_or_first_failure(await each([r for r in seen.nodes if r.failure is None], ask)))


# add-node -----------------------------------------------------------------------------------------------------------


async def join(seen: Survey, member: Member, primary: NodeReport | None, access: Access) -> None:
    """Give a node the cluster's functions and options, introduce it, wait until all know it,
    and set its role."""
    first = next(node for node in seen.nodes if node.failure is None)
    async with connect(member.address, access) as client, connect(first.address, access) as friend:
        for warning in await match_options(client, friend, await configurations(seen, access)):
            show(warning, err=True)
        if primary is None:  # a replica gets the functions with its primary's data
            await _copy_functions(friend, client, member.address)
        # This tool may have reached the cluster at a loopback address, which means nothing on another host.
        host = first.address.host if first.address.host == member.host else first.host
        words = Member(first.line.id, Address(host, first.address.port), first.line.bus_port).meeting
        await client.ask(*words)
        if access.password:
            await invite(first.address, [member], access)

        async def is_known() -> bool:
            if len(await read_view(client)) == 1:  # its handshake has timed out
                await client.ask(*words)
            return await all_nodes_see(seen, access, member.id)

        await until(f"all nodes know {member.address}", is_known)
        if primary is not None:

            async def knows() -> bool:
                return any(line.id == primary.line.id for line in await read_view(client))

            await until(f"{member.address} knows its primary", knows)
            await client.ask("CLUSTER", "REPLICATE", primary.line.id)
            await until(
                "all nodes see the new replica", lambda: all_nodes_see(seen, access, member.id, primary.line.id)
            )
    if 0 < sum(node.votes for node in seen.nodes) < FEWEST_VOTERS:  # it had shrunk below three nodes
        grown = await survey(first.address, access)
        await change_voters(grown, best_voters(grown), access)


async def _copy_functions(source: Client, target: Client, address: Address) -> None:
    functions = await source.call("FUNCTION", "DUMP")
    if not isinstance(functions, bytes) or functions == await target.call("FUNCTION", "DUMP"):
        return
    restore = partial(target.call, "FUNCTION", "RESTORE", functions, "FLUSH")
    restored = await restore()
    if isinstance(restored, ReplyError) and restored.code == "NOREPLICAS":  # a new node cannot have replicas yet
        option = "min-replicas-to-write"
        wanted = await target.ask("CONFIG", "GET", option)
        assert isinstance(wanted, list)
        assert isinstance(wanted[1], bytes)
        await target.ask("CONFIG", "SET", option, "0")
        try:
            restored = await restore()
        finally:
            await target.ask("CONFIG", "SET", option, wanted[1])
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


def fewest_replicas(seen: Survey) -> NodeReport:
    """The primary with slots that has the fewest replicas."""
    copies = {node.line.id: 0 for node in primaries_of(seen) if node.line.slots}
    for node in seen.nodes:
        if node.line.primary in copies:
            copies[node.line.primary] += 1
    if not copies:
        raise Failure("no primary with slots answers; if one has failed, wait for its failover (nothing was changed)")
    return min((node for node in primaries_of(seen) if node.line.id in copies), key=lambda n: copies[n.line.id])


@click.command("add-node")
@click.argument("new", type=address_word, metavar="NEW_HOST:PORT")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.option("--replica", is_flag=True, help="As a replica of the primary with the fewest replicas.")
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
        head = find(seen, primary) if primary else fewest_replicas(seen) if replica else None
        if head is not None and not head.line.is_primary:
            raise not_a_primary(seen, head)
        member = run(lambda: examine_one(new, access))
        role = f"replica of {head.address}" if head is not None else "primary without slots"
        line = f"{new} as {role}"
        if dry_run:
            finish("add-node", "planned", as_json, f"Would add {line}.", id=member.id, role=role)
            return
        confirmed(f"Add {line}?", yes=yes)
        undo = f"shardkv-admin remove-node {address} {new} if status lists it, or else CLUSTER RESET on {new}"
        with if_unfinished(f"it may have joined in part: run {undo}, and then add it again"):
            run(lambda: join(seen, member, head, access))
        if all(node.cluster_state == "ok" for node in seen.nodes):
            run(lambda: wait_until_serving(new, access))
    advice = "" if head is not None else f" To give it slots, run: shardkv-admin rebalance {address} --use-empty"
    finish("add-node", "done", as_json, f"Added {line}; all nodes know it.{advice}", id=member.id, role=role)


# remove-node --------------------------------------------------------------------------------------------------------


async def remove_from_cluster(seen: Survey, leaving: NodeReport, access: Access) -> None:
    """Make all nodes forget a node that has no slots, pass on its vote and its replicas, and reset it."""
    if leaving.votes:
        await change_voters(seen, voters_without(seen, leaving), access)
    others = [node for node in seen.nodes if node.line.id != leaving.line.id and node.failure is None]
    heads = [node for node in others if node.line.is_primary and node.line.slots]
    for replica in (node for node in others if node.line.primary == leaving.line.id):
        if heads:
            async with connect(replica.address, access) as client:
                await client.ask("CLUSTER", "REPLICATE", heads[0].line.id)

    async def forget(node: NodeReport) -> None:
        async with connect(node.address, access) as client:
            reply = await client.call("CLUSTER", "FORGET", leaving.line.id)
        if isinstance(reply, ReplyError) and "Unknown node" not in reply.text:
            raise Failure(f"{node.address} answered CLUSTER FORGET with: {reply.text}")

    all_or_first_failure(await each(others, forget))
    if leaving.failure is None:
        async with connect(leaving.address, access) as client:
            # A node that lost its last slot replicates the new owner, and may be loading its data now.
            await until(f"{leaving.address} is no longer loading", lambda: _is_loaded(client))
            alone = any(line.myself and line.is_primary for line in await read_view(client))
            if alone and await client.number("DBSIZE"):
                raise Failure(f"{leaving.address} still holds keys of slots that are no longer its own; not reset")
            await reset(client, "SOFT")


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
@changing_options
def remove_node(address: Address, node: str, yes: bool, dry_run: bool, access: Access, as_json: bool) -> None:
    """Take NODE (HOST:PORT or an id) out of the cluster of HOST:PORT. A primary's slots move to the others first."""
    with errors_as_json(as_json, command="remove-node", result="failed"):
        seen = run(lambda: look(address, access, sound=False))
        leaving = find(seen, node)
        others = [head for head in primaries_of(seen) if head is not leaving and head.line.slots]
        try:
            moves = drain(leaving, others)
        except MoveError as error:
            raise Failure(f"{error} (nothing was changed)") from None
        if moves and leaving.failure is not None:
            raise Failure(f"{leaving.address} has slots and cannot be reached: {leaving.failure} (nothing was changed)")
        if not as_json or not (yes or dry_run):
            print_lines(as_json, f"{leaving.address} leaves the cluster.", *lines_of(moves))
        if dry_run:
            finish("remove-node", "planned", as_json, "Nothing was changed (--dry-run).", slots=len(moves))
            return
        confirmed(f"Remove {leaving.address}?", yes=yes)

        async def go() -> None:
            if moves:
                with Progress(quiet=as_json) as progress:
                    async with Mover(seen.nodes, access) as mover:
                        await mover.carry_out(moves, progress)
            await remove_from_cluster(await survey(address, access), leaving, access)

        with if_unfinished(
            f"it is removed in part: run the same command again at a node that still lists it, or if none does, "
            f"stop {leaving.address} and empty its directory"
        ):
            run(go)
    finish("remove-node", "done", as_json, f"{leaving.address} has left; {len(moves)} slot(s) moved.", slots=len(moves))


# failover and replicate ---------------------------------------------------------------------------------------------


async def best_replica(seen: Survey, primary: NodeReport, access: Access) -> NodeReport:
    """The reachable replica of a primary that can take over, with the highest offset. Raises Failure if there is
    none."""
    found: list[tuple[bool, int, NodeReport]] = []
    for node in seen.nodes:
        if node.line.primary == primary.line.id and node.failure is None:
            async with connect(node.address, access) as client:
                info = parse_info(await client.text("INFO", "replication"))
            able = failover_obstacle(seen, node, force=True) is None
            found.append((able, int(info.get("slave_repl_offset", "0")), node))
    if not found:
        raise Failure(f"{primary.address} has no replica that can be reached (nothing was changed)")
    return max(found, key=lambda entry: (*entry[:2], entry[2].line.id))[2]


async def require_electable(seen: Survey, replica: NodeReport, access: Access, *, force: bool) -> None:
    """Raises Failure if a failover to this replica would only pause the writes and time out."""
    deadline = trio.current_time() + CATCH_UP_SECONDS
    while (obstacle := failover_obstacle(seen, replica, force=force)) is not None:
        if not obstacle.passing or trio.current_time() > deadline:
            raise Failure(f"{replica.address} cannot take over: {obstacle.text} (nothing was changed)")
        await trio.sleep(POLL_SECONDS)
        seen = await survey(seen.asked, access)
        replica = find(seen, replica.line.id)


async def promote_replica(successor: NodeReport, access: Access, *words: str) -> None:
    """Have a replica take its primary's place; ``words`` as for CLUSTER FAILOVER. Raises Failure."""
    async with connect(successor.address, access) as client:
        await client.ask("CLUSTER", "FAILOVER", *words)

        async def is_primary() -> bool:
            return any(line.myself and line.is_primary for line in await read_view(client))

        await until(f"{successor.address} is a primary (its log says why it is not)", is_primary)


async def attach(seen: Survey, replica: NodeReport, primary: NodeReport, access: Access) -> None:
    """Make a node a replica, and wait until all see it. Raises Failure."""
    async with connect(replica.address, access) as client:
        await client.ask("CLUSTER", "REPLICATE", primary.line.id)
    await until("all nodes see the change", lambda: all_nodes_see(seen, access, replica.line.id, primary.line.id))


@click.command("failover")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("node", metavar="NODE", required=False)
@click.option("--force", is_flag=True, help="Do not coordinate with the primary, which may be down.")
@click.option("--takeover", is_flag=True, help="Also skip the election.")
@changing_options
def failover(
    address: Address,
    node: str | None,
    force: bool,
    takeover: bool,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
) -> None:
    """Promote a replica in place of its primary, without losing a write.

    NODE is the replica, or the primary whose best replica is to take over; the node at HOST:PORT if left out. A
    replica that could not be elected is refused with the reason, before any write is paused.
    """
    with errors_as_json(as_json, command="failover", result="failed"):
        seen = run(lambda: look(address, access, sound=False))
        named = find(seen, node or str(address))
        successor = run(lambda: best_replica(seen, named, access)) if named.line.is_primary else named
        old = next((head for head in seen.nodes if head.line.id == successor.line.primary), None)
        line = f"{successor.address} takes the place of {old.address if old is not None else 'its primary'}"
        if not takeover:
            run(lambda: require_electable(seen, successor, access, force=force))
        if dry_run:
            finish("failover", "planned", as_json, f"Planned: {line}.", node=successor.line.id)
            return
        confirmed(f"{line}: continue?", yes=yes)

        words = ["TAKEOVER"] if takeover else ["FORCE"] if force else []
        with if_unfinished("a failover happens whole or not at all: status shows which node is the primary"):
            run(lambda: promote_replica(successor, access, *words))
    finish("failover", "done", as_json, f"Done: {line}.", node=successor.line.id)


@click.command("replicate")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("node", metavar="NODE")
@click.argument("primary", metavar="PRIMARY")
@changing_options
def replicate(
    address: Address, node: str, primary: str, yes: bool, dry_run: bool, access: Access, as_json: bool
) -> None:
    """Make NODE of the cluster of HOST:PORT a replica of PRIMARY."""
    with errors_as_json(as_json, command="replicate", result="failed"):
        seen = run(lambda: look(address, access, sound=False))
        replica, head = find(seen, node), find(seen, primary)
        line = f"{replica.address} as replica of {head.address}"
        if not head.line.is_primary:
            raise not_a_primary(seen, head)
        if head is replica:
            raise Failure(f"{head.address} is not another primary (nothing was changed)")
        if replica.line.slots:
            raise Failure(f"{replica.address} serves slots: move them away first (nothing was changed)")
        if dry_run:
            finish("replicate", "planned", as_json, f"Planned: {line}.")
            return
        confirmed(f"{line}: continue?", yes=yes)

        with if_unfinished("unless status shows the new role, run the same command again"):
            run(lambda: attach(seen, replica, head, access))
    finish("replicate", "done", as_json, f"Done: {line}.")
