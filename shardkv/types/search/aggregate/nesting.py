"""Limits how lists within lists grow. Rows share them, so each GROUPBY could double a value at no cost, until
comparing or sending it takes for ever."""

from collections.abc import Iterable, Iterator
from typing import Final

from ....errors import ReplyError
from ..expressions.values import Value

#: How many values one GROUPBY may repeat by collecting the same list more than once.
MAX_REPEATED: Final = 1 << 15
#: A string counts as one more value for each this many bytes.
_BYTES_PER_VALUE: Final = 256


class Nesting:
    """The lists that the reducers of one GROUPBY have put into other lists."""

    def __init__(self) -> None:
        self._seen: dict[int, tuple[Value, ...]] = {}  #: by id; holding them keeps the ids unique
        self._repeated = 0

    def admit(self, values: Iterable[Value]) -> Iterator[None]:
        """Count the lists among these values. Raises ReplyError."""
        unread = [value for value in values if isinstance(value, tuple)]
        while unread:
            items = unread.pop()
            if id(items) in self._seen:
                self._repeated += sum(1 + len(item) // _BYTES_PER_VALUE if type(item) is bytes else 1 for item in items)
                if self._repeated > MAX_REPEATED:
                    raise ReplyError(f"A GROUPBY may repeat at most {MAX_REPEATED} values in lists within lists")
            self._seen[id(items)] = items
            unread += [item for item in items if isinstance(item, tuple)]
            yield

    def take_apart(self) -> Iterator[None]:
        """Let go of the lists in slices."""
        while self._seen:
            self._seen.popitem()
            yield
