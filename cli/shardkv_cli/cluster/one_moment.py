"""Snapshots of all shards of a single endpoint at one moment, so that none has half of a transaction.

One node locks all shards (``_FREEZE``) until every primary has begun its snapshot.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from functools import partial
from typing import Final

from ..access import Access
from ..client import Client, all_or_first_failure, connect, each
from ..survey.reports import NodeReport
from ..survey.view import parse_info
from ..waiting import within

#: Seconds to wait for other snapshots to end, for the locks, and for the snapshots to begin.
_IDLE_SECONDS: Final = 60.0
_LOCK_SECONDS: Final = 5.0
_BEGIN_SECONDS: Final = 1.0
_PAUSES: Final = (0.002, 0.002)


async def save_at_one_moment(
    heads: Sequence[NodeReport], access: Access, save: Callable[[NodeReport], Awaitable[None]]
) -> bool:
    """Run ``save``, which takes one snapshot, for all primaries at once. Returns whether the snapshots are of one
    moment. Raises Failure."""
    async with AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(connect(node.address, access)) for node in heads]
        coordinator = next(client for client, node in zip(clients, heads, strict=True) if node.line.slots)

        async def are_idle() -> bool:
            return not any(map(_has_child, await _persistence(clients)))

        async def is_frozen() -> bool:
            return await coordinator.call("_FREEZE", "ON") != 0  # or refuses, which OFF does too

        await within(_IDLE_SECONDS, are_idle)
        frozen = await within(_LOCK_SECONDS, is_frozen, _PAUSES)
        before = await _persistence(clients)
        frozen = frozen and not any(map(_has_child, before))

        async def have_begun() -> bool:
            return list(map(_saves, await _persistence(clients))) == [_saves(facts) + 1 for facts in before]

        async def thaw() -> bool:
            begun = frozen and await within(_BEGIN_SECONDS, have_begun, _PAUSES)
            return await coordinator.call("_FREEZE", "OFF") == 1 and begun

        jobs: list[Callable[[], Awaitable[bool | None]]] = [thaw, *(partial(save, node) for node in heads)]
        in_time, *_ = all_or_first_failure(await each(jobs, lambda job: job()))
        return bool(in_time) and await have_begun()  # otherwise a later snapshot may be the one that was sent


async def _persistence(clients: Sequence[Client]) -> list[dict[str, str]]:
    texts = await each(clients, lambda client: client.text("INFO", "persistence"))
    return list(map(parse_info, all_or_first_failure(texts)))


def _has_child(facts: dict[str, str]) -> bool:
    return "1" in (facts.get("rdb_bgsave_in_progress"), facts.get("aof_rewrite_in_progress"))


def _saves(facts: dict[str, str]) -> int:
    """How many snapshots a node has begun."""
    return int(facts.get("rdb_saves", "0"))
