"""The inner loops of tables. ``kernels.pyx`` is the same, compiled."""

from collections.abc import Sequence
from typing import Any, Final

from ....values.hashes import HashValue

#: A page of a column covers ``1 << PAGE_BITS`` consecutive ids.
PAGE_BITS: Final = 10
PLACE_MASK: Final = (1 << PAGE_BITS) - 1


def value_at(pages: dict[int, Any], doc: int) -> Any:
    """A page is a dict by place, a list with None for no value, or an array of doubles with NaN for it."""
    page = pages.get(doc >> PAGE_BITS)
    if page is None:
        return None
    value = page.get(doc & PLACE_MASK) if type(page) is dict else page[doc & PLACE_MASK]
    return value if value == value else None


def gather(pages: dict[int, Any], docs: Sequence[int]) -> list[Any]:
    """``value_at`` for each document."""
    return [value_at(pages, doc) for doc in docs]


def hash_columns(values: list[Any], names: list[bytes]) -> list[list[Any]] | None:
    """For each name, that field of each value or None. None unless all are hashes without field expiry."""
    if any(type(value) is not HashValue or value.timed for value in values):
        return None
    return [[value.get(name) for value in values] for name in names]


def untracked[T](holder: T) -> T:
    """The same object, which must never be part of a cycle. Compiled, this spares it the visits of the collector."""
    return holder
