"""Measures with HOTKEYS which keys take the most CPU time, on nodes that do not count how often keys are used."""

from collections.abc import Sequence
from contextlib import suppress
from itertools import batched
from typing import Any, Final

import trio

from shardkv.errors import ReplyError

from ..access import Access
from ..address import Address
from ..client import connect, each
from ..exits import Failure
from ..survey.view import parse_info

#: HOTKEYS reports at most this many keys.
KEYS_MAX: Final = 64
#: If the tool is killed, a node ends the measurement by itself this many seconds late.
_SPARE_SECONDS: Final = 2


def counts_uses(info: dict[str, str]) -> bool:
    """Whether the node with this INFO keeps a counter of uses for each key."""
    return "lfu" in info.get("maxmemory_policy", "")


async def should_measure(nodes: Sequence[Address], access: Access) -> tuple[bool, dict[Address, str]]:
    """Return whether a node lacks the counters while all that answer accept HOTKEYS, and the errors of those that do
    not accept it."""

    async def counts(node: Address) -> bool:
        async with connect(node, access) as client:
            return counts_uses(parse_info(await client.text("INFO", "memory")))

    async def refusal(node: Address) -> str:
        async with connect(node, access) as client:
            reply = await client.call("HOTKEYS", "GET")
        return reply.text if isinstance(reply, ReplyError) else ""

    if False not in await each(nodes, counts):
        return False, {}
    replies = zip(nodes, await each(nodes, refusal), strict=True)
    refusals = {node: text for node, text in replies if isinstance(text, str) and text}
    return not refusals, refusals


async def measure(node: Address, access: Access, seconds: int) -> list[tuple[bytes, int]]:
    """Return a node's busiest keys with their microseconds. Raises Failure, also if another measurement is running."""
    async with connect(node, access) as client:
        await client.ask(
            "HOTKEYS", "START", "METRICS", 1, "CPU", "COUNT", KEYS_MAX, "DURATION", seconds + _SPARE_SECONDS
        )
        try:
            await trio.sleep(seconds)
        except trio.Cancelled:
            with trio.move_on_after(_SPARE_SECONDS, shield=True), suppress(Failure):
                await client.call("HOTKEYS", "STOP")
            raise
        await client.call("HOTKEYS", "STOP")
        reply: Any = await client.ask("HOTKEYS", "GET")
    busiest = dict(batched(reply[0], 2, strict=True)).get(b"by-cpu-time-us") if reply else None
    if busiest is None:
        raise Failure(f"{node} has lost the measurement, because it has restarted or another client has used HOTKEYS")
    return [(key, microseconds) for key, microseconds in batched(busiest, 2, strict=True)]
