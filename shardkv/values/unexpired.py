"""A view of a large hash or set that hides its expired fields, for a node that may not delete them."""

from collections.abc import Iterator
from functools import cached_property
from itertools import filterfalse
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from random import Random

    from .buckets import Elements
    from .deadlines import Deadlines

#: After this many random picks that have all expired, the other fields are listed.
_DRAWS: Final = 64


class Unexpired:
    """The reading methods of ``Elements``, which must not change while the view is in use."""

    def __init__(self, elements: Elements[Any], times: Deadlines, now: int) -> None:
        self._elements = elements
        self._is_due = times.due_test(now)
        self._length = len(elements) - times.count_due(now)

    def __len__(self) -> int:
        return self._length

    def __contains__(self, field: bytes) -> bool:
        return field in self._elements and not self._is_due(field)

    def __iter__(self) -> Iterator[bytes]:
        return filterfalse(self._is_due, self._elements)

    def get(self, field: bytes) -> Any:
        """The value of a field, or None."""
        return None if self._is_due(field) else self._elements.get(field)

    def items(self) -> Iterator[tuple[bytes, Any]]:
        """All fields with their values."""
        return (item for item in self._elements.items() if not self._is_due(item[0]))

    def page(self, cursor: int, count: int) -> tuple[int, dict[bytes, Any]]:
        """One step of a scan."""
        cursor, found = self._elements.page(cursor, count)
        return cursor, {field: value for field, value in found.items() if not self._is_due(field)}

    def choose(self, rng: Random) -> bytes:
        """A random field. The view must not be empty."""
        for _ in range(_DRAWS):
            if not self._is_due(field := self._elements.choose(rng)):
                return field
        return rng.choice(self._fields)

    @cached_property
    def _fields(self) -> list[bytes]:
        return list(self)
