"""A count-min sketch: rows of 32-bit counters, of which an item has one in each row."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, Self

from ....module import Malformed, Reader, Writer
from ..buffers import zeroed_counters
from ..compiled import loops_of
from ..limits import MAX_COUNT
from ..sketch import Sketch

if TYPE_CHECKING:
    from . import loops_pure as loops
else:
    loops = loops_of(__package__)

COUNTER_BYTES: Final = 4
_OBJECT_BYTES: Final = 200


class CountMinSketch(Sketch, name="CMSk-TYPE", version=0):
    """The value of a CMS key."""

    __slots__ = ("counters", "depth", "total", "width")

    def __init__(self, width: int, depth: int) -> None:
        self.width, self.depth = width, depth
        self.counters = zeroed_counters(width * depth)
        self.total = 0  #: of all increments, modulo 2**64

    def add(self, item: bytes, increment: int) -> int:
        """Count an item, and return its new estimate."""
        self.total = (self.total + increment) % 2**64
        return loops.cms_add(self.counters, self.width, item, increment)

    def count(self, item: bytes) -> int:
        """An upper bound of an item's count."""
        return loops.cms_add(self.counters, self.width, item, 0)

    def merge(self, sources: Sequence[CountMinSketch], weights: list[int]) -> bool:
        """Become the weighted sum of sketches of the same size; False, with no change, on overflow."""
        total = sum(source.total * weight for source, weight in zip(sources, weights, strict=True))
        counters = loops.cms_merge([source.counters for source in sources], weights)
        if counters is None or not 0 <= total <= MAX_COUNT:
            return False
        self.counters, self.total = counters, total
        return True

    def memory(self, samples: int | None = None) -> int:
        return _OBJECT_BYTES + COUNTER_BYTES * len(self.counters)

    def save(self, out: Writer) -> None:
        """Write the dimensions, the total and the counters."""
        for field in (self.width, self.depth, self.total):
            out.number(field)
        out.text(self.counters.tobytes())

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        """Read a sketch and validate all that the kernels rely on."""
        cls.check_version(version)
        width, depth, total, data = source.number(), source.number(), source.number(), source.text()
        if not data or len(data) != COUNTER_BYTES * width * depth:
            raise Malformed("the size of a count-min sketch does not match its width and depth")
        sketch = cls(width, depth)
        sketch.total = total
        memoryview(sketch.counters).cast("B")[:] = data
        return sketch
