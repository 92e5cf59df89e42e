"""The values that expressions compute with, their conversions and their order."""

from enum import Enum
from typing import Any, Final

from ....errors import ReplyError
from ..arguments import number_text, shown, to_number


class Null(Enum):
    """The type of ``NULL``. A property that a row lacks is ``None`` instead, and is left out of replies."""

    NULL = 0

    def __bool__(self) -> bool:
        return False


NULL: Final = Null.NULL

#: A float, bytes, a tuple of values, ``NULL``, or None.
type Value = Any


def as_number(value: Value) -> float | None:
    """The value as a number, or None if it is not one."""
    if type(value) is float:
        return value
    return to_number(value) if type(value) is bytes else None


def as_text(value: Value) -> bytes:
    """The value as a string. Lists and NULL are empty."""
    if type(value) is bytes:
        return value
    return number_text(value) if type(value) is float else b""


def equal(left: Value, right: Value) -> bool:
    """``==``: a string equals a number if it spells that number."""
    if type(left) is type(right):
        return bool(left == right)
    if type(left) is float or type(right) is float:
        return as_number(left) == as_number(right)
    return False


def compare(left: Value, right: Value) -> int:
    """-1, 0 or 1. NULL is less than everything else; a string that is compared with a number must be one."""
    if left is NULL or right is NULL:
        return (right is NULL) - (left is NULL)
    if type(left) is float or type(right) is float:
        left, right = _compared_number(left), _compared_number(right)
    else:
        left, right = sort_key(left), sort_key(right)
    return int(left > right) - int(left < right)


def _compared_number(value: Value) -> float:
    number = as_number(value)
    if number is None:
        raise ReplyError(f"Error converting string '{shown(as_text(value))}' to number")
    return number


def sort_key(value: Value) -> tuple[Any, ...]:
    """A key that orders any values: NULL, numbers, NaN, strings, lists."""
    kind = type(value)
    if kind is float:
        return (1, value) if value == value else (2,)
    if kind is bytes:
        return (3, value)
    return (4, *map(sort_key, value)) if kind is tuple else (0,)
