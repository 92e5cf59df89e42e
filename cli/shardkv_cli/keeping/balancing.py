"""Chooses slot moves that balance load and memory. No I/O.

Each primary has a share of the load (CPU time of requests) and of the memory. The sum of the squared shares is smallest
when they are equal. A slot moves only if that lowers the sum, so with constant costs the process terminates and no slot
moves back, however the moves are batched.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from .model import NOTHING, Cost, Member

#: Bytes added to each slot's size, so that a nearly empty cluster is balanced by slot count.
BYTES_OF_A_SLOT: Final = 16 * 1024
#: A primary whose load is above its share by less than this (CPU seconds per second) is left alone.
LEAST_LOAD: Final = 0.05
#: The minimum gain of a move, as a fraction of the difference between two primaries.
LEAST_GAIN: Final = 0.1

#: Slots that cost this many times as much as others move first. The rest move in ranges, since every gap lengthens the
#: slot tables that nodes and clients exchange.
MUCH: Final = 8

LOAD, MEMORY = 0, 1
WORDS: Final = ("load", "memory")


@dataclass(frozen=True, slots=True)
class Shift:
    """Slots to move, costliest first. ``what`` names the resource that they balance."""

    source: Member
    target: Member
    slots: tuple[int, ...]
    what: str


@dataclass(slots=True)
class _Side:
    """A primary with its shares of load and memory."""

    member: Member
    load: float = 0.0
    memory: float = 0.0

    def __getitem__(self, dimension: int) -> float:
        return self.memory if dimension else self.load


def shift(carriers: Sequence[Member], costs: Mapping[int, Cost], tolerance: float) -> Shift | None:
    """The next move towards no primary exceeding its share by ``tolerance`` (0.2 for 20%). None if the balance is fine
    or cannot be improved."""
    shares = _Shares(carriers, costs)
    for dimension, giver, taker in shares.uneven(tolerance):
        slots = shares.fitting(dimension, giver, taker)
        if slots:
            return Shift(giver.member, taker.member, slots, WORDS[dimension])
    return None


def first_share(owners: Sequence[Member], newcomer: Member, costs: Mapping[int, Cost]) -> Shift | None:
    """The first slots for an empty primary; None if no primary can spare one."""
    shares = _Shares([*owners, newcomer], costs)
    for giver, taker in shares.fullest(newcomer):
        slots = shares.fitting(MEMORY, giver, taker)
        if slots:
            return Shift(giver.member, newcomer, slots, WORDS[MEMORY])
    return None


class _Shares:
    def __init__(self, carriers: Sequence[Member], costs: Mapping[int, Cost]) -> None:
        self._costs = costs
        owned = [slot for member in carriers for slot in member.slots]
        # In a nearly idle cluster, the distribution of load is noise.
        self._load = max(sum(costs.get(slot, NOTHING)[LOAD] for slot in owned), 2 * LEAST_LOAD * len(carriers))
        self._memory = sum(costs.get(slot, NOTHING)[MEMORY] + BYTES_OF_A_SLOT for slot in owned) or 1.0
        self._sides = [_Side(member) for member in carriers]
        for side in self._sides:
            for slot in side.member.slots:
                load, memory = self._cost(slot)
                side.load += load
                side.memory += memory
        count = max(len(carriers), 1)
        self._fair = (sum(side.load for side in self._sides) / count, sum(side.memory for side in self._sides) / count)

    def _cost(self, slot: int) -> Cost:
        load, memory = self._costs.get(slot, NOTHING)
        return load / self._load, (memory + BYTES_OF_A_SLOT) / self._memory

    def uneven(self, tolerance: float) -> Iterator[tuple[int, _Side, _Side]]:
        """Pairs of an overloaded primary and a possible receiver, worst first."""
        found: list[tuple[float, str, int, _Side, bool]] = []
        for dimension, fair in enumerate(self._fair):
            for side in self._sides:
                off = side[dimension] - fair
                if dimension == LOAD and off * self._load < LEAST_LOAD:
                    continue  # an underloaded primary alone is no reason to move slots
                if abs(off) > tolerance * fair:
                    found.append((-abs(off) / fair, side.member.id, dimension, side, off > 0))
        for _, _, dimension, side, is_giver in sorted(found, key=lambda entry: entry[:3]):
            others = sorted(
                (other for other in self._sides if other is not side),
                key=lambda other: (other[dimension], other.load + other.memory, other.member.id),
                reverse=not is_giver,
            )
            for other in others:
                yield (dimension, side, other) if is_giver else (dimension, other, side)

    def fullest(self, newcomer: Member) -> Iterator[tuple[_Side, _Side]]:
        """Pairs of each other primary and the new one, by descending memory."""
        taker = next(side for side in self._sides if side.member is newcomer)
        others = (side for side in self._sides if side is not taker)
        for side in sorted(others, key=lambda side: (-side.memory, side.member.id)):
            yield side, taker

    def fitting(self, dimension: int, giver: _Side, taker: _Side) -> tuple[int, ...]:
        """The slots whose move makes both more even, costliest first; none if they are not worth it."""
        fair = self._fair[dimension]
        if giver[dimension] <= fair or taker[dimension] >= fair:
            return ()
        gap = giver[dimension] - taker[dimension]
        have, get = [giver.load, giver.memory], [taker.load, taker.memory]
        costs = {slot: self._cost(slot) for slot in giver.member.slots}
        much = MUCH * giver[dimension] / len(costs)
        chosen: list[int] = []
        moved = 0.0
        for slot in sorted(costs, key=lambda slot: (-int(costs[slot][dimension] / much), slot)):
            if have[dimension] <= fair or get[dimension] >= fair:
                break
            cost = costs[slot]
            if len(chosen) + 1 == len(costs):
                break  # without its last slot it would become a replica
            if sum(part * (get[at] - have[at] + part) for at, part in enumerate(cost)) > -1e-12:
                continue
            for at, part in enumerate(cost):
                have[at] -= part
                get[at] += part
            moved += cost[dimension]
            chosen.append(slot)
        return tuple(chosen) if moved >= LEAST_GAIN * gap / 2 else ()
