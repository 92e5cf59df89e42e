"""The bitmap type: the offsets of the ones as a Roaring bitmap, and the length that a string of these bits would have.

pyroaring is imported for the first bitmap. It keeps each range of 65,536 bits that has a one in a *container*.

This module works around three faults of the library. ``contains_range`` overlooks missing containers. An iterator that
starts beyond the last one is never freed. Its statistics leave out the spare capacity of containers.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import reduce
from itertools import takewhile
from operator import and_, or_, xor
from struct import pack
from typing import TYPE_CHECKING, Final

from .bits import Text, count_in_bytes
from .corruption import Malformed

if TYPE_CHECKING:
    from pyroaring import BitMap64

#: The greatest length in bytes: the number of bits is a signed 64-bit integer.
LENGTH_MAX: Final = (1 << 60) - 1

_CONTAINER_BITS: Final = 1 << 16
_CONTAINER_BYTES: Final = _CONTAINER_BITS // 8
#: A container with more ones is stored as a bitset, unless runs are shorter.
_ARRAY_MAX: Final = 4096
#: Begins the serialization of a 32-bit bitmap that has no runs.
_COOKIE: Final = 12346
#: A string has the highest bit of each byte first, and a bitset the lowest.
_MIRRORED: Final = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))
_MIRRORED_INVERTED: Final = _MIRRORED[::-1]
#: About what a bitmap and each container take beside their data, in bytes.
_OBJECT_BYTES: Final = 400
_CONTAINER_OVERHEAD: Final = 96
#: A cleared one leaves two spare bytes in an array. They are freed when they may be a quarter of the counted memory.
_BYTES_PER_CLEARED: Final = 8


def _roaring() -> type[BitMap64]:
    from pyroaring import BitMap64

    return BitMap64


def _without_spare_capacity(ones: BitMap64) -> BitMap64:
    """A copy that takes only the memory that it needs. ``shrink_to_fit`` is missing in pyroaring 1.0."""
    return _roaring().deserialize(ones.serialize())


class BitmapValue:
    """``length`` is in bytes, and no one lies beyond it."""

    __slots__ = ("_bytes", "_changes_left", "_cleared", "_ones", "length")

    type_name: Final = "bitmap"
    encoding: Final = "bitmap-roaring"

    def __init__(self, length: int = 0, ones: BitMap64 | None = None) -> None:
        self.length = length
        self._ones = _roaring()() if ones is None else ones
        self._bytes = 0  #: the memory at the last measurement
        self._changes_left = -1  #: how many bits may change before the next measurement
        self._cleared = 0  #: how many ones were cleared since the spare capacity was last freed

    @classmethod
    def of(cls, text: Text) -> BitmapValue:
        """The bits of a string."""
        ones = _roaring()()
        for start in range(0, len(text), 256 * _CONTAINER_BYTES):  # A union takes longer the larger its left side is.
            end = min(len(text), start + 256 * _CONTAINER_BYTES)
            ones |= _ones_between(text, start, end)
        return cls(len(text), ones)

    @classmethod
    def loaded(cls, length: int, data: bytes) -> BitmapValue:
        """A bitmap from the portable serialization of its ones. Raises Malformed."""
        try:
            ones = _roaring().deserialize(data)
        except ValueError, IndexError:
            raise Malformed("an invalid Roaring bitmap") from None
        with suppress(ValueError):  # The library ignores trailing bytes, but notices if one that it needs is missing.
            _roaring().deserialize(data[:-1])
            length = -1
        if not 0 <= length <= LENGTH_MAX or (ones and ones.max() >= 8 * length):
            raise Malformed("a bitmap whose data do not match its length")
        return cls(length, ones)

    def serialize(self) -> bytes:
        """The portable serialization of the ones."""
        return self._ones.serialize()

    def __len__(self) -> int:
        return 1  # Like a string it is one element, and it exists even without a bit.

    # ---- bits; a range includes its last one

    def count(self, first: int, last: int) -> int:
        """How many ones a range has."""
        return self._ones.range_cardinality(first, last + 1)

    def offsets(self, bit: int, first: int, last: int) -> Iterator[int]:
        """The offsets of the ones or of the zeros in a range, in ascending order."""
        if bit:
            if self._ones and first <= self._ones.max():
                yield from takewhile(last.__ge__, self._ones.iter_equal_or_larger(first))
            return
        for start in range(first, last + 1, _CONTAINER_BITS):
            end = min(last + 1, start + _CONTAINER_BITS)
            if self.count(start, end - 1) < end - start:
                yield from self._part(start, end).flip(start, end)

    def _part(self, start: int, end: int) -> BitMap64:
        window = _roaring()()
        window.add_range(start, end)
        return window & self._ones

    def get_field(self, offset: int, width: int, *, signed: bool = False) -> int:
        """The number in the ``width`` bits from bit ``offset`` on."""
        last = offset + width - 1
        number = (
            int(offset in self._ones) if width == 1 else sum(1 << last - at for at in self.offsets(1, offset, last))
        )
        return number - (1 << width) if signed and number >> (width - 1) else number

    def set_field(self, offset: int, width: int, number: int) -> None:
        """Write a number, a negative one as its two's complement, into ``width`` bits within the length."""
        for place in range(width):
            at = offset + width - 1 - place
            if number >> place & 1:
                self._ones.add(at)
            elif at in self._ones:
                self._ones.discard(at)
                self._cleared += 1
        self._changes_left -= width
        if self._cleared * _BYTES_PER_CLEARED > max(self._bytes, _OBJECT_BYTES):
            self._ones, self._cleared = _without_spare_capacity(self._ones), 0
            self.memory()  # A value that was never measured would otherwise be rebuilt again soon.

    @classmethod
    def combined(cls, operation: str, sources: Sequence[BitmapValue]) -> BitmapValue:
        """The result of an operation of BITOP, which is as long as the longest source."""
        length = max(source.length for source in sources)
        first, *others = (source._ones for source in sources)
        if operation == "NOT":
            ones = first.flip(0, 8 * length)
        elif fold := {"AND": and_, "OR": or_, "XOR": xor}.get(operation):
            ones = reduce(fold, others, first.copy())
        elif operation == "ONE":
            ones, seen = first.copy(), first
            for other in others:
                ones, seen = (ones - other) | (other - seen), seen | other
        else:
            rest = reduce(or_, others)
            ones = first - rest if operation == "DIFF" else rest - first if operation == "DIFF1" else first & rest
        return cls(length, _without_spare_capacity(ones))

    # ---- for the keyspace

    def copy(self) -> BitmapValue:
        """An independent copy."""
        return BitmapValue(self.length, self._ones.copy())

    def memory(self, samples: int | None = None) -> int:
        """An estimate in bytes. Measuring visits all containers, so it is repeated only after enough changes."""
        if self._changes_left < 0:
            found = self._ones.get_statistics()
            data = (
                found["n_bytes_array_containers"] + found["n_bytes_run_containers"] + found["n_bytes_bitset_containers"]
            )
            self._bytes = _OBJECT_BYTES + _CONTAINER_OVERHEAD * found["n_containers"] + data
            self._changes_left = found["n_containers"] // 16
        return self._bytes

    def digest_items(self) -> Iterator[bytes]:
        """The content, in a form that does not depend on the kinds of the containers."""
        yield b"%d" % self.length
        end = 0
        while (first := next(self.offsets(1, end, 8 * self.length), None)) is not None:
            end = (first | _CONTAINER_BITS - 1) + 1
            part = self._part(first, end)
            if len(part) <= _ARRAY_MAX:  # An array and runs can be equally short, and would both stay as they are.
                part = _roaring()(part.to_array())
            part.run_optimize()
            yield part.serialize()

    def check(self) -> None:
        """Assert the invariants."""
        assert not self._ones or self._ones.max() < 8 * self.length


def _ones_between(text: Text, start: int, end: int) -> BitMap64:
    """The ones in some whole containers of a string.

    The library reads bytes only as serialized bitsets, which must have many ones. So a sparse piece is read inverted.
    """
    ones = _roaring()()
    for at in range(start, end, _CONTAINER_BYTES):
        piece = bytes(text[at : at + _CONTAINER_BYTES]).ljust(_CONTAINER_BYTES, b"\0")
        if count := count_in_bytes(piece, 0, _CONTAINER_BYTES):
            is_sparse, first = count <= _ARRAY_MAX, 8 * at
            count = _CONTAINER_BITS - count if is_sparse else count
            # One bucket with one container, whose bitset begins 16 bytes after the cookie.
            head = pack("<QIIIHHI", 1, first >> 32, _COOKIE, 1, first >> 16 & 0xFFFF, count - 1, 16)
            part = _roaring().deserialize(head + piece.translate(_MIRRORED_INVERTED if is_sparse else _MIRRORED))
            ones |= part.flip(first, first + _CONTAINER_BITS) if is_sparse else part
    ones.run_optimize()
    return ones
