"""Random selection and scanning, for both plain dicts and ``Buckets``."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Final, TypeAlias, TypeVar

from .buckets import Elements, portion

if TYPE_CHECKING:
    from random import Random

V = TypeVar("V")
Keyed: TypeAlias = "dict[bytes, V] | Elements[V]"

#: Larger dicts become ``Buckets``, which support incremental scans and fast random picks.
LARGE: Final = 1024
#: Collections up to this size are scanned in one step.
FEW: Final = 128
#: If more than 1/_SPARSE of the keys are wanted, sample from a full list instead of drawing them one by one.
_SPARSE: Final = 3


def pick(held: Keyed[V], rng: Random) -> bytes:
    """A random key of a mapping that is not empty, each about as likely."""
    if type(held) is dict:
        return next(islice(held, int(rng.random() * len(held)), None))
    assert isinstance(held, Elements)
    return held.choose(rng)


def sample(held: Keyed[V], rng: Random, count: int) -> list[bytes]:
    """``count`` different random keys; ``count`` is at most the length."""
    size = len(held)
    if count == 1:
        return [pick(held, rng)]
    if size <= LARGE or count * _SPARSE > size:
        keys = list(held)
        return [keys[place] for place in sorted(rng.sample(range(size), count))]
    found: dict[bytes, None] = {}
    while len(found) < count:
        found[pick(held, rng)] = None
    return list(found)


def distinct_indexes(size: int, rng: Random, count: int) -> list[int]:
    """``count`` different random numbers below ``size``."""
    if count * _SPARSE > size:
        return rng.sample(range(size), count)
    found: dict[int, None] = {}
    while len(found) < count:
        found[int(rng.random() * size)] = None
    return list(found)


def walk(held: Keyed[V], cursor: int, count: int) -> tuple[int, dict[bytes, V]]:
    """Scan about ``count`` pairs from ``cursor`` (0: the start). Returns the next cursor (0: the end) and the pairs.

    The pairs are read-only. A small collection is returned whole for any cursor, like Redis's listpacks.
    """
    if type(held) is dict:
        return (0, held) if len(held) <= FEW else portion(held, cursor, count)
    assert isinstance(held, Elements)
    found: dict[bytes, V] = {}
    while True:
        cursor, bucket = held.step(cursor)
        if not found and len(bucket) >= count:
            return cursor, bucket
        found.update(bucket)
        if not cursor or len(found) >= count:
            return cursor, found
