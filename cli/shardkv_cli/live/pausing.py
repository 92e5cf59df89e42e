"""Pauses writes on all nodes of the source for the cutover.

The primaries are paused first. The other nodes follow when the last writes have been compared, because a paused replica
applies no writes, and a primary may wait for it before it answers. Then each node must still have its role. A node that
is promoted afterwards stays paused.

Until then the pause has a time limit, so that the source serves again if the import is killed. A cutover that has
succeeded *closes* the source: its pause lasts until CLIENT UNPAUSE, because any later write there would be lost. That
needs no CONFIG, which managed servers lack.
"""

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
from ..render import show
from ..survey.asking import read_view
from ..survey.view import parse_info
from ..waiting import until
from .position import Ranges
from .reading import place_in
from .source import refuse_watched

#: The timeout for reaching a replica, and for ending a pause.
BRIEF_SECONDS: Final = 5.0
#: The pause of a closed source, since CLIENT PAUSE needs a time. This is twenty years.
CLOSED_SECONDS: Final = 20 * 365 * 86400.0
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
        self._is_closing = False

    @property
    def places(self) -> list[Address]:
        """The nodes that were asked to pause, the primaries last."""
        return [client.address for client in reversed(self._paused)]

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
        await self._pause_others()
        all_or_first_failure(await each([*self._others, *self._primaries], self._confirm_role))

    async def close(self) -> None:
        """Keep all nodes paused until somebody ends that."""
        self._is_closing = True
        all_or_first_failure(await each(list(self._primaries), self._pause))
        await self._pause_others()

    async def _pause_others(self) -> None:
        others = list(self._others)
        for client, result in zip(others, await each(others, self._pause), strict=True):
            if isinstance(result, Failure):
                self._not_paused(result, is_needed=self._others.pop(client))

    async def offsets(self) -> list[int]:
        """The replication offset of each primary."""
        return [place_in(await client.ask("INFO", "replication"), client.address)[1] for client in self._primaries]

    async def _pause(self, client: Client) -> None:
        if client not in self._paused:
            self._paused.append(client)
        seconds = CLOSED_SECONDS if self._is_closing else self.ends_at - trio.current_time()
        await client.ask("CLIENT", "PAUSE", max(1, ceil(seconds * 1000)), "WRITE")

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

        left = self.places

        async def unpause(place: Address) -> None:
            async with connect(place, self._access) as client:
                await client.ask("CLIENT", "UNPAUSE")
            left.remove(place)

        with trio.CancelScope(shield=True, deadline=trio.current_time() + BRIEF_SECONDS):
            await each(self.places, unpause)
        if left:
            until_when = (
                "until you send CLIENT UNPAUSE there" if self._is_closing else "until the time of the pause is up"
            )
            show(f"Warning: {', '.join(map(str, left))} may stay paused {until_when}.", err=True)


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
