"""What a section of INFO returns, and how its numbers are shown.

The long sections return a list, which costs half as much as yielding each field. Formatting a float costs as much as
several fields, and most values repeat from one INFO to the next, so the texts of recent ones are kept.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import Any, Final, TypeAlias

#: Names and values, in the order in which they are shown.
Fields: TypeAlias = Iterable[tuple[str, Any]]

_UNITS: Final = ((1 << 40, "T"), (1 << 30, "G"), (1 << 20, "M"), (1 << 10, "K"))


@lru_cache(maxsize=32)
def human(size: int) -> str:
    """Bytes in the largest fitting unit: ``1.19M``."""
    for unit, letter in _UNITS:
        if size >= unit:
            return f"{size / unit:.2f}{letter}"
    return f"{size}B"


@lru_cache(maxsize=32)
def two_decimals(number: float) -> str:
    """A ratio, rate or percentage."""
    return f"{number:.2f}"
