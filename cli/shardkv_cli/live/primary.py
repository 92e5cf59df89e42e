"""Reads keys from a source primary, following failovers."""

from collections.abc import Iterable, Sequence
from typing import Final, NoReturn

import trio

from shardkv.keyspace.slots import key_slot

from ..access import Access
from ..client import Reply
from ..exits import Failure
from ..survey.view import parse_nodes
from .bulk import Readings, first_batch, note_payloads, read_keys, read_times
from .changes import Name, Step, by_database
from .feed import PATIENCE, PAUSE, Feed
from .patience import Patience
from .reading import GONE, Value, place_in, steps_for, values_in
from .servers import (
    SCAN_COUNT,
    Answer,
    RequestBatch,
    Servers,
    answer_of,
    error_in,
    is_sound,
    is_temporary,
    keys_by_database,
    page_in,
    text_of,
)
from .source import owner_in

_INFO: Final[Step] = (0, [b"INFO", b"replication"])
_NODES: Final[Step] = (0, [b"CLUSTER", b"NODES"])
#: The requests for so many keys usually arrive in one packet, and then a server runs them without a gap.
_IN_ONE_PACKET: Final = 8

#: Keys, each with its value and with a replication offset at or before its reading.
type Read = dict[Name, tuple[Value | None, int]]


class SourceChanged(Exception):
    """The operation must be restarted because of a new snapshot or a new primary."""


class Primary:
    """The primary that a feed follows. ``scope``: its slots, None for a standalone server. The methods raise
    SourceChanged, and Failure if a retry is of no use."""

    def __init__(self, feed: Feed, access: Access, scope: frozenset[int] | None) -> None:
        self.scope = scope
        self._feed = feed
        self._access = access
        self._server: Servers | None = None
        self._patience = Patience(PATIENCE)
        self._queues_reads = True  #: Redis 7.0 and 7.2 queue nothing after MULTI while they are full

    def owns(self, name: Name) -> bool:
        """A primary also has keys of other slots while it imports them, or until it has deleted them."""
        return self.scope is None or key_slot(name[1]) in self.scope

    def owned(self, keys: list[bytes]) -> list[bytes]:
        """Those of these keys that it ``owns``."""
        scope = self.scope
        return keys if scope is None else [key for key in keys if key_slot(key) in scope]

    async def ask(self, *steps: Step) -> list[Reply]:
        """Its replies."""
        return await self._sound(await self.call(*steps))

    async def ask_ignoring(self, error: str, steps: Sequence[Step]) -> list[Reply]:
        """Its replies, with None in the place of this error."""
        answer = await self.call(*steps)
        if isinstance(answer, list):
            answer = [None if error_in([reply]) == error else reply for reply in answer]
        return await self._sound(answer)

    async def call(self, *steps: Step) -> Answer:
        """Its replies, even if they are errors."""
        server = await self._found()
        return await server.send_to(server.address, steps)

    async def offset(self) -> int:
        """Its replication offset."""
        (info,) = await self.ask(_INFO)
        return await self._offset_in(info)

    async def identity(self) -> str:
        """The part of its INFO that has its run id and its replication ids."""
        (info,) = await self.ask((0, [b"INFO", b"server", b"replication"]))
        return text_of(info)

    async def statistics(self) -> tuple[int, str]:
        """Its replication offset, and its INFO commandstats at that offset."""
        (info,) = await self.ask((0, [b"INFO", b"replication", b"commandstats"]))
        return await self._offset_in(info), text_of(info)

    async def databases(self) -> list[int]:
        """The databases in which it has keys."""
        (info,) = await self.ask((0, [b"INFO", b"keyspace"]))
        return sorted(keys_by_database(text_of(info)))

    async def scan(self, cursor: bytes, database: int) -> tuple[bytes, list[bytes]]:
        """The next cursor, and a page of its keys."""
        info, page = await self.ask(_INFO, (database, [b"SCAN", cursor, b"COUNT", b"%d" % SCAN_COUNT]))
        await self._offset_in(info)
        return page_in([page], self._feed.address)

    async def lacking(self, database: int, keys: list[bytes]) -> list[bytes]:
        """Those of these keys that do not exist. Raises SlotsMoved if another shard may have one."""
        times = await read_times(await self._found(), database, keys)
        if set(map(type, times)) - {int}:
            await self._sound(answer_of(times))
        return [key for key, time in zip(keys, times, strict=True) if time == GONE] if GONE in times else []

    async def batch_size(self, database: int) -> int:
        """How many keys of a database are worth reading next."""
        return (await self._found()).read_limit.count(database)

    async def read_many(self, database: int, keys: list[bytes], requests: list[bytes]) -> tuple[Readings, int]:
        """The values of keys, and an offset after them. ``requests``: see ``read_keys``."""
        return await read_keys(await self._found(), database, keys, requests), await self.offset()

    async def read(self, names: Sequence[Name]) -> tuple[Read, int]:
        """The values of the first of these keys, as many as may be read at once, and an offset after them. A value is
        valid unless its key has changed between its own offset and that one. No other client runs between the first
        key and that offset, so that a caller makes progress however often keys change."""
        server = await self._found()
        names = await first_batch(server, names)
        answers = await self._send_reads(server, groups := self._early_and_last(names))
        if self._queues_reads and error_in(answers[-1]).startswith("OOM"):
            self._queues_reads = False
            answers = await self._send_reads(server, groups := self._early_and_last(names))
        found: Read = {}
        for group, answer in zip(groups, answers, strict=True):
            before, *replies, after = await self._sound(answer)
            offset = await self._offset_in(before)
            found.update((name, (value, offset)) for name, value in values_in(replies, group).items())
            note_payloads(server, group, replies[::2])
        return found, await self._offset_in(after)

    def _early_and_last(self, names: Sequence[Name]) -> list[Sequence[Name]]:
        """One or two groups of these keys. The last has the first key, and can be read at one moment."""
        if not self._queues_reads:
            return list(filter(None, (names[_IN_ONE_PACKET:], names[:_IN_ONE_PACKET])))
        slot = key_slot(names[0][1])
        early: list[Name] = []  # A transaction cannot read the keys of several slots.
        last: list[Name] = []
        for name in names:
            (last if self.scope is None or key_slot(name[1]) == slot else early).append(name)
        return [early, last] if early else [last]

    async def _send_reads(self, server: Servers, groups: list[Sequence[Name]]) -> list[Answer]:
        batches = [RequestBatch(None, [_INFO, *steps_for(group), _INFO]) for group in groups]
        if not self._queues_reads:
            return [answer for batch in batches for answer in await server.send([batch])]
        batches[-1].together = True
        return await server.send(batches)

    async def refuse_moved(self, deleted: Iterable[Name]) -> None:
        """Raises SlotsMoved if it has deleted one of these keys because another shard has it now. It then redirects, or
        finds the key there if it has ``cluster-proxy``."""
        names = [] if self.scope is None else list(filter(self.owns, deleted))
        for database, keys in by_database(names).items():
            if await self.lacking(database, keys) != keys:
                await self.confirm_slots()

    async def confirm_slots(self) -> None:
        """Make sure that it still has exactly its slots, or follow its successor. Raises SlotsMoved."""
        if self.scope is not None:
            (nodes,) = await self.ask(_NODES)
            owner = owner_in(parse_nodes(text_of(nodes)), self.scope)
            if owner is None or not owner.myself:
                if self._feed.online:
                    await self._feed.reconnect()
                await self._retry("it has lost its slots")

    async def aclose(self) -> None:
        """End the connection."""
        if self._server is not None:
            await self._server.aclose()

    async def _offset_in(self, info: Reply) -> int:
        history, offset = place_in(info, self._feed.address)
        if history != self._feed.history:
            await self._retry("its replication id has changed")
        return offset

    async def _found(self) -> Servers:
        """The connection to its current address."""
        address = self._feed.address
        assert address is not None
        if self._server is None or self._server.address != address:
            await self.aclose()
            self._server = Servers(address, self._access, False, [address], is_source=True)
        return self._server

    async def _sound(self, answer: Answer) -> list[Reply]:
        """The primary's reply. Raises SourceChanged for a temporary error and Failure for a permanent one."""
        if is_sound(answer):
            return answer
        error = error_in(answer)
        if error.startswith(("MOVED", "ASK")):
            await self.confirm_slots()
        if is_temporary(answer):
            await self._retry(error)
        raise Failure(f"{self._feed.address} answered: {error}")

    def note_progress(self) -> None:
        """The operation that had to be restarted has succeeded."""
        self._patience.renew()

    async def _retry(self, reason: str) -> NoReturn:
        """Wait briefly and raise SourceChanged. Raises Failure if the trouble has lasted too long."""
        if not self._patience.bears_failure():
            raise Failure(f"the source cannot be read at {self._feed.address}: {reason}")
        await trio.sleep(PAUSE)
        raise SourceChanged
