"""The expiry times of hash fields and set members. Here both are called fields.

A compact collection has the time at the end of each row. A large one has ``Deadlines`` beside its elements.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple, Self, cast

from ..extensions import SharedField
from .buckets import Elements
from .deadlines import Deadlines
from .packs import OBJECT_BYTES, TIMED_HASH, WIDTHS, Collection, Pack
from .unexpired import Unexpired

if TYPE_CHECKING:
    from random import Random

    from .heap import Movable

#: The latest time that Redis's files can hold for a field, in Unix milliseconds. It is in the year 10889.
LATEST_STORED: Final = (1 << 48) - 1


class Wording(NamedTuple):
    """How the commands and events of a type are named."""

    prefix: str  #: of ``hexpire``, ``hpersist`` and the like
    noun: str  #: what the elements are called
    removal: str  #: the command that removes elements, and its event

    @property
    def keyword(self) -> bytes:
        """FIELDS or MEMBERS."""
        return self.noun.upper().encode()


class TimedCollection(Collection):
    """A hash, or a set whose members can expire."""

    __slots__ = ("_times",)

    wording: ClassVar[Wording]

    def __init__(self, data: Pack | Elements[Any]) -> None:
        self._data: Pack | Elements[Any] = data
        self._times: SharedField[Deadlines | None] = None  #: of a large collection, once a field was given a time

    if TYPE_CHECKING:  # Each subclass has these.

        def __contains__(self, field: bytes) -> bool: ...
        def pick(self, rng: Random) -> bytes: ...
        def sample(self, rng: Random, count: int) -> list[bytes]: ...
        def among(self, now: int, fields: Iterable[bytes]) -> Self: ...

    def make_room_for_times(self) -> None:
        """Become ``timed``."""
        if not self.timed:
            self._times = Deadlines()

    def delete(self, field: bytes) -> bool:
        """Remove a field; whether it existed."""
        data = self._data
        if isinstance(data, Pack):
            if (row := data.find(field)) >= 0:
                data.splice(row, row + 1)
            return row >= 0
        if self._times is not None:
            self._times.drop(field)
        return data.pop(field) is not None

    # ---- expiration

    @property
    def timed(self) -> bool:
        """Whether a field was ever given a time."""
        data = self._data
        return data.kind >= TIMED_HASH if isinstance(data, Pack) else self._times is not None

    def expiry(self, field: bytes) -> int | None:
        """When a field expires, or None."""
        data = self._data
        if isinstance(data, Pack) and data.kind >= TIMED_HASH and (row := data.find(field)) >= 0:
            return int(data.slice(row, row + 1)[-1]) or None
        return None if self._times is None else self._times.get(field)

    def expiries(self) -> dict[bytes, int]:
        """The times of all fields that have one."""
        data = self._data
        if isinstance(data, Pack) and data.kind >= TIMED_HASH:
            times = data.column(WIDTHS[data.kind] - 1)
            return {field: int(at) for field, at in zip(data.column(0), times, strict=True) if at != b"0"}
        return {} if self._times is None else dict(self._times.items())

    @property
    def next_expiry(self) -> int | None:
        """When the next field expires, or None."""
        data = self._data
        if isinstance(data, Pack) and data.kind >= TIMED_HASH:
            return data.soonest() or None
        return None if self._times is None else self._times.next

    def expire_at(self, field: bytes, at: int) -> None:
        """Set the expiry time of an existing field."""
        self.make_room_for_times()
        if self._times is None:
            self._write_time(field, max(at, 1))  # in a listpack 0 stands for none
        else:
            self._times.set(field, at)

    def persist(self, field: bytes) -> bool:
        """Remove a field's expiry time; whether it had one."""
        if self._times is not None:
            return self._times.drop(field)
        if had := self.expiry(field) is not None:
            self._write_time(field, 0)
        return had

    def _write_time(self, field: bytes, at: int) -> None:
        data = self._data
        assert isinstance(data, Pack)
        row = data.find(field)
        data.splice(row, row + 1, (*data.slice(row, row + 1)[:-1], b"%d" % at))

    def expire_fields(self, now: int, limit: int) -> list[bytes]:
        """Remove up to ``limit`` fields that expired before ``now``, and return their names, earliest first."""
        data = self._data
        if self._times is not None:
            due = self._times.due(now, limit)
        elif isinstance(data, Pack) and data.kind >= TIMED_HASH:
            due = [field for _, field in sorted(data.due(now))[:limit]]
        else:
            due = []
        return list(filter(self.delete, due))

    def expire_among(self, now: int, fields: Iterable[bytes]) -> list[bytes]:
        """Remove those of ``fields`` that expired before ``now``, and return their names."""
        return [field for field in fields if (at := self.expiry(field)) is not None and at < now and self.delete(field)]

    def unexpired(self, now: int) -> Self:
        """The fields that have not expired at ``now``, to be read before the next change, and without their times. Only
        a compact collection is copied."""
        if isinstance(self._data, Elements) and self._times is not None:
            return type(self)(cast("Elements[Any]", Unexpired(self._data, self._times, now)))
        made = self.copy()
        made.expire_fields(now, len(made))
        return made

    def set_expiries(self, times: Mapping[bytes, int]) -> None:
        """Give times to existing fields."""
        for field, at in times.items():
            self.expire_at(field, at)

    # ---- for the keyspace

    def copy(self) -> Self:
        """An independent copy."""
        data = self._data
        made = type(self)(data.copy() if isinstance(data, Pack) else Elements(data))
        made._times = None if self._times is None else self._times.copy()
        return made

    def take_apart(self) -> Iterator[object]:
        """Free it incrementally, one batch per iteration. It must not be used afterwards."""
        if isinstance(self._data, Elements):
            yield from self._data.take_apart()
        if self._times is not None:
            yield from self._times.take_apart()

    @property
    def parts(self) -> tuple[Movable, ...]:
        """See ``Collection``."""
        return super().parts + (() if self._times is None else self._times.parts)

    def memory(self, samples: int | None = None) -> int:
        """The size in bytes, from running totals."""
        return OBJECT_BYTES + self._data.memory(samples) + (0 if self._times is None else self._times.memory())
