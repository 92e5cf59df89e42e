"""What a section of INFO returns, and how its numbers are shown.

The long sections return a list, which costs half as much as yielding each field. Formatting a float costs as much as
several fields, and most values repeat from one INFO to the next, so the texts of recent ones are kept.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import Any, TypeAlias

#: Names and values, in the order in which they are shown.
Fields: TypeAlias = Iterable[tuple[str, Any]]


@lru_cache(maxsize=32)
def two_decimals(number: float) -> str:
    """A ratio, rate or percentage."""
    return f"{number:.2f}"
