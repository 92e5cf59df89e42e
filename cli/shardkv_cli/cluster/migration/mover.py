"""Moves slots: atomically if both nodes support that, and otherwise key by key."""

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import partial
from math import inf

import trio

from ...access import Access
from ...client import Client, Closed, connect, is_loading
from ...exits import Failure, Resumable, Unchanged
from ...planning.slot_moves import Move
from ...render import Progress
from ...shell_commands import admin_command
from ...survey.reports import NodeReport
from ...survey.view import key_counts, parse_info, parse_nodes
from ...waiting import until
from .atomic import groups, keys_by_slot, move_atomically, supports_atomic
from .by_key import BATCH, MIGRATE_TIMEOUT_MS, announce_owner, migrate_keys, open_slot

AGREE_SECONDS = 20.0


class Unfinished(Resumable):
    """A plan has failed after ``done`` slots. ``open_slot`` was being moved key by key."""

    def __init__(self, reason: str, done: int, total: int, open_slot: int | None = None) -> None:
        repair = "" if open_slot is None else f"run fix for the open slot {open_slot}, and then "
        self.done = done
        self._beginning = f"{reason} ({done} of {total} slots were moved: {repair}"
        super().__init__(self.with_advice("run the same command again"))

    def with_advice(self, advice: str) -> str:
        """The message, with this advice on how to move the other slots."""
        return f"{self._beginning}{advice})"


def require_writable(moves: Sequence[Move]) -> None:
    """Raises Failure if slots would go to a node that refuses writes."""
    for target in {move.target.line.id: move.target for move in moves}.values():
        if target.write_refusal:
            add = admin_command("add-node", "NEW_HOST:PORT", target.address, "--replica-of", target.address)
            advice = f". Wait until its replicas have synced, or run {add}" if target.lacks_replicas else ""
            raise Unchanged(f"{target.address} would refuse writes to its new slots: {target.write_refusal}{advice}")


async def _databases_of(client: Client) -> list[int]:
    """The databases in which a node has keys."""
    return list(key_counts(parse_info(await client.text("INFO", "keyspace"))))


@asynccontextmanager
async def _selected(client: Client, database: int) -> AsyncIterator[None]:
    """Select a database, and 0 again after a success. A cluster with only database 0 gets no SELECT."""
    if database:
        await client.ask("SELECT", database)
    yield
    if database:
        await client.ask("SELECT", 0)


class Mover:
    """Connections to all nodes for the duration of a move. A context manager."""

    def __init__(self, nodes: Sequence[NodeReport], access: Access, batch: int = BATCH) -> None:
        self._nodes = [node for node in nodes if node.failure is None]
        self._access = access
        self._batch = batch
        self._stack = AsyncExitStack()
        self._clients: dict[str, Client] = {}
        self.moved = 0
        self.keys = 0

    async def __aenter__(self) -> Mover:
        for node in self._nodes:
            await self._connect(node)
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self._stack.aclose()

    async def _connect(self, node: NodeReport) -> None:
        patient = replace(self._access, timeout=self._access.timeout + MIGRATE_TIMEOUT_MS / 1000)
        self._clients[node.line.id] = await self._stack.enter_async_context(connect(node.address, patient))

    def client(self, node: NodeReport) -> Client:
        """The connection to a node. Raises Failure for one that can't be reached."""
        try:
            return self._clients[node.line.id]
        except KeyError:
            raise Failure(f"{node.address} cannot be reached: {node.failure}") from None

    async def carry_out(self, moves: Sequence[Move], progress: Progress, phase: str = "Slots moved") -> None:
        """Perform the moves in order. A Failure names what remains to be done."""
        require_writable(moves)
        await self._load(moves, progress)
        done, keys = 0, await self._keys_of(moves)
        for group in groups(moves, {}):  # one for each source and target
            await self._again_if_closed(group[0].target, partial(self._require_commands, group))
        for group in groups(moves, keys):
            if await self._again_if_closed(group[0].target, partial(self._can_be_atomic, group)):
                progress.update(phase, done, len(moves))
                try:
                    moved = await self._again_if_closed(group[0].target, partial(self._move_group, group))
                except Failure as failure:
                    raise Unfinished(failure.message, done, len(moves)) from None
                done += len(group)
                self.moved += len(group)
                self.keys += moved or sum(keys.get(move.slot, 0) for move in group)  # a second try finds them gone
                continue
            for move in group:
                progress.update(phase, done, len(moves))
                try:
                    await self.move(move)
                except Failure as failure:
                    raise Unfinished(failure.message, done, len(moves), move.slot) from None
                done += 1
        await self.await_agreement({move.slot: move.target.line.id for move in moves})
        progress.update(phase, len(moves), len(moves))

    async def _again_if_closed[T](self, node: NodeReport, step: Callable[[], Awaitable[T]]) -> T:
        """Run a step that can be repeated. With ``durability quorum``, a node that has got its first slots disconnects
        the clients that wait for it if a majority is slow to accept it. The migration goes on meanwhile."""
        try:
            return await step()
        except Closed:
            await self._connect(node)
            return await step()

    async def _require_commands(self, group: Sequence[Move]) -> None:
        source, target = self.client(group[0].source), self.client(group[0].target)
        if await self._can_be_atomic(group):
            await source.require("CLUSTER MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", "")
            return
        await source.require("MIGRATE", "", 0, "", 0, 0, "KEYS")
        await source.require("CLUSTER GETKEYSINSLOT", 0, 0)
        for client in (source, target):
            await client.require("CLUSTER SETSLOT", 0, "STABLE")

    async def _move_group(self, group: Sequence[Move]) -> int:
        return await move_atomically(group, self.client(group[0].source), self.client(group[0].target))

    async def _load(self, moves: Sequence[Move], progress: Progress) -> None:
        """Wait for nodes that are loading, since they cannot migrate or report their capabilities."""
        clients = dict.fromkeys(self.client(node) for move in moves for node in (move.source, move.target))
        loading = [client for client in clients if not await self._has_loaded(client)]
        for done, client in enumerate(loading):
            progress.update("Nodes loaded", done, len(loading))
            await until(f"{client.address} has loaded its data", partial(self._has_loaded, client), inf)
        if loading:
            progress.update("Nodes loaded", len(loading), len(loading))

    @staticmethod
    async def _has_loaded(client: Client) -> bool:
        return not is_loading(await client.call("CLUSTER", "COUNTKEYSINSLOT", 0))

    async def _keys_of(self, moves: Sequence[Move]) -> dict[int, int]:
        """How many keys each of the slots holds."""
        by_source: dict[str, list[Move]] = {}
        for move in moves:
            by_source.setdefault(move.source.line.id, []).append(move)
        keys: dict[int, int] = {}
        for same in by_source.values():
            keys |= await keys_by_slot(self.client(same[0].source), [move.slot for move in same])
        return keys

    async def _can_be_atomic(self, group: Sequence[Move]) -> bool:
        """Whether both nodes support atomic migration and no slot is open. A key-by-key move must be finished that
        way."""
        source, target = group[0].source, group[0].target
        slots = {move.slot for move in group}
        for node in (source, target):
            own = node.own
            if own is not None and slots & dict((*own.migrating, *own.importing)).keys():
                return False
            if not await supports_atomic(self.client(node)):
                return False
        return True

    async def await_agreement(self, owners: dict[int, str]) -> None:
        """Wait for all primaries to see the new owners. Any that do not in time will learn it by gossip."""
        heads = [node for node in self._nodes if node.line.is_primary]
        with trio.move_on_after(AGREE_SECONDS):
            for node in heads:
                knows = partial(self._knows, node, owners)
                await self._again_if_closed(node, partial(until, f"{node.address} knows the new owners", knows, inf))

    async def _knows(self, node: NodeReport, owners: dict[int, str]) -> bool:
        # A node that lost its last slot may be loading its new primary's data.
        text = await self.client(node).call("CLUSTER", "NODES")
        if not isinstance(text, bytes):
            return True
        reported = {
            slot: line.id
            for line in parse_nodes(text.decode())
            for first, last in line.slots
            for slot in range(first, last + 1)
        }
        return all(reported.get(slot) == owner for slot, owner in owners.items())

    async def move(self, move: Move) -> None:
        """Move one slot, or finish moving it."""
        source, target = self.client(move.source), self.client(move.target)
        await open_slot(target, move.slot, "IMPORTING", move.source.line.id)
        # A slot that has keys in other databases is opened only for a client that has selected one.
        async with _selected(source, max(await _databases_of(source), default=0)):
            await open_slot(source, move.slot, "MIGRATING", move.target.line.id)
        await self.move_keys(move.slot, move.source, move.target)
        await self.settle(move.slot, move.target, first=(target, source))
        self.moved += 1

    async def move_keys(self, slot: int, source: NodeReport, target: NodeReport, *, replace: bool = True) -> None:
        """Move the keys that a slot has at ``source``, of all databases. ``replace`` is as for ``migrate_keys``."""
        client = self.client(source)
        for database in await _databases_of(client):
            async with _selected(client, database):
                self.keys += await migrate_keys(
                    client, target.address, slot, database, self._access, self._batch, replace=replace
                )

    async def settle(self, slot: int, owner: NodeReport, first: Sequence[Client] = ()) -> None:
        """Announce a slot's owner to all primaries, the new owner first."""
        others = [self._clients[node.line.id] for node in self._nodes if node.line.is_primary]
        await announce_owner(slot, owner.line.id, first, others)
