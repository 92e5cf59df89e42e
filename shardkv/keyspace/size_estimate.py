"""Estimates of the memory that a key takes, in bytes."""

from __future__ import annotations

from sys import getsizeof
from typing import Any, Final

from .table import COSTS, embedded_size

#: The forms of a string: as it was set, after INCR, and after APPEND or SETRANGE.
STRINGS: Final = (bytes, int, bytearray)

#: A key without its text and its value.
ENTRY: Final = COSTS.entry
EXPIRY: Final = COSTS.expiry
#: A ``bytes`` object without its text, with the allocator's rounding.
TEXT: Final = 48


def string_weight(value: bytes | int | bytearray) -> int:
    """The size of a string in any form."""
    if type(value) is bytes:
        return len(value) if len(value) <= COSTS.embedded_max else len(value) + TEXT
    return COSTS.integer if type(value) is int else getsizeof(value) + TEXT


def collection_weight(value: Any, samples: int | None) -> int:
    """The size of any other value, from ``samples`` elements (None: all). One that is about to be embedded counts as
    if it were."""
    return embedded_size(value) or int(value.memory(samples))


def weight(key: bytes, value: Any, *, expires: bool, samples: int | None) -> int:
    """The size of a key with its value."""
    size = string_weight(value) if type(value) in STRINGS else collection_weight(value, samples)
    return ENTRY + len(key) + size + (EXPIRY if expires else 0)
