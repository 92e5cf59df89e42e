"""A priority queue of named deadlines, for expiring hash fields and set members, and the keys that have them."""

from collections.abc import Callable, Iterator
from typing import Final

from ..extensions import SharedField
from .heap import Movable
from .zsets import ZSetValue

#: The limits of the compact encoding: names, and bytes of one. The large encoding takes more than a kilobyte.
_FEW: Final = 32
_SHORT: Final = 256
_OBJECT: Final = 48  #: bytes of the object itself


class Deadlines:
    """A time, in Unix milliseconds, for each of some names: the scores of a sorted set."""

    __slots__ = ("_times",)

    def __init__(self, times: dict[bytes, int] | None = None) -> None:
        self._times: SharedField[ZSetValue] = ZSetValue()
        for name, at in (times or {}).items():
            self.set(name, at)

    def __len__(self) -> int:
        return len(self._times)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._times.scores())

    def get(self, name: bytes) -> int | None:
        """A name's time, or None."""
        at = self._times.score(name)
        return None if at is None else int(at)

    def set(self, name: bytes, at: int) -> None:
        """Set or change a name's time."""
        self._times.add_within(name, float(at), _FEW, _SHORT)

    def drop(self, name: bytes) -> bool:
        """Remove a name's deadline; whether it had one."""
        return self._times.remove(name)

    @property
    def next(self) -> int | None:
        """The earliest time, or None when no name has one."""
        return int(self._times.entry(0)[0]) if self._times else None

    def count_due(self, now: int) -> int:
        """How many names have a time before ``now``."""
        return self._times.score_place(now, after=False)

    def due_test(self, now: int) -> Callable[[bytes], bool]:
        """A function that tells whether a name has a time before ``now``. It is valid until the next change."""
        time_of = self._times.scores().get
        return lambda name: (at := time_of(name)) is not None and at < now

    def due(self, now: int, limit: int) -> list[bytes]:
        """Up to ``limit`` names whose time is before ``now``, earliest first. They are removed."""
        return [name for _, name in self._times.cut(0, min(limit, self.count_due(now)))]

    def take_apart(self) -> Iterator[object]:
        """Free everything incrementally, one batch per iteration. It must not be used afterwards."""
        return self._times.take_apart()

    def items(self) -> list[tuple[bytes, int]]:
        """All names with their times."""
        return [(name, int(at)) for name, at in self._times.items()]

    def copy(self) -> Deadlines:
        """An independent copy."""
        other = Deadlines()
        other._times = self._times.copy()
        return other

    @property
    def parts(self) -> tuple[Movable, ...]:
        """See ``Collection``."""
        return self._times.parts

    def memory(self) -> int:
        """The size in bytes."""
        return _OBJECT + self._times.memory()

    def check(self) -> None:
        """Assert the invariants."""
        self._times.check()
