"""Collects per-slot statistics from the primaries and converts them to rates."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final

from shardkv.errors import ReplyError

from ..access import Access
from ..client import Client, all_or_first_failure, connect, each
from ..commands.reshard import memory_per_key
from ..slots import to_ranges
from ..survey.reports import NodeReport
from .model import Cost

#: Slots asked for at once, so that no client of the node waits for long.
PORTION: Final = 512
#: The minimum weight of a new reading in the moving average, which keeps bursts from moving slots.
FRESH: Final = 0.2
#: The readings needed before acting on a load.
ENOUGH: Final = 4


class Meter:
    """Converts the slots' cumulative CPU time to loads. The clock is an argument."""

    def __init__(self) -> None:
        self._readings: dict[str, tuple[float, dict[int, float]]] = {}
        self._counts: Counter[str] = Counter()
        self._loads: dict[int, float] = {}

    def read(self, node: str, taken: Mapping[int, float], now: float) -> None:
        """``taken``: each slot's CPU seconds since it arrived on the node."""
        then, before = self._readings.get(node, (now, {}))
        self._readings[node] = now, dict(taken)
        if now <= then:
            return
        self._counts[node] += 1
        fresh = max(FRESH, 1 / self._counts[node])
        for slot, seconds in taken.items():
            # A new slot or a reset counter has no baseline yet.
            if slot not in before or seconds < before[slot]:
                continue
            load = (seconds - before[slot]) / (now - then)
            self._loads[slot] = fresh * load + (1 - fresh) * self._loads.get(slot, load)

    @property
    def has_read(self) -> bool:
        """Whether the next reading has one to be compared with."""
        return bool(self._readings)

    @property
    def is_settled(self) -> bool:
        """Whether there are enough readings to act on."""
        return max(self._counts.values(), default=0) >= ENOUGH

    def load(self, slot: int) -> float:
        """A slot's CPU seconds per second."""
        return self._loads.get(slot, 0.0)


async def costs_now(owners: Sequence[NodeReport], access: Access, meter: Meter, now: float) -> dict[int, Cost]:
    """The costs of all slots of these primaries. Raises Failure."""

    async def ask(node: NodeReport) -> dict[int, float]:
        async with connect(node.address, access) as client:
            keys, taken = await _statistics(client, node)
            size = await memory_per_key(client)
        meter.read(node.line.id, taken, now)
        return {slot: count * size for slot, count in keys.items()}

    found = all_or_first_failure(await each(owners, ask))
    return {slot: (meter.load(slot), memory) for sizes in found for slot, memory in sizes.items()}


async def _statistics(client: Client, node: NodeReport) -> tuple[dict[int, int], dict[int, float]]:
    """Each slot's key count and, if the node tracks it, its CPU seconds."""
    keys: dict[int, int] = {}
    taken: dict[int, float] = {}
    slots = [slot for first, last in node.line.slots for slot in range(first, last + 1)]
    for start in range(0, len(slots), PORTION):
        portion = slots[start : start + PORTION]
        replies: Any = await client.many(
            [("CLUSTER", "SLOT-STATS", "SLOTSRANGE", first, last) for first, last in to_ranges(portion)]
        )
        if any(isinstance(reply, ReplyError) for reply in replies):  # Redis before 8.2
            counts = await client.many([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in portion])
            keys.update((slot, count) for slot, count in zip(portion, counts, strict=True) if isinstance(count, int))
            continue
        for slot, flat in (entry for reply in replies for entry in reply):
            stats = dict(zip(flat[::2], flat[1::2], strict=True))
            keys[slot] = stats[b"key-count"]
            if b"cpu-usec" in stats:
                taken[slot] = stats[b"cpu-usec"] / 1e6
    return keys, taken
