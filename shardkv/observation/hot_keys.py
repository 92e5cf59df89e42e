"""HOTKEYS: one measurement of the CPU time and network traffic of each key, in bounded memory."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from heapq import nlargest
from operator import itemgetter
from typing import TYPE_CHECKING, Final

from ..keyspace.slots import key_slot

if TYPE_CHECKING:
    from random import Random

#: Up to this many keys are counted exactly.
CAPACITY: Final = 4096


class Metric:
    """Totals of one metric, and its heaviest keys by lossy counting.

    When the table is full, its lighter half is dropped. A key that enters later is ranked as if it had had the weight
    of the heaviest dropped key, so that it can still displace earlier ones. Reported amounts are never too high.
    """

    __slots__ = ("_amounts", "_credits", "_floor", "all_slots", "sampled", "selected_slots")

    def __init__(self) -> None:
        self.all_slots = self.selected_slots = self.sampled = self._floor = 0.0
        self._amounts: dict[bytes, float] = {}
        self._credits: dict[bytes, float] = {}

    def add(self, key: bytes, amount: float) -> None:
        """Count an amount for a key."""
        if key not in self._amounts:
            if len(self._amounts) >= CAPACITY:
                self._drop_lighter_half()
            self._amounts[key], self._credits[key] = 0.0, self._floor
        self._amounts[key] += amount

    def _drop_lighter_half(self) -> None:
        ranked = sorted((amount + self._credits[key], key) for key, amount in self._amounts.items())
        for rank, key in ranked[: CAPACITY // 2]:
            del self._amounts[key], self._credits[key]
            self._floor = rank

    def top(self, count: int) -> list[tuple[bytes, int]]:
        """The heaviest keys with their amounts, in descending order."""
        return [(key, round(amount)) for key, amount in nlargest(count, self._amounts.items(), itemgetter(1))]


@dataclass(slots=True)
class Measurement:
    """What HOTKEYS START asked for, and what was counted. Times are Unix milliseconds."""

    metrics: frozenset[bytes]
    started: int
    cpu_at_start: tuple[float, float]  #: user and system seconds of the process
    count: int = 10
    sample: int = 1
    slots: frozenset[int] = frozenset()  #: empty: all
    until: int | None = None
    stopped: int | None = None
    cpu_at_stop: tuple[float, float] | None = None
    cpu: Metric = field(default_factory=Metric)  #: microseconds
    net: Metric = field(default_factory=Metric)  #: bytes
    overhead: float = 0.0  #: seconds spent on counting

    def add(self, metric: Metric, keys: Sequence[bytes], amount: float, rng: Random) -> None:
        """Count a command. Its keys get equal shares."""
        metric.all_slots += amount
        if not keys or (self.slots and key_slot(keys[0]) not in self.slots):
            return
        metric.selected_slots += amount
        if self.sample == 1 or not rng.randrange(self.sample):
            metric.sampled += amount
            for key in keys:
                metric.add(key, amount / len(keys))
