"""Moves slots: atomically if both support it (``atomic_moves``), otherwise key by key like redis-cli.

Key by key: set the slot to importing on the target and migrating on the source, MIGRATE its keys in batches, then
announce the new owner to target, source and the rest. The slot is served at every step. An interruption leaves an open
slot, which a rerun or ``fix`` resumes.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from math import inf
from typing import TypeVar

import trio

from shardkv.errors import ReplyError

from ..access import Access
from ..client import Client, Closed, connect, is_loading
from ..exits import Failure
from ..render import Progress
from ..waiting import until
from .atomic_moves import groups, keys_by_slot, move_atomically, supports_atomic
from .moves import Move
from .survey import NodeReport
from .view import parse_nodes

BATCH = 100
#: The timeout of one MIGRATE, in milliseconds.
MIGRATE_TIMEOUT_MS = 60_000
AGREE_SECONDS = 20.0

T = TypeVar("T")


class Mover:
    """Connections to all nodes for the duration of a move. A context manager."""

    def __init__(self, nodes: Sequence[NodeReport], access: Access, batch: int = BATCH) -> None:
        self._nodes = [node for node in nodes if node.failure is None]
        self._access = access
        self._batch = batch
        self._stack = AsyncExitStack()
        self._clients: dict[str, Client] = {}
        self._databases = 1
        self.moved = 0
        self.keys = 0

    async def __aenter__(self) -> Mover:
        for node in self._nodes:
            await self._connect(node)
        reply = await next(iter(self._clients.values())).ask("CONFIG", "GET", "cluster-databases")
        if isinstance(reply, list) and len(reply) == 2 and isinstance(reply[1], bytes):
            self._databases = int(reply[1])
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
        await self._load(moves, progress)
        done, keys = 0, await self._keys_of(moves)
        for group in groups(moves, keys):
            if await self._again_if_closed(group[0].target, partial(self._can_be_atomic, group)):
                progress.update(phase, done, len(moves))
                try:
                    moved = await self._again_if_closed(group[0].target, partial(self._move_group, group))
                except Failure as failure:
                    raise Failure(
                        f"{failure.message} ({done} of {len(moves)} slots were moved: run the same command again)"
                    ) from None
                done += len(group)
                self.moved += len(group)
                self.keys += moved or sum(keys.get(move.slot, 0) for move in group)  # a second try finds them gone
                continue
            for move in group:
                progress.update(phase, done, len(moves))
                try:
                    await self.move(move)
                except Failure as failure:
                    raise Failure(
                        f"{failure.message} ({done} of {len(moves)} slots were moved; slot {move.slot} is open: run "
                        "the same command again, or fix)"
                    ) from None
                done += 1
        await self._await_agreement(moves)
        progress.update(phase, len(moves), len(moves))

    async def _again_if_closed(self, node: NodeReport, step: Callable[[], Awaitable[T]]) -> T:
        """Run a step that can be repeated. With ``durability quorum``, a node that has got its first slots disconnects
        the clients that wait for it if a majority is slow to accept it. The migration goes on meanwhile."""
        try:
            return await step()
        except Closed:
            await self._connect(node)
            return await step()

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

    async def _await_agreement(self, moves: Sequence[Move]) -> None:
        """Wait for all primaries to see the new owners. Any that do not in time will learn it by gossip."""
        owners = {move.slot: move.target.line.id for move in moves}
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
        await self._open(target, move.slot, "IMPORTING", move.source.line.id)
        await self._open(source, move.slot, "MIGRATING", move.target.line.id)
        await self.move_keys(move.slot, move.source, move.target)
        await self.settle(move.slot, move.target, first=(target, source))
        self.moved += 1

    @staticmethod
    async def _open(client: Client, slot: int, way: str, other: str) -> None:
        reply = await client.call("CLUSTER", "SETSLOT", slot, way, other)
        if isinstance(reply, ReplyError) and "already the owner" not in reply.text:
            raise Failure(f"{client.address} answered CLUSTER SETSLOT with: {reply.text}")

    async def move_keys(self, slot: int, source: NodeReport, target: NodeReport, *, replace: bool = True) -> None:
        """Move the keys that a slot has at ``source``, of all databases.

        ``replace``: a key that exists on ``target`` is an old copy from an interrupted run. Otherwise it is the newer
        one, and the copy on ``source`` is deleted.
        """
        client = self.client(source)
        for database in range(self._databases):
            if self._databases > 1:
                await client.ask("SELECT", database)
            while True:
                keys = await client.ask("CLUSTER", "GETKEYSINSLOT", slot, self._batch if replace else 1)
                if not isinstance(keys, list) or not keys:
                    break
                names = [key for key in keys if isinstance(key, bytes)]
                refusal = await self._migrate(client, target, database, names, replace=replace)
                if refusal is not None and "BUSYKEY" in refusal and not replace:
                    await client.ask("ASKING")
                    await client.ask("DEL", *names)
                elif refusal is not None:
                    raise Failure(f"{client.address} answered MIGRATE with: {refusal}")
                self.keys += len(names)

    async def _migrate(
        self, client: Client, target: NodeReport, database: int, keys: list[bytes], *, replace: bool
    ) -> str | None:
        """Run one MIGRATE and return its error, if any."""
        login: tuple[str, ...] = ()
        if self._access.password is not None:
            user = self._access.user
            login = ("AUTH2", user, self._access.password) if user else ("AUTH", self._access.password)
        place = (target.address.host, target.address.port)
        options = (*(["REPLACE"] if replace else []), *login)
        reply = await client.call("MIGRATE", *place, "", database, MIGRATE_TIMEOUT_MS, *options, "KEYS", *keys)
        return reply.text if isinstance(reply, ReplyError) else None

    async def settle(self, slot: int, owner: NodeReport, first: Sequence[Client] = ()) -> None:
        """Announce a slot's owner to all primaries, the new owner first."""
        others = [self._clients[node.line.id] for node in self._nodes if node.line.is_primary]
        for client in [*first, *(client for client in others if client not in first)]:
            reply = await client.call("CLUSTER", "SETSLOT", slot, "NODE", owner.line.id)
            if isinstance(reply, ReplyError) and client in first and "only with masters" not in reply.text:
                raise Failure(f"{client.address} answered CLUSTER SETSLOT with: {reply.text}")
