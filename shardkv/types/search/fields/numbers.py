"""The index of a NUMERIC field."""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from itertools import compress, islice
from math import inf
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from pyroaring import BitMap

from ..arguments import Steps, shown, to_number
from .field_index import FieldIndex, Unindexable, scalars, wrong_json_type

if TYPE_CHECKING:
    from ..schema import Field

_BLOCK_ENTRIES: Final = 2048
_BLOCKS_PER_SLICE: Final = 32
_BYTES_PER_RECORD: Final = 16


class Block(NamedTuple):
    """Sorted values with their documents, and those once more as a bitmap for ranges that cover the block."""

    values: array[float]
    ids: array[int]
    documents: BitMap


def _block(values: array[float], ids: array[int]) -> Block:
    return Block(values, ids, BitMap(ids))


class NumberIndex(FieldIndex):
    """Blocks in the order of their values. Splitting and sweeping make new blocks: a query may hold the old ones."""

    def __init__(self, field: Field, on_json: bool) -> None:
        super().__init__(field, on_json)
        self._blocks = [_block(array("d"), array("I"))]
        self._lows = [-inf]  #: no value of a block is below its entry here, or above the next one
        self.multi_valued = False  #: whether a document has had several values

    def prepare(self, values: list[Any]) -> list[float] | None:
        if not self.on_json:
            number = None if values[0][:1].isspace() else to_number(values[0])
            if number is None:
                raise Unindexable(f"Invalid numeric value: '{shown(values[0])}'")
            return [number]
        numbers = scalars(values)
        for value in numbers:
            if type(value) not in (int, float):
                raise wrong_json_type(value)
        return list(map(float, numbers)) or None

    def add(self, doc: int, prepared: list[float]) -> None:
        self.records += len(prepared)
        self.multi_valued |= len(prepared) > 1
        for value in prepared:
            number = bisect_right(self._lows, value) - 1
            values, ids, documents = self._blocks[number]
            at = bisect_right(values, value)
            values.insert(at, value)
            ids.insert(at, doc)
            documents.add(doc)
            if len(ids) > _BLOCK_ENTRIES:
                half = len(ids) // 2
                halves = [_block(values[:half], ids[:half]), _block(values[half:], ids[half:])]
                self._blocks[number : number + 1] = halves
                self._lows.insert(number + 1, values[half])

    def spans(self, low: float, high: float) -> Iterator[tuple[Block, slice]]:
        """The parts of blocks with values from ``low`` to ``high``, both included."""
        for block in self._blocks[max(0, bisect_left(self._lows, low) - 1) : bisect_right(self._lows, high)]:
            yield block, slice(bisect_left(block.values, low), bisect_right(block.values, high))

    def between(self, low: float, high: float) -> Steps[BitMap]:
        """The documents with a value from ``low`` to ``high``, both included."""
        parts = [BitMap()]
        for block, span in self.spans(low, high):
            parts.append(
                block.documents if span.stop - span.start == len(block.ids) else BitMap(block.ids[span], optimize=False)
            )
            if len(parts) > _BLOCKS_PER_SLICE:
                parts = [BitMap.union(*parts)]
                yield
        return BitMap.union(*parts)

    def first(self, among: BitMap, descending: bool, count: int) -> Steps[list[tuple[int, float]]]:
        """The first of these documents in the order of value and id, with their values."""
        found: list[tuple[int, float]] = []
        step = -1 if descending else 1
        for number, (values, ids, documents) in enumerate(self._blocks[::step], 1):
            if matching := documents.intersect(among):
                places = compress(range(len(ids))[::step], map(among.__contains__, ids[::step]))
                found += [(ids[at], values[at]) for at in islice(places, count - len(found))]
                if len(found) == count:
                    break
            if matching or number % _BLOCKS_PER_SLICE == 0:
                yield
        return found

    def sweep(self, dead: BitMap) -> Iterator[None]:
        number = 0
        while number < len(self._blocks):  # a split meanwhile only makes a block come twice
            values, ids, documents = self._blocks[number]
            if documents.intersect(dead):
                kept = [doc not in dead for doc in ids]
                self.records -= kept.count(False)
                values, ids = array("d", compress(values, kept)), array("I", compress(ids, kept))
                self._blocks[number] = Block(values, ids, documents - dead)
            previous = self._blocks[number - 1]
            if number and len(previous.ids) + len(ids) <= _BLOCK_ENTRIES // 2:
                self._blocks[number - 1] = _block(previous.values + values, previous.ids + ids)
                del self._blocks[number], self._lows[number]
            else:
                number += 1
            yield

    def memory(self) -> int:
        return _BYTES_PER_RECORD * self.records
