"""Pauses writes on all nodes of the source for the cutover.

The primaries are paused first. The other nodes follow when the last writes have been compared, because a paused replica
applies no writes, and a primary may wait for it before it answers. Then each node must still have its role. A node that
is promoted afterwards stays paused.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from math import ceil
from typing import Final

import trio

from ..access import Access
from ..address import Address
from ..client import Client, Refused, all_or_first_failure, connect, each
from ..exits import Failure
from ..survey.asking import read_view
from ..survey.view import parse_info
from ..waiting import until
from .position import Ranges
from .reading import place_in
from .source import refuse_watched

#: The timeout for reaching a replica, and for ending a pause. Otherwise the pause ends by itself.
BRIEF_SECONDS: Final = 5.0
_REPLICA: Final = re.compile(r"^slave\d+:ip=([^,]+),port=([1-9]\d*)", re.MULTILINE)  # an import announces port 0


class Pause:
    """The connections to the source's nodes. The methods raise Failure."""

    def __init__(self, stack: AsyncExitStack, access: Access) -> None:
        self.warnings: list[str] = []
        self.ends_at = 0.0  #: on trio's clock
        self.is_complete = False
        self._stack = stack
        self._access = access
        self._primaries: dict[Client, Ranges] = {}
        self._others: dict[Client, bool] = {}  #: with whether the cutover fails unless the node is paused
        self._paused: list[Client] = []

    async def connect(self, primaries: Mapping[Address, Ranges]) -> None:
        """Connect to these primaries, each given with its slots, and to all nodes that could replace them."""
        for address, slots in primaries.items():
            client = await self._stack.enter_async_context(connect(address, self._access))
            self._primaries[client] = slots
            await self._confirm_role(client)
            await refuse_watched(client)
        first, slots = next(iter(self._primaries.items()))
        await (self._connect_members(first) if slots else self._connect_replicas(first))

    async def _connect_members(self, primary: Client) -> None:
        for line in await read_view(primary):
            if line.joined and not line.slots:
                is_up = line.connected and {"fail", "fail?"}.isdisjoint(line.flags)
                try:
                    self._others[await self._connect_briefly(line.address)] = is_up
                except Failure as failure:
                    self._not_paused(failure, is_needed=is_up)

    async def _connect_replicas(self, primary: Client) -> None:
        """Replicas of a standalone server take over only if they are told to, and their addresses may mean something
        else on this machine."""
        info = await primary.text("INFO", "replication")
        for host, port in _REPLICA.findall(info):
            try:
                client = await self._connect_briefly(Address(host, int(port)))
                if parse_info(info)["master_replid"] not in await client.text("INFO", "replication"):
                    raise Failure(f"{client.address} does not answer as a replica of {primary.address}")
                self._others[client] = False
            except Failure as failure:
                self._not_paused(failure, is_needed=False)

    async def _connect_briefly(self, address: Address) -> Client:
        return await self._stack.enter_async_context(connect(address, replace(self._access, timeout=BRIEF_SECONDS)))

    def _not_paused(self, failure: Failure, *, is_needed: bool) -> None:
        if is_needed:
            raise Failure(f"a node of the source that could take over cannot be paused: {failure.message}")
        self.warnings.append(f"a node of the source is not paused, and must not take over: {failure.message}")

    async def begin(self, seconds: float) -> None:
        """Pause the primaries, at a moment when no transaction across shards has made only a part of its writes."""
        first, *_ = primaries = list(self._primaries)
        is_frozen = await self._any_counts("cross_shard_messages") and await _freeze(first)
        self.ends_at = trio.current_time() + seconds
        all_or_first_failure(await each(primaries, self._pause))
        if is_frozen and await first.ask("_FREEZE", "OFF") == 1:
            return
        if await self._any_counts("cross_shard_locked_keys", "cross_shard_oldest_lock_ms"):
            raise Failure(
                "the pause has interrupted a transaction across shards: ask for the cutover again, as a user that "
                "has +sync and +_freeze"
            )

    async def _any_counts(self, *fields: str) -> bool:
        texts = all_or_first_failure(await each(list(self._primaries), lambda client: client.text("INFO", "cluster")))
        return any(facts.get(field, "0") != "0" for facts in map(parse_info, texts) for field in fields)

    async def extend(self) -> None:
        """Pause the other nodes until the same time, and make sure that none of them has taken over."""
        others = list(self._others)
        for client, result in zip(others, await each(others, self._pause), strict=True):
            if isinstance(result, Failure):
                self._not_paused(result, is_needed=self._others.pop(client))
        all_or_first_failure(await each([*self._others, *self._primaries], self._confirm_role))

    async def offsets(self) -> list[int]:
        """The replication offset of each primary."""
        return [place_in(await client.ask("INFO", "replication"), client.address)[1] for client in self._primaries]

    async def _pause(self, client: Client) -> None:
        self._paused.append(client)
        await client.ask("CLIENT", "PAUSE", max(1, ceil((self.ends_at - trio.current_time()) * 1000)), "WRITE")

    async def _confirm_role(self, client: Client) -> None:
        if any(self._primaries.values()):
            own = [line.slots for line in await read_view(client) if line.myself]
            if own != [self._primaries.get(client, ())]:
                raise Failure(f"the source has failed over or moved slots at {client.address}")
        elif "role:slave" in await client.text("INFO", "replication"):
            if client in self._primaries:
                raise Failure(f"{client.address} is a replica: writes can only be paused on its primary")
        elif client not in self._primaries:
            raise Failure(f"the source has failed over to {client.address}")

    async def cancel(self) -> None:
        """End the pause, even during cancellation. That takes new connections: the old ones may await replies."""

        async def unpause(paused: Client) -> None:
            async with connect(paused.address, self._access) as client:
                await client.call("CLIENT", "UNPAUSE")

        with trio.CancelScope(shield=True, deadline=trio.current_time() + BRIEF_SECONDS):
            await each(self._paused, unpause)


async def _freeze(node: Client) -> bool:
    """Have a node lock all shards for a moment, and return whether this user may do so. Raises Failure."""

    async def has_locks() -> bool:
        return await node.ask("_FREEZE", "ON") == 1

    try:
        await until("the source's transactions across shards have ended", has_locks, BRIEF_SECONDS)
    except Refused:
        return False
    return True


@asynccontextmanager
async def pausing(access: Access) -> AsyncIterator[Pause]:
    """A pause that is cancelled unless the block sets ``is_complete``."""
    async with AsyncExitStack() as stack:
        pause = Pause(stack, access)
        try:
            yield pause
        finally:
            if not pause.is_complete:
                await pause.cancel()
