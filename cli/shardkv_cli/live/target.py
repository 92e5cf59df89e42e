"""The import's target, with retries across failovers and slot moves."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, TypeVar

import trio

from shardkv.keyspace.slots import key_slot

from ..exits import Failure
from .changes import Name, Step
from .feed import PATIENCE, PAUSE
from .sending import with_replace
from .servers import Answer, RequestBatch, Servers, error_in, is_temporary

T = TypeVar("T")

#: The errors of a change that arrives again, from another shard of the source or after an interruption.
_REPEATED: Final = re.compile("ibrary not found|Unknown index name|Alias already exists")


def _about_key(step: Step) -> str:
    """The key and the RDB type of a RESTORE, for an error message."""
    database, words = step
    if words[0] != b"RESTORE":
        return ""
    return f" (key {words[1][:100].decode('utf-8', 'backslashreplace')!r}, database {database}, RDB type {words[3][0]})"


class Target:
    """``distrusted``: a node has failed, and may have lost acknowledged writes."""

    def __init__(self, servers: Servers) -> None:
        self.servers = servers
        self.distrusted = False
        self._trouble_since: float | None = None

    async def refresh_topology(self) -> None:
        """Refresh the topology after a node failed or slots moved."""
        self.distrusted = True
        await self.servers.refresh_topology()

    async def send_with_retries(self, parcels: Sequence[RequestBatch]) -> None:
        """Retry idempotent requests until they succeed. Raises Failure on a permanent error."""
        while parcels:
            answers = await self.servers.send(parcels)
            await self.back_off(parcels, answers)
            parcels = [parcel for parcel, answer in zip(parcels, answers, strict=True) if error_in(answer)]

    async def back_off(self, parcels: Sequence[RequestBatch], answers: Sequence[Answer]) -> None:
        """Wait briefly after an error. Raises Failure if it is permanent or has lasted too long."""
        for parcel, answer in zip(parcels, answers, strict=True):
            if error_in(answer):
                await self._tolerate(answer, parcel.steps[0])
                return
        if parcels:
            self._trouble_since = None

    async def _tolerate(self, answer: Answer, step: Step) -> None:
        now = trio.current_time()
        self._trouble_since = self._trouble_since or now
        if not is_temporary(answer) or now - self._trouble_since > PATIENCE:
            raise Failure(f"the target answered {step[1][0].decode()} with: {error_in(answer)}{_about_key(step)}")
        self.distrusted = True
        await trio.sleep(PAUSE)
        await self.servers.refresh_topology()

    async def everywhere(self, step: Step) -> None:
        """Send a change of functions or of search indexes to every primary."""
        if step[1][0].upper() == b"FUNCTION":
            step = step[0], with_replace(step[1])
        while True:
            answers = await self.servers.everywhere([step])
            wrong = [answer for answer in answers if error_in(answer) and not _REPEATED.search(error_in(answer))]
            if not wrong:
                self._trouble_since = None
                return
            await self._tolerate(wrong[0], step)

    async def names(self, scope: frozenset[int] | None) -> set[Name]:
        """The keys that it has in these slots, or in all."""
        found: set[Name] = set()
        for place in self.servers.places:
            for database in await self._with_retries(partial(self.servers.databases_at, place)):
                cursor = b""
                while cursor != b"0":
                    cursor, names = await self._with_retries(
                        partial(self.servers.scan, place, cursor or b"0", database)
                    )
                    found.update(name for name in names if scope is None or key_slot(name[1]) in scope)
        return found

    async def _with_retries(self, ask: Callable[[], Awaitable[T]]) -> T:
        """Send with retries. Raises Failure on timeout."""
        while True:
            try:
                answer = await ask()
            except Failure as failure:
                await self._tolerate(failure, (0, [b"SCAN"]))
            else:
                self._trouble_since = None
                return answer
