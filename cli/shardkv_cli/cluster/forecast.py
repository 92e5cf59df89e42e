"""Estimates each primary's memory after slots have moved, and refuses a plan that would overfill one.

The estimate takes a node's keys to be of equal size. If that is far off, the target itself gives up the import.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from ..access import Access
from ..address import Address
from ..client import all_or_first_failure, connect, each
from ..exits import Unchanged
from ..planning.slot_moves import Move
from ..render import show_bytes
from ..survey.reports import NodeReport
from ..survey.view import parse_info
from .migration.atomic import keys_by_slot


@dataclass(frozen=True, slots=True)
class Usage:
    """A node's memory now, in bytes."""

    used: int  #: what counts against ``maxmemory``
    dataset: int
    maxmemory: int
    policy: str
    volatile_share: float  #: of its keys, those with an expiry time
    by_slot: Mapping[int, float]  #: of the slots that it gives away


@dataclass(frozen=True, slots=True)
class Forecast:
    """A node's memory before and after the moves, in bytes, without eviction."""

    address: Address
    before: int
    after: int
    maxmemory: int
    fits: bool

    def __str__(self) -> str:
        text = f"{self.address} uses {show_bytes(self.before)}, and then about {show_bytes(self.after)}"
        if not self.maxmemory:
            return text
        evicts = self.fits and self.after > max(self.before, self.maxmemory)
        return f"{text} ({self.after / self.maxmemory:.0%} of its maxmemory{', so it will evict keys' * evicts})"

    def document(self) -> dict[str, Any]:
        """The forecast as a JSON document."""
        return {"node": str(self.address), "before": self.before, "after": self.after, "maxmemory": self.maxmemory}


def estimate(moves: Sequence[Move], usages: Mapping[Address, Usage]) -> list[Forecast]:
    """The forecast for each node that gives or takes slots."""
    growth = dict.fromkeys(usages, 0.0)
    volatile = {address: usage.dataset * usage.volatile_share for address, usage in usages.items()}
    for move in moves:
        source = usages[move.source.address]
        for address, sign in ((move.source.address, -1), (move.target.address, 1)):
            growth[address] += sign * source.by_slot[move.slot]
            volatile[address] += sign * source.by_slot[move.slot] * source.volatile_share
    forecasts = []
    for address, usage in usages.items():
        after = round(usage.used + growth[address])
        evictable = {"allkeys": after, "volatile": volatile[address]}.get(usage.policy.partition("-")[0], 0)
        fits = not usage.maxmemory or after <= usage.used or after - evictable <= usage.maxmemory
        forecasts.append(Forecast(address, usage.used, after, usage.maxmemory, fits))
    return forecasts


async def forecast_memory(
    moves: Sequence[Move], access: Access, settings: Mapping[Address, Mapping[str, str]] | None = None
) -> list[Forecast]:
    """Ask the nodes of these moves for their memory, and ``estimate``. ``settings`` are options that nodes will have
    by then. Raises Failure."""
    nodes = {node.address: node for move in moves for node in (move.source, move.target)}

    async def ask(node: NodeReport) -> Usage:
        usage = await _read_usage(node, [move.slot for move in moves if move.source.address == node.address], access)
        coming = (settings or {}).get(node.address, {})
        limit, policy = coming.get("maxmemory", usage.maxmemory), coming.get("maxmemory-policy", usage.policy)
        return replace(usage, maxmemory=int(limit), policy=policy)

    return estimate(moves, dict(zip(nodes, all_or_first_failure(await each(list(nodes.values()), ask)), strict=True)))


async def _read_usage(node: NodeReport, leaving: Sequence[int], access: Access) -> Usage:
    async with connect(node.address, access) as client:
        memory = parse_info(await client.text("INFO", "memory"))
        keyspace = parse_info(await client.text("INFO", "keyspace"))
        counts = await keys_by_slot(client, leaving)
    databases = {name: dict(part.split("=") for part in text.split(",")) for name, text in keyspace.items()}
    keys, expiring = (sum(int(database[field]) for database in databases.values()) for field in ("keys", "expires"))
    # Only database 0 is counted by slot. The keys of the others are taken to be spread evenly.
    others = (keys - int(databases.get("db0", {}).get("keys", 0))) / max(1, node.line.slot_count)
    dataset = int(memory["used_memory_dataset"])
    return Usage(
        int(memory["used_memory"]) - int(memory.get("mem_not_counted_for_evict", 0)),
        dataset,
        int(memory["maxmemory"]),
        memory["maxmemory_policy"],
        expiring / max(1, keys),
        {slot: dataset * (counts.get(slot, 0) + others) / max(1, keys) for slot in leaving},
    )


def require_room(forecasts: Sequence[Forecast]) -> None:
    """Raise Failure if a node would exceed its ``maxmemory`` and could not evict enough."""
    if full := [str(forecast) for forecast in forecasts if not forecast.fits]:
        raise Unchanged(
            f"the keys do not fit: {'; '.join(full)}, and its maxmemory-policy cannot evict that much. Raise "
            "maxmemory, or add a shard"
        )
