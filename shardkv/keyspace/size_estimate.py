"""The memory that a key takes, in bytes: exact for the blocks of the compiled table, estimated for objects."""

from typing import Any, Final

from .table import key_weight

#: The forms of a string: as it was set, after INCR, and after APPEND or SETRANGE.
STRINGS: Final = (bytes, int, bytearray)


def weight(key: bytes, value: Any, *, expires: bool, samples: int | None) -> int:
    """The size of a key with its value, as the accounting has it. A module's value may look at only ``samples``
    elements (None: all)."""
    return key_weight(key, value, expires, samples)
