"""Random selection of the members or fields of a collection, in any form."""

from typing import TYPE_CHECKING, Any, Final

from .packs import IntSet, Pack

if TYPE_CHECKING:
    from random import Random

    from .buckets import Elements

type Keyed = Pack | IntSet | Elements[Any]

#: If more than 1/SPARSE of the keys are wanted, go through all keys instead of drawing them one by one.
SPARSE: Final = 3


def pick(held: Keyed, rng: Random) -> bytes:
    """A random key of a collection that is not empty, each about as likely."""
    return held[int(rng.random() * len(held))] if isinstance(held, (Pack, IntSet)) else held.choose(rng)


def sample(held: Keyed, rng: Random, count: int) -> list[bytes]:
    """``count`` different random keys; ``count`` is at most the length."""
    size = len(held)
    if count * SPARSE > size:
        # Each key is taken with the probability: keys that are still wanted / keys that are left.
        taken: list[bytes] = []
        for key, left in zip(held, range(size, 0, -1), strict=True):
            if rng.random() * left < count - len(taken):
                taken.append(key)
        return taken
    found: dict[bytes, None] = {}
    while len(found) < count:
        found[pick(held, rng)] = None
    return list(found)


def distinct_indexes(size: int, rng: Random, count: int) -> list[int]:
    """``count`` different random numbers below ``size``."""
    if count * SPARSE > size:
        return rng.sample(range(size), count)
    found: dict[int, None] = {}
    while len(found) < count:
        found[int(rng.random() * size)] = None
    return list(found)
