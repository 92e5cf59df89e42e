"""The compact encodings of collections: ``Pack``, which is a listpack, and ``IntSet``.

Compiled (``pack_kernels``), each is one block of bytes in Redis's format. The key table keeps those bytes in the key's
entry, where the fast path edits them with the same functions. The classes here define the behaviour, on Python's
containers.
"""

import sys
from array import array
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from struct import Struct
from sys import getsizeof
from typing import TYPE_CHECKING, Any, Final, Self

from ..extensions import SharedField, is_compiled
from ..resp.numbers import integer_of
from . import listpack

if TYPE_CHECKING:
    from .heap import Movable

#: The kinds of compact encodings. A record is a hash with few fields that Redis would hold in a ``hashtable``.
#: From TIMED_HASH on, each row ends with an expiry time, or with 0.
LIST, SET, INTSET, ZSET, HASH, RECORD, TIMED_HASH, TIMED_SET = range(3, 11)
#: The elements of a row, by kind: a member; a member and its score or time; a field, its value and perhaps its time.
WIDTHS: Final = {LIST: 1, SET: 1, ZSET: 2, HASH: 2, RECORD: 2, TIMED_HASH: 3, TIMED_SET: 2}

#: Bounds of the ``*-max-listpack-*`` options. Within them the header of a listpack can hold its count and its size.
ROWS_MAX: Final = 10_000
LONGEST_MAX: Final = 16_000

#: The bytes of a ``Collection`` without its data.
OBJECT_BYTES: Final = 64

_WHOLE: Final = float(1 << 53)
_INTSET_HEAD: Final = Struct("<II")
_CODES: Final = {2: "h", 4: "i", 8: "q"}


def fits(rows: int, length: int, most: int, longest: int) -> bool:
    """Whether a listpack may have so many rows and an element of this length, by the options of its type."""
    return rows <= most and length <= longest and rows <= ROWS_MAX and length <= LONGEST_MAX


def score_text(score: float) -> bytes:
    """A score as a listpack holds it. A negative zero loses its sign."""
    return b"%d" % score if -_WHOLE < score < _WHOLE and score == int(score) else b"%a" % score


class Pack:
    """Elements in rows. Indexes count rows and are in range. ``size`` is that of the listpack, in bytes."""

    __slots__ = ("_elements", "_width", "kind", "size")

    def __init__(self, kind: int, elements: Sequence[bytes] = ()) -> None:
        self.kind = kind
        self.size = listpack.EMPTY + sum(map(listpack.entry_size, elements))
        self._elements = list(elements)
        self._width = WIDTHS[kind]

    def __len__(self) -> int:
        return len(self._elements) // self._width

    def __bytes__(self) -> bytes:
        return listpack.encode(self._elements)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.column(0))

    def __contains__(self, key: bytes) -> bool:
        return self.find(key) >= 0

    def __getitem__(self, row: int) -> bytes:
        return self._elements[row * self._width]

    def become_record(self) -> None:
        """Change the kind of a hash."""
        self.kind = RECORD

    def find(self, key: bytes) -> int:
        """The first row that begins with a key, or -1."""
        try:
            return self.column(0).index(key)
        except ValueError:
            return -1

    def get(self, key: bytes) -> bytes | None:
        """The element after a key, or None."""
        row = self.find(key)
        return None if row < 0 else self._elements[row * self._width + 1]

    def positions(self, element: bytes) -> list[int]:
        """Where a list has an element."""
        return [index for index, held in enumerate(self._elements) if held == element]

    def slice(self, start: int, end: int) -> list[bytes]:
        """All elements of the rows [``start``, ``end``)."""
        return self._elements[start * self._width : end * self._width]

    def column(self, column: int) -> list[bytes]:
        """One element of each row."""
        return self._elements[column :: self._width]

    def splice(self, start: int, end: int, elements: Sequence[bytes] = ()) -> None:
        """Replace the rows [``start``, ``end``) by those that the elements make up."""
        self.size += sum(map(listpack.entry_size, elements)) - sum(map(listpack.entry_size, self.slice(start, end)))
        self._elements[start * self._width : end * self._width] = elements

    def push(self, elements: Sequence[bytes], start: int, size_max: int, count_max: int, left: bool) -> int:
        """Add the elements from ``start`` on to one end of a list, as long as their text stays within the limits. An
        empty list takes one in any case. Returns the index of the first that is left."""
        held = self._elements
        for index in range(start, len(elements)):
            if held and (len(held) >= count_max or self.size + len(elements[index]) > size_max):
                return index
            held.insert(0 if left else len(held), elements[index])
            self.size += listpack.entry_size(elements[index])
        return len(elements)

    def soonest(self) -> int:
        """The earliest time in a timed hash or set, or 0."""
        return min(filter(None, map(int, self.column(self._width - 1))), default=0)

    def due(self, now: int) -> list[tuple[int, bytes]]:
        """The fields or members that expired before ``now``, each after its time."""
        return [
            (at, field) for at, field in zip(map(int, self.column(self._width - 1)), self, strict=True) if 0 < at < now
        ]

    def score(self, member: bytes) -> float | None:
        """The score in a sorted set, or None."""
        text = self.get(member)
        return None if text is None else float(text)

    def bisect_left(self, entry: tuple[float, bytes]) -> int:
        """How many rows of a sorted set come before a score and a member."""
        held = self._elements
        return bisect_left(range(0, len(held), 2), entry, key=lambda at: (float(held[at + 1]), held[at]))

    def entries(self, start: int, end: int) -> list[tuple[float, bytes]]:
        """The scores and members of the rows [``start``, ``end``) of a sorted set."""
        flat = self.slice(start, end)
        return list(zip(map(float, flat[1::2]), flat[::2], strict=True))

    def scores(self) -> dict[bytes, float]:
        """The score of each member of a sorted set."""
        return {member: score for score, member in self.entries(0, len(self))}

    def copy(self) -> Self:
        """An independent copy."""
        return type(self)(self.kind, self._elements)

    def memory(self, samples: int | None = None) -> int:
        """The size in memory, in bytes."""
        return 176 + self.size + 48 * len(self._elements)

    def check(self) -> None:
        """Assert the invariants."""
        assert self.size == len(bytes(self))
        assert not len(self._elements) % self._width


class IntSet:
    """Integers in ascending order, two, four or eight bytes each. They are read as their texts, like a ``Pack``.

    ``blob`` must be a valid intset. The width grows when it has to, and never shrinks.
    """

    __slots__ = ("_numbers",)

    kind: Final = INTSET

    def __init__(self, blob: bytes | None = None) -> None:
        self._numbers = array("h") if blob is None else _little_endian(array(_CODES[blob[0]], blob[8:]))

    def __len__(self) -> int:
        return len(self._numbers)

    def __bytes__(self) -> bytes:
        return _INTSET_HEAD.pack(self._numbers.itemsize, len(self)) + _little_endian(self._numbers[:]).tobytes()

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.column(0))

    def __contains__(self, member: bytes) -> bool:
        return self.find(member) >= 0

    def __getitem__(self, row: int) -> bytes:
        return b"%d" % self._numbers[row]

    def find(self, member: bytes) -> int:
        """The index of a member, or -1."""
        number = integer_of(member)
        row = len(self) if number is None else bisect_left(self._numbers, number)
        return row if row < len(self) and self._numbers[row] == number else -1

    def column(self, column: int) -> list[bytes]:
        """All members."""
        return [b"%d" % number for number in self._numbers]

    def add(self, number: int) -> bool:
        """Add a member; whether it is new."""
        row = bisect_left(self._numbers, number)
        if row < len(self) and self._numbers[row] == number:
            return False
        width = next(width for width in _CODES if -(1 << 8 * width - 1) <= number < 1 << 8 * width - 1)
        if width > self._numbers.itemsize:
            self._numbers = array(_CODES[width], self._numbers)
        self._numbers.insert(row, number)
        return True

    def splice(self, start: int, end: int) -> None:
        """Remove the members [``start``, ``end``)."""
        del self._numbers[start:end]

    def copy(self) -> Self:
        """An independent copy."""
        return type(self)(bytes(self))

    def memory(self, samples: int | None = None) -> int:
        """The size in memory, in bytes."""
        return 96 + getsizeof(self._numbers)

    def check(self) -> None:
        """Assert the invariants."""
        assert list(self._numbers) == sorted(set(self._numbers))


def _little_endian(numbers: array[int]) -> array[int]:
    if sys.byteorder == "big":
        numbers.byteswap()
    return numbers


def adopt(kind: int, blob: bytes, most: int, longest: int) -> Pack | None:
    """A listpack from outside as it is, if it is valid, within the limits and encoded as here. None leaves it to be
    decoded, as it always is without the compiled module."""
    return None


PlainPack, PlainIntSet = Pack, IntSet
if not TYPE_CHECKING and is_compiled(".pack_kernels", __package__):
    from .pack_kernels import IntSet, Pack, adopt  # noqa: F401  # for the other modules


class Collection:
    """A list, set, sorted set or hash. ``_data`` is its compact encoding or its large one."""

    __slots__ = ("_data",)

    _data: SharedField[Any]

    def __len__(self) -> int:
        return len(self._data)

    @property
    def small(self) -> Pack | IntSet | None:
        """The compact encoding, to be read only; None if it has the large one."""
        return self._data if self.rests else None

    @property
    def rests(self) -> bool:
        """Whether it has its compact encoding."""
        return type(self._data) in (Pack, IntSet)

    @property
    def parts(self) -> tuple[Movable, ...]:
        """The owners of its blocks, if it is compiled."""
        return (self._data,)
