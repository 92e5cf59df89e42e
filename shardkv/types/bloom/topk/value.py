"""A Top-K sketch (HeavyKeeper): a table of decaying counts, and a min-heap of the most frequent items.

Decay is random. The numbers come from a counter that is saved with the sketch, in padding that Redis ignores, so
replicas and a replayed AOF reach exactly the primary's state.
"""

from struct import Struct
from typing import TYPE_CHECKING, Final, Self

from ....module import Malformed, Reader, Writer
from ..buffers import zeroed_counters
from ..compiled import loops_of
from ..sketch import Sketch

if TYPE_CHECKING:
    from . import loops_pure as loops
else:
    loops = loops_of(__package__)

_ENTRY: Final = Struct("<II8xII")  #: fingerprint, length of the item, count, padding
_CELL_BYTES: Final = 8
_OBJECT_BYTES, _ENTRY_BYTES = 380, 56  #: of Python objects; an entry with its item, without the item's text


def size_of(k: int, width: int, depth: int) -> int:
    """The memory of a sketch without the text of its items."""
    return _OBJECT_BYTES + _ENTRY_BYTES * k + _CELL_BYTES * width * depth


class TopK(Sketch, name="TopK-TYPE", version=0):
    """The value of a TOPK key. Table and heap both hold pairs of fingerprint and count."""

    __slots__ = ("decay", "depth", "draws", "heap", "item_bytes", "items", "table", "width")

    def __init__(self, k: int, width: int, depth: int, decay: float) -> None:
        self.width, self.depth, self.decay = width, depth, decay
        self.table = zeroed_counters(2 * width * depth)
        self.heap = zeroed_counters(2 * k)
        self.items: list[bytes | None] = [None] * k  #: in the order of the heap
        self.item_bytes = 0
        self.draws = 0  #: random numbers used so far, modulo 2**32

    def add(self, item: bytes, increment: int) -> bytes | None:
        """Count an item. Returns the item that it expels from the list."""
        return loops.topk_add(self, item, increment)

    def __contains__(self, item: bytes) -> bool:
        return loops.topk_find(self, item) >= 0

    def count(self, item: bytes) -> int:
        """An item's estimated count. As in Redis, a listed item's cells are ignored below the list's minimum."""
        count = loops.topk_count(self, item)
        return 0 if count < self.heap[1] and item in self else count

    def ranking(self) -> list[tuple[bytes, int]]:
        """The listed items with their counts, most frequent first."""
        entries = zip(self.items, self.heap[1::2], strict=True)
        listed = [(item, count) for item, count in entries if item is not None and count]
        return sorted(listed, key=lambda entry: -entry[1])

    def memory(self, samples: int | None = None) -> int:
        return size_of(len(self.items), self.width, self.depth) + self.item_bytes

    def save(self, out: Writer) -> None:
        """Write the parameters, the table, the heap and its items."""
        for field in (len(self.items), self.width, self.depth):
            out.number(field)
        out.real(self.decay)
        out.text(self.table.tobytes())
        items, heap = [item or b"" for item in self.items], self.heap
        out.text(
            b"".join(
                _ENTRY.pack(heap[2 * index], len(item), heap[2 * index + 1], 0 if index else self.draws)
                for index, item in enumerate(items)
            )
        )
        for item in items:
            out.text(item + b"\0")

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        """Read a sketch and validate all that the kernels rely on."""
        cls.check_version(version)
        k, width, depth, decay = source.number(), source.number(), source.number(), source.real()
        table, heap = source.text(), source.text()
        if not (0 < len(table) == _CELL_BYTES * width * depth and 0 < len(heap) == _ENTRY.size * k and 0 < decay <= 1):
            raise Malformed("the parameters of a Top-K sketch do not match its data")
        top = cls(k, width, depth, decay)
        memoryview(top.table).cast("B")[:] = table
        top.draws = _ENTRY.unpack_from(heap)[-1]
        for index, (fingerprint, _, count, _) in enumerate(_ENTRY.iter_unpack(heap)):
            text = source.text()
            if not text.endswith(b"\0"):
                raise Malformed("an item of a Top-K sketch is not terminated")
            if fingerprint or count or len(text) > 1:
                top.heap[2 * index], top.heap[2 * index + 1], top.items[index] = fingerprint, count, text[:-1]
                top.item_bytes += len(text) - 1
        return top
