"""Chooses the keys to evict according to ``maxmemory-policy``.

LRU, LFU and TTL are approximated as in Redis, by sampling ``maxmemory-samples`` keys per eviction. Two differences
improve both hit rate and cost: keys are chosen in batches from a combined sample, and pooled candidates are scored
again before use, so that a key accessed meanwhile is not evicted.

allkeys policies with access data scan the keys in turn (``lru_walk``); the others sample at random (``sampling``).
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from .lru_walk import Walk
from .sampling import Batch, Drawing

if TYPE_CHECKING:
    from random import Random

    from .database import Database


@dataclass(frozen=True, slots=True)
class Policy:
    """An eviction policy. ``order`` is lru, lfu, ttl, random, or empty for noeviction."""

    order: str
    volatile: bool  #: evict only keys with a TTL
    writes_only: bool = False  #: LRM: the order is lru, but reading a key does not count as a use

    @classmethod
    def named(cls, name: str) -> Policy:
        """The policy of that name."""
        if name == "noeviction":
            return cls("", volatile=False)
        scope, _, order = name.partition("-")
        return cls("lru" if order == "lrm" else order, scope == "volatile", writes_only=order == "lrm")

    @property
    def ranks_by_use(self) -> bool:
        """Whether idle times or LFU counters decide. Only then do they go with a key into a snapshot or to a peer."""
        return self.order in ("lru", "lfu")


class Eviction(Protocol):
    """Chooses keys by one policy."""

    def choose(self, databases: Sequence[Database], samples: int, count: int) -> list[Batch]:
        """About ``count`` keys to evict, possibly with duplicates or deleted keys.

        The result can be empty by chance.
        """


def eviction(policy: Policy, rng: Random) -> Eviction:
    """The key chooser for this policy."""
    if policy.ranks_by_use and not policy.volatile:
        return Walk(rng)
    return Drawing(policy.order, rng, volatile=policy.volatile)
