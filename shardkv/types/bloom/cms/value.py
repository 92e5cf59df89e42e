"""A count-min sketch: rows of counters, of which an item has one in each row."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from ....module import Malformed, Reader, Writer
from ....persist.rdb.opcodes import VERSION_MEMBER_TIMES
from ..buffers import zeroed_counters
from ..compiled import loops_of
from ..limits import MAX_COUNT
from ..sketch import Sketch

if TYPE_CHECKING:
    from . import loops_pure as loops
else:
    loops = loops_of(__package__)

COUNTER_BYTES: Final = 4
#: The types of the counters by their size in bytes, which is the cell size.
TYPECODES: Final = {1: "B", 2: "H", 4: "I", 8: "Q"}
_OBJECT_BYTES: Final = 200


class CountMinSketch(Sketch, name="CMSk-TYPE", version=0):
    """The value of a CMS key with the default cell size. Its counters saturate, as they did before Redis 8.12."""

    __slots__ = ("counters", "depth", "total", "width")

    def __init__(self, width: int, depth: int, cell_size: int = COUNTER_BYTES) -> None:
        self.width, self.depth = width, depth
        self.counters = zeroed_counters(width * depth, TYPECODES[cell_size])
        self.total = 0  #: of all increments, modulo 2**64

    @property
    def cell_size(self) -> int:
        return self.counters.itemsize

    def change(self, item: bytes, increment: int) -> int | None:
        """Add to an item's count, and return its new estimate. None, with no change, if a counter or the total would
        leave its range."""
        if not 0 <= self.total + increment <= max(self.total, MAX_COUNT):
            return None
        count = loops.cms_change(self.counters, self.width, item, increment)
        if count is not None:
            self.total += increment
        return count

    def add(self, item: bytes, increment: int) -> int:
        """Count an item in a sketch of the default cell size, and return its new estimate."""
        self.total = (self.total + increment) % 2**64
        return loops.cms_add(self.counters, self.width, item, increment)

    def count(self, item: bytes) -> int:
        """An upper bound of an item's count."""
        return loops.cms_change(self.counters, self.width, item, 0) or 0

    def merge(self, sources: Sequence[CountMinSketch], weights: list[int]) -> bool:
        """Become the weighted sum of sketches of the same size; False, with no change, on overflow."""
        total = sum(source.total * weight for source, weight in zip(sources, weights, strict=True))
        counters = loops.cms_merge([source.counters for source in sources], weights)
        if counters is None or not 0 <= total <= MAX_COUNT:
            return False
        self.counters, self.total = counters, total
        return True

    def memory(self, samples: int | None = None) -> int:
        return _OBJECT_BYTES + self.cell_size * len(self.counters)

    def save(self, out: Writer) -> None:
        """Write the dimensions, the total and the counters."""
        for field in (self.width, self.depth, self.total):
            out.number(field)
        if self.type_version:
            out.number(self.cell_size)
        out.text(self.counters.tobytes())

    @classmethod
    def load(cls, source: Reader, version: int) -> CountMinSketch:
        """Read a sketch and validate all that the kernels rely on."""
        if version > SizedSketch.type_version:
            cls.check_version(version)
        width, depth, total = source.numbers(3)
        cell_size, data = source.number() if version else COUNTER_BYTES, source.text()
        if cell_size not in TYPECODES:
            raise Malformed(f"a count-min sketch with the unknown cell size {cell_size}")
        if not data or len(data) != cell_size * width * depth:
            raise Malformed("the size of a count-min sketch does not match its width and depth")
        if (version and total > MAX_COUNT) or (cell_size == 8 and not data[7::8].isascii()):  # the highest bytes
            raise Malformed("a count-min sketch with a count of more than 63 bits")
        sketch = new_sketch(width, depth, cell_size)
        sketch.total = total
        memoryview(sketch.counters).cast("B")[:] = data
        return sketch


class SizedSketch(CountMinSketch, name="CMSk-TYPE", version=1):
    """A sketch with another cell size, which needs the encoding of Redis 8.12. The fast path leaves it to Python."""

    __slots__ = ()

    dump_version = VERSION_MEMBER_TIMES


def new_sketch(width: int, depth: int, cell_size: int) -> CountMinSketch:
    """An empty sketch, in the oldest encoding that holds it."""
    return (CountMinSketch if cell_size == COUNTER_BYTES else SizedSketch)(width, depth, cell_size)
