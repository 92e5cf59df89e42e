"""Array values: strings under sparse 64-bit indexes, and a cursor for appending.

Elements are stored in chunks, in index order. A chunk is a packed array of indexes and a list of their values, so a gap
costs nothing and every access is two binary searches.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from itertools import repeat
from typing import Final

from ..extensions import SharedField

MAX_INDEX: Final = 2**64 - 2
#: Maximum elements per chunk.
CHUNK: Final = 512

#: Estimated bytes, without the values' own.
_OVERHEAD: Final = 350
_CHUNK_OVERHEAD: Final = 200
_ELEMENT_OVERHEAD: Final = 56
#: DEBUG DIGEST mixes in each empty index, as Redis does, up to this far beyond the number of elements.
_DIGESTED_GAP: Final = 1 << 16


class ArrayValue:
    """An array. No chunk is empty."""

    __slots__ = ("count", "cursor", "firsts", "indexes", "size", "values")

    type_name: Final = "array"
    encoding: Final = "sliced-array"
    rests: Final = True

    def __init__(self) -> None:
        self.firsts: SharedField[array[int]] = array("Q")  #: the first index of each chunk
        self.indexes: SharedField[list[array[int]]] = []
        self.values: SharedField[list[list[bytes]]] = []
        self.count: SharedField[int] = 0
        self.size: SharedField[int] = 0  #: bytes of all values
        self.cursor: SharedField[int] = 0  #: where ARINSERT writes next; above MAX_INDEX when the indexes are used up

    def __len__(self) -> int:
        return self.count

    @property
    def length(self) -> int:
        """The highest index in use plus one."""
        return self.indexes[-1][-1] + 1 if self.indexes else 0

    # ---- reading

    def get(self, index: int) -> bytes | None:
        """The value at an index, or None."""
        chunk = bisect_right(self.firsts, index) - 1
        if chunk < 0:
            return None
        indexes = self.indexes[chunk]
        at = bisect_right(indexes, index) - 1
        return self.values[chunk][at] if indexes[at] == index else None

    def _spans(self, start: int, end: int) -> Iterator[tuple[int, slice]]:
        """The chunks that overlap a range, each with the part inside it; the last one first if ``start > end``."""
        low, high = min(start, end), max(start, end)
        chunks = range(max(bisect_right(self.firsts, low) - 1, 0), bisect_right(self.firsts, high))
        for chunk in reversed(chunks) if start > end else chunks:
            indexes = self.indexes[chunk]
            yield chunk, slice(bisect_left(indexes, low), bisect_right(indexes, high))

    def items(self, start: int = 0, end: int = MAX_INDEX) -> Iterator[tuple[int, bytes]]:
        """Indexes and values from ``start`` to ``end``, both included; backwards if ``start > end``."""
        step = -1 if start > end else 1
        for chunk, part in self._spans(start, end):
            yield from zip(self.indexes[chunk][part][::step], self.values[chunk][part][::step], strict=True)

    def part(self, start: int, end: int) -> ArrayValue:
        """A copy of the chunks that overlap a range, for ``items`` only."""
        made = ArrayValue()
        for chunk in sorted(chunk for chunk, _ in self._spans(start, end)):
            made._add_chunk(len(made.firsts), self.indexes[chunk][:], self.values[chunk][:])
        return made

    def count_between(self, start: int, end: int) -> int:
        """How many elements a range has."""
        return sum(part.stop - part.start for _, part in self._spans(start, end))

    def places(self, low: int, count: int) -> list[bytes | None]:
        """The values at ``count`` consecutive indexes, with None for gaps."""
        found: list[bytes | None] = [None] * count
        if count:
            for index, value in self.items(low, low + count - 1):
                found[index - low] = value
        return found

    def latest(self, count: int, end: int) -> list[bytes | None]:
        """The ``count`` places before the index ``end``, oldest first, wrapping around from index 0 to the last."""
        wrapped = max(count - end, 0)
        return self.places(self.length - wrapped, wrapped) + self.places(end - count + wrapped, count - wrapped)

    # ---- writing

    def set(self, index: int, value: bytes) -> bool:
        """Store a value. True if the index was empty."""
        self.size += len(value)
        if not self.indexes or (index > self.indexes[-1][-1] and len(self.indexes[-1]) == CHUNK):
            self._add_chunk(len(self.indexes), array("Q", (index,)), [value])
            self.count += 1
            return True
        chunk = max(bisect_right(self.firsts, index) - 1, 0)
        indexes, values = self.indexes[chunk], self.values[chunk]
        at = bisect_left(indexes, index)
        if at < len(indexes) and indexes[at] == index:
            self.size -= len(values[at])
            values[at] = value
            return False
        indexes.insert(at, index)
        values.insert(at, value)
        self.firsts[chunk] = indexes[0]
        self.count += 1
        if len(indexes) > CHUNK:
            half = CHUNK // 2
            self._add_chunk(chunk + 1, indexes[half:], values[half:])
            del indexes[half:], values[half:]
        return True

    def _add_chunk(self, chunk: int, indexes: array[int], values: list[bytes]) -> None:
        self.firsts.insert(chunk, indexes[0])
        self.indexes.insert(chunk, indexes)
        self.values.insert(chunk, values)

    def set_from(self, start: int, values: Sequence[bytes]) -> int:
        """Store values at consecutive indexes; how many of these were empty."""
        return sum(map(self.set, range(start, start + len(values)), values, strict=False))

    def delete(self, start: int, end: int) -> int:
        """Delete the elements of a range; how many there were."""
        before = self.count
        emptied: list[int] = []
        for chunk, part in self._spans(start, end):
            indexes, values = self.indexes[chunk], self.values[chunk]
            self.count -= part.stop - part.start
            self.size -= sum(map(len, values[part]))
            del indexes[part], values[part]
            if indexes:
                self.firsts[chunk] = indexes[0]
            else:
                emptied.append(chunk)
        if emptied:
            gone = slice(min(emptied), max(emptied) + 1)
            del self.firsts[gone], self.indexes[gone], self.values[gone]
        return before - self.count

    def ring(self, size: int, values: Sequence[bytes]) -> None:
        """Write values at the cursor, wrapping around at ``size``."""
        length = self.length
        if length > size or 0 < self.cursor < length < size:
            self._resize_ring(size)
        for value in values:
            index = self.cursor % size
            self.set(index, value)
            self.cursor = index + 1

    def _resize_ring(self, size: int) -> None:
        """Keep the newest run of elements without a gap, at most ``size``, and move it to index 0."""
        kept: list[bytes] = []
        for value in reversed(self.latest(min(size, self.count), self.cursor % self.length)):
            if value is None:
                break
            kept.append(value)
        self.delete(0, MAX_INDEX)
        self.cursor = self.set_from(0, kept[::-1])

    # ---- the value interface

    def copy(self) -> ArrayValue:
        """An independent copy."""
        made = ArrayValue()
        made.firsts = self.firsts[:]
        made.indexes = [indexes[:] for indexes in self.indexes]
        made.values = [values[:] for values in self.values]
        made.count, made.size, made.cursor = self.count, self.size, self.cursor
        return made

    def take_apart(self) -> Iterator[object]:
        """Free the array chunk by chunk. It must not be used afterwards."""
        while self.values:
            yield self.indexes.pop(), self.values.pop()

    def memory(self, samples: int | None = None) -> int:
        """An estimate of the bytes held, in O(1)."""
        return _OVERHEAD + _CHUNK_OVERHEAD * len(self.values) + _ELEMENT_OVERHEAD * self.count + self.size

    def digest_items(self) -> Iterator[bytes]:
        """What DEBUG DIGEST mixes, in order. In a very sparse array, gaps count by their length."""
        expected = 0
        for index, value in self.items():
            gap = index - expected
            yield from repeat(b"(null)", gap) if index - self.count <= _DIGESTED_GAP else (b"(%d null)" % gap,)
            yield value
            expected = index + 1

    def check(self) -> None:
        """Assert the invariants."""
        indexes = [index for chunk in self.indexes for index in chunk]
        assert indexes == sorted(dict.fromkeys(indexes))
        assert list(self.firsts) == [chunk[0] for chunk in self.indexes]
        assert list(map(len, self.indexes)) == list(map(len, self.values))
        assert all(len(chunk) <= CHUNK for chunk in self.indexes)
        assert (self.count, self.size) == (len(indexes), sum(len(value) for _, value in self.items()))
