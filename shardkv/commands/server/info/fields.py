"""What a section of INFO returns, and how its numbers are shown.

The long sections return a list, which costs half as much as yielding each field. Formatting a float costs as much as
several fields, and most values repeat from one INFO to the next, so the texts of recent ones are kept.
"""

from collections.abc import Iterable
from functools import lru_cache
from typing import Any

#: Names and values, in the order in which they are shown.
type Fields = Iterable[tuple[str, Any]]


@lru_cache(maxsize=32)
def two_decimals(number: float) -> str:
    """A ratio, rate or percentage."""
    return f"{number:.2f}"
