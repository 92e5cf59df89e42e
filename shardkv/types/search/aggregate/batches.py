"""Rows in batches, stored by column, so that stages loop over plain lists."""

from collections.abc import Iterable, Sequence
from itertools import repeat
from math import isnan
from typing import Final

from ..expressions.values import Value
from . import loops

#: Properties have names in bytes. Columns for internal use have names in str, which no request can refer to.
type Name = bytes | str

#: The most rows that a stage is asked for at once.
BATCH: Final = 1024
DOCUMENT: Final = "document"
#: The result of ``LOAD *``: a dict for each row.
ALL_FIELDS: Final = "all"


def displayed(name: bytes) -> str:
    """The column that replies show instead of a property: JSON with all values, where stages see only the first."""
    return "=" + name.hex()


def are_plain(values: Sequence[Value]) -> bool:
    """Whether all are strings, or all are numbers other than NaN."""
    return loops.all_of_type(values, bytes) or (loops.all_of_type(values, float) and not isnan(sum(values)))


class Batch:
    """``size`` rows. Columns are replaced, never changed in place."""

    __slots__ = ("columns", "size")

    def __init__(self, size: int, columns: dict[Name, Sequence[Value]]) -> None:
        self.size = size
        self.columns = columns

    @classmethod
    def of_rows(cls, names: Sequence[Name], rows: Sequence[Sequence[Value]]) -> Batch:
        """The inverse of ``rows``."""
        columns = zip(*rows, strict=True) if rows else [()] * len(names)
        return cls(len(rows), dict(zip(names, columns, strict=True)))

    def column(self, name: Name) -> Sequence[Value]:
        """The values of a property; None where a row lacks it."""
        return self.columns.get(name) or [None] * self.size

    def rows(self, names: Sequence[Name]) -> Iterable[tuple[Value, ...]]:
        """The values of these properties, row by row."""
        return zip(*map(self.column, names), strict=True) if names else repeat((), self.size)

    def select(self, positions: Sequence[int]) -> Batch:
        """The rows at these positions."""
        return Batch(len(positions), {name: [values[at] for at in positions] for name, values in self.columns.items()})

    def cut(self, start: int, stop: int) -> Batch:
        """A range of the rows."""
        size = len(range(self.size)[start:stop])
        return Batch(size, {name: values[start:stop] for name, values in self.columns.items()})
