"""The set value.

As in Redis it is an ``IntSet`` while all members are integers and few, a ``Pack`` in the order of insertion while they
are few and short, and otherwise ``Elements``, a ``hashtable``, from then on.
"""

from collections.abc import Container, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, ClassVar, Final, Protocol

from ..resp.numbers import integer_of
from .buckets import Elements
from .corruption import Malformed
from .packs import OBJECT_BYTES, SET, Collection, IntSet, Pack, fits
from .random_picks import pick, sample

if TYPE_CHECKING:
    from random import Random

type Members = IntSet | Pack | Elements[bool]

#: More integers than this are never an intset, regardless of the configuration.
INTSET_MAX: Final = 1 << 28


class SetLimits(Protocol):
    """The configured size limits of the ``intset`` and ``listpack`` encodings."""

    @property
    def set_max_intset_entries(self) -> int:
        """The maximum length of an intset."""

    @property
    def set_max_listpack_entries(self) -> int:
        """The maximum length of a listpack."""

    @property
    def set_max_listpack_value(self) -> int:
        """The longest member of a listpack, in bytes."""


def _fits(count: int, length: int, limits: SetLimits) -> bool:
    return fits(count, length, limits.set_max_listpack_entries, limits.set_max_listpack_value)


def _strings(members: list[bytes], limits: SetLimits) -> Members:
    """The form of distinct members that are not an intset."""
    if _fits(len(members), 0, limits) and _fits(0, max(map(len, members), default=0), limits):
        return Pack(SET, members)
    return Elements(dict.fromkeys(members, True))


class SetValue(Collection):
    """A set. Methods that change it take the current limits."""

    __slots__ = ()

    type_name: ClassVar[str] = "set"

    def __init__(self, data: Members | None = None) -> None:
        self._data: Members = Pack(SET) if data is None else data

    # ---- constructors

    @classmethod
    def of(cls, members: Sequence[bytes], limits: SetLimits) -> SetValue:
        """A new set as SADD creates it: the first member and the number of members decide the initial encoding."""
        if integer_of(members[0]) is not None and len(members) <= limits.set_max_intset_entries:
            return cls.collected(members, limits)
        if not _fits(len(members), 0, limits):
            return cls(Elements(dict.fromkeys(members, True)))
        return cls(_strings(list(dict.fromkeys(members)), limits))

    @classmethod
    def collected(cls, members: Iterable[bytes], limits: SetLimits) -> SetValue:
        """A set as SUNIONSTORE creates it: an intset until a non-integer is added."""
        made = cls(IntSet())
        for member in members:
            made.add(member, limits)
        return made

    @classmethod
    def packed(cls, members: Iterable[bytes], limits: SetLimits) -> SetValue:
        """A set of distinct members for SPOP's remainder: it starts as a listpack, even for integers."""
        return cls(_strings(list(members), limits))

    @classmethod
    def compact(cls, members: Sequence[bytes], limits: SetLimits) -> SetValue:
        """A set of distinct members in the smallest possible encoding, as SINTERSTORE creates it."""
        integers = len(members) <= limits.set_max_intset_entries and None not in map(integer_of, members)
        return cls.collected(members, limits) if integers else cls.packed(members, limits)

    @classmethod
    def loaded(cls, members: list[bytes], limits: SetLimits) -> SetValue:
        """Like ``of``, for stored data. Raises Malformed."""
        made = cls.of(members, limits)
        if len(made) != len(members):
            raise Malformed("a duplicate element")
        return made

    @staticmethod
    def is_large(count: int, longest: int, _total: int, limits: SetLimits) -> bool:
        """Whether ``of`` gives the large encoding to so many members of these sizes, unless it begins with an
        intset."""
        return not _fits(count, longest, limits)

    # ---- reading

    @property
    def encoding(self) -> str:
        """The name for OBJECT ENCODING."""
        kind = type(self._data)
        return "intset" if kind is IntSet else "listpack" if kind is Pack else "hashtable"

    def __contains__(self, member: bytes) -> bool:
        return member in self._data

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._data)

    def probe(self) -> Container[bytes]:
        """The fastest container for many membership tests."""
        data = self._data
        return set(data.column(0)) if isinstance(data, Pack) else data  # type: ignore[return-value]  # only for bytes

    def pick(self, rng: Random) -> bytes:
        """A random member. The set must not be empty."""
        return pick(self._data, rng)

    def sample(self, rng: Random, count: int) -> list[bytes]:
        """``count`` different random members, ``count`` being at most the length."""
        return sample(self._data, rng, count)

    def scan(self, cursor: int, count: int) -> tuple[int, Iterable[bytes]]:
        """One scan step: the next cursor (0: the end) and about ``count`` members. A small set is returned whole."""
        data = self._data
        return (0, data.column(0)) if isinstance(data, (Pack, IntSet)) else data.page(cursor, count)

    # ---- changing

    def expect(self, count: int, limits: SetLimits) -> None:
        """Prepare to add this many members: convert to a hashtable at once if they alone exceed the limit."""
        most = limits.set_max_intset_entries if type(self._data) is IntSet else limits.set_max_listpack_entries
        if count > most and self.rests:
            self.enlarge()

    def enlarge(self) -> None:
        """Change from a compact encoding to the large one."""
        self._data = Elements(dict.fromkeys(self._data, True))

    def add(self, member: bytes, limits: SetLimits) -> bool:
        """Add a member; whether it is new."""
        data = self._data
        if isinstance(data, Elements):
            return data.put(member, True)
        if member in data:
            return False
        if isinstance(data, Pack) and _fits(len(data) + 1, len(member), limits):
            data.splice(len(data), len(data), (member,))
        elif isinstance(data, Pack):
            self._data = Elements(dict.fromkeys([*data, member], True))
        elif (number := integer_of(member)) is None:
            self._data = _strings([*data, member], limits)
        elif data.add(number) and len(data) > min(limits.set_max_intset_entries, INTSET_MAX):
            self.enlarge()
        return True

    def remove(self, member: bytes) -> bool:
        """Remove a member; whether it existed."""
        data = self._data
        if isinstance(data, Elements):
            return data.pop(member) is not None
        if (row := data.find(member)) >= 0:
            data.splice(row, row + 1)
        return row >= 0

    def pop(self, rng: Random) -> bytes:
        """Remove a random member. The set must not be empty."""
        member = self.pick(rng)
        self.remove(member)
        return member

    # ---- for the keyspace

    def copy(self) -> SetValue:
        """An independent copy."""
        data = self._data
        return SetValue(Elements(data) if isinstance(data, Elements) else data.copy())

    def take_apart(self) -> Iterator[object]:
        """Free the set incrementally, one batch per iteration. It must not be used afterwards."""
        if isinstance(self._data, Elements):
            yield from self._data.take_apart()

    def memory(self, samples: int | None = None) -> int:
        """The size in bytes, from running totals."""
        return OBJECT_BYTES + self._data.memory(samples)

    def check(self) -> None:
        """Assert the invariants."""
        self._data.check()
        assert len(set(self)) == len(self)
