"""Reads keys from a source primary, following failovers."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import trio

from shardkv.keyspace.slots import key_slot

from ..access import Access
from ..client import Reply
from ..exits import Failure
from .changes import Name, Step
from .feed import PATIENCE, PAUSE, Feed
from .reading import Value, place_in, steps_for, values_in
from .servers import Answer, RequestBatch, Servers, error_in, is_temporary

_INFO: Final[Step] = (0, [b"INFO", b"replication"])


class SourceChanged(Exception):
    """The operation must be restarted because of a new snapshot or a new primary."""


class Primary:
    """The primary that a feed follows. ``clustered``: its keys have slots, and those of several can't be read
    together."""

    def __init__(self, feed: Feed, access: Access, *, clustered: bool) -> None:
        self._feed = feed
        self._access = access
        self._clustered = clustered
        self._server: Servers | None = None
        self._redirected_since: float | None = None

    async def ask(self, step: Step) -> list[Reply]:
        """Its reply, the only one in the list. Raises as ``_sound`` does."""
        server = await self._found()
        (answer,) = await server.send([RequestBatch(None, [step])])
        return await self._sound(answer)

    async def offset(self) -> int:
        """Its replication offset. Raises SourceChanged."""
        (info,) = await self.ask(_INFO)
        return place_in(info, self._feed.address)[1]

    async def read(self, names: Sequence[Name]) -> dict[Name, tuple[Value | None, int]]:
        """The values of keys, each with the offset at which the primary had it. Raises SourceChanged."""
        groups = self._groups(names)
        parcels = [RequestBatch(None, [_INFO, *steps_for(group)], together=True) for group in groups]
        found: dict[Name, tuple[Value | None, int]] = {}
        server = await self._found()
        for group, answer in zip(groups, await server.send(parcels), strict=True):
            info, *replies = await self._sound(answer)
            history, offset = place_in(info, self._feed.address)
            if history != self._feed.history:
                await self._feed.more(PAUSE)  # the primary or its replication id has changed
                raise SourceChanged
            found.update((name, (value, offset)) for name, value in values_in(replies, group).items())
        return found

    async def aclose(self) -> None:
        """End the connection."""
        if self._server is not None:
            await self._server.aclose()

    def _groups(self, names: Sequence[Name]) -> list[Sequence[Name]]:
        """Keys that can be read at one moment: in a cluster those of one slot."""
        if not self._clustered:
            return [names]
        groups: dict[int, list[Name]] = {}
        for name in names:
            groups.setdefault(key_slot(name[1]), []).append(name)
        return list(groups.values())

    async def _found(self) -> Servers:
        """The connection to its current address."""
        address = self._feed.address
        assert address is not None
        if self._server is None or self._server.address != address:
            await self.aclose()
            self._server = Servers(address, self._access, False, [address])
        return self._server

    async def _sound(self, answer: Answer) -> list[Reply]:
        """The primary's reply. Raises SourceChanged for a temporary error and Failure for a permanent one."""
        error = error_in(answer)
        if error.startswith(("MOVED", "ASK")):
            await self._look_for_slots()
            raise SourceChanged
        self._redirected_since = None
        if isinstance(answer, Failure) or is_temporary(answer):
            await trio.sleep(PAUSE)
            raise SourceChanged
        if error:
            raise Failure(f"{self._feed.address} answered: {error}")
        return answer

    async def _look_for_slots(self) -> None:
        """After a redirect, follow the primary's successor. Raises Failure if none appears in time."""
        now = trio.current_time()
        self._redirected_since = self._redirected_since or now
        if now - self._redirected_since > PATIENCE:
            raise Failure(
                "slots of the source moved during the copy: run the import again when resharding has finished"
            )
        await self._feed.reconnect()
        await trio.sleep(PAUSE)
