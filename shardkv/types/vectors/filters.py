"""VSIM FILTER expressions, which select elements by their JSON attributes.

For example: ``.year >= 1980 and .genre in ["action", "drama"]``. An expression that uses a missing field is false. In
numeric context a string is parsed as a number, or is 0.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from enum import IntEnum
from math import copysign, fmod, inf, nan
from math import pow as power
from typing import TYPE_CHECKING, Any, Final

from ...errors import NotAFloat, ReplyError
from ...extensions import is_compiled
from ...resp.numbers import parse_float
from .json_fields import Value, field, past_space

_NUMBER: Final = re.compile(rb"-?[0-9.eE]*")
_DECIMAL: Final = re.compile(rb"-?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][0-9]+)?")
_FIELD: Final = re.compile(rb"\.([A-Za-z0-9_-]+|$)")
_OPERATOR: Final = re.compile(rb"[A-Za-z+\-*%/!()<>=|&]*")
_STRING: Final = {
    quote: re.compile(rb"%b((?:[^\\%b]|\\.)*+)%b" % (quote, quote, quote), re.DOTALL) for quote in (b'"', b"'")
}
_DIGITS_MOST: Final = 255
_NUMERIC: Final = re.compile(rb"\s*[-+.0-9iInN]")
#: The most operators, parentheses, fields and constants of an expression, and the most items of all its lists.
MAX_TERMS: Final = 10_000
MAX_ITEMS: Final = 100_000
#: A run of list items that are short numbers without an exponent, each with its comma.
_SIMPLE_NUMBERS: Final = re.compile(rb"(?: ?-?[0-9]{1,30}+(?:\.[0-9]{1,30}+)?,){1,1000}")
#: The same for strings without escapes, all in the same quotes.
_SIMPLE_STRINGS: Final = re.compile(rb"""(?= ?(["']))(?: ?\1[^"'\\]*+\1,){1,1000}""")


class Code(IntEnum):
    """What a step of an expression does. ``kernels.pyx`` has the same numbers."""

    CONSTANT, FIELD, NOT, AND, OR, EQUAL, UNEQUAL, LESS, AT_MOST, GREATER, AT_LEAST, PLUS, MINUS, TIMES, OTHER = range(
        15
    )


class BadFilter(Exception):
    """A syntax error at offset ``place``."""

    def __init__(self, place: int = 0) -> None:
        super().__init__(place)
        self.place = place


# ---- values


def _number(value: Value) -> float:
    if isinstance(value, float):
        return value
    if not isinstance(value, bytes) or len(value) > _DIGITS_MOST or not _NUMERIC.match(value):
        return 0.0
    try:
        return parse_float(value.lstrip())
    except NotAFloat:
        return 0.0


def _true(value: Value) -> bool:
    return value is not None and value != 0.0 and value != b""


def _equal(one: Value, other: Value) -> bool:
    if one is None or other is None:
        return one is other
    if isinstance(one, bytes) and isinstance(other, bytes):
        return one == other
    return _number(one) == _number(other)


def _power(base: float, exponent: float) -> float:
    try:
        return power(base, exponent)
    except OverflowError:
        return copysign(inf, base) if exponent % 2 == 1 else inf
    except ValueError:
        return inf if base == 0 else nan


def _quotient(one: float, other: float) -> float:
    if other:
        return one / other
    return nan if one != one or not one else copysign(inf, one) * copysign(1.0, other)


def _remainder(one: float, other: float) -> float:
    try:
        return fmod(one, other)
    except ValueError:
        return nan


class _List(tuple[Value, ...]):
    """A list in an expression, with sets for ``in``."""

    def __init__(self, items: list[Value]) -> None:
        self._strings = {item for item in items if isinstance(item, bytes)}
        self._numbers = {item for item in items if isinstance(item, float)}
        self._strings_as_numbers = set(map(_number, self._strings))

    def has(self, value: Value) -> bool:
        """Whether an item is ``_equal`` to the value."""
        if isinstance(value, bytes):
            return value in self._strings or (bool(self._numbers) and _number(value) in self._numbers)
        return value is not None and ((number := _number(value)) in self._numbers or number in self._strings_as_numbers)


def _in(one: Value, other: Value) -> bool:
    if isinstance(other, _List):
        return other.has(one)
    if isinstance(other, tuple) and isinstance(one, bytes | float) and {type(one)}.issuperset(map(type, other)):
        return one in other
    if isinstance(other, tuple):
        return any(_equal(one, item) for item in other)
    return isinstance(one, bytes) and isinstance(other, bytes) and one in other


# ---- operators


@dataclass(frozen=True, slots=True)
class _Operator:
    """An operator; ``binds`` is its precedence."""

    name: str
    binds: int
    operands: int = 2
    apply: Callable[..., Any] = lambda *values: None
    code: Code = Code.OTHER


def _of_numbers(apply: Callable[[float, float], float]) -> Callable[[Value, Value], float]:
    return lambda one, other: float(apply(_number(one), _number(other)))


_OPEN: Final = _Operator("(", 7, 0)
_CLOSE: Final = _Operator(")", 7, 0)
_POWER: Final = _Operator("**", 5, 2, _of_numbers(_power))
_NOT: Final = _Operator("!", 6, 1, lambda value: float(not _true(value)), Code.NOT)
_AND: Final = _Operator("and", 1, 2, lambda one, other: float(_true(one) and _true(other)), Code.AND)
_OR: Final = _Operator("or", 0, 2, lambda one, other: float(_true(one) or _true(other)), Code.OR)

_OPERATORS: Final[dict[bytes, _Operator]] = {
    b"(": _OPEN,
    b")": _CLOSE,
    b"!": _NOT,
    b"not": _NOT,
    b"**": _POWER,
    b"*": _Operator("*", 4, 2, _of_numbers(lambda one, other: one * other), Code.TIMES),
    b"/": _Operator("/", 4, 2, _of_numbers(_quotient)),
    b"%": _Operator("%", 4, 2, _of_numbers(_remainder)),
    b"+": _Operator("+", 3, 2, _of_numbers(lambda one, other: one + other), Code.PLUS),
    b"-": _Operator("-", 3, 2, _of_numbers(lambda one, other: one - other), Code.MINUS),
    b">": _Operator(">", 2, 2, _of_numbers(lambda one, other: one > other), Code.GREATER),
    b">=": _Operator(">=", 2, 2, _of_numbers(lambda one, other: one >= other), Code.AT_LEAST),
    b"<": _Operator("<", 2, 2, _of_numbers(lambda one, other: one < other), Code.LESS),
    b"<=": _Operator("<=", 2, 2, _of_numbers(lambda one, other: one <= other), Code.AT_MOST),
    b"==": _Operator("==", 2, 2, lambda one, other: float(_equal(one, other)), Code.EQUAL),
    b"!=": _Operator("!=", 2, 2, lambda one, other: float(not _equal(one, other)), Code.UNEQUAL),
    b"in": _Operator("in", 2, 2, lambda one, other: float(_in(one, other))),
    b"and": _AND,
    b"&&": _AND,
    b"or": _OR,
    b"||": _OR,
}
_KNOWN_OPERATOR: Final = re.compile(b"|".join(map(re.escape, sorted(_OPERATORS, key=len, reverse=True))))


@dataclass(frozen=True, slots=True)
class _Field:
    name: bytes


# ---- reading


def _read_number(text: bytes, at: int) -> tuple[float, int]:
    found = _NUMBER.match(text, at)
    assert found is not None
    if _DECIMAL.fullmatch(found[0]) is None or len(found[0]) > _DIGITS_MOST:
        raise BadFilter(found.end())
    return float(found[0]), found.end()


def _read_string(text: bytes, at: int) -> tuple[bytes, int]:
    found = _STRING[text[at : at + 1]].match(text, at)
    if found is None:
        raise BadFilter(len(text))
    return found[1], found.end()


def _read_list(text: bytes, at: int, most: int) -> tuple[_List, int]:
    items: list[Value] = []
    while True:
        if len(items) >= most:
            raise ReplyError(f"ERR the lists of a FILTER expression may have at most {MAX_ITEMS} items")
        if numbers := _SIMPLE_NUMBERS.match(text, at + 1):
            items += map(float, numbers[0][:-1].split(b","))
            at = numbers.end() - 1
            continue
        if strings := _SIMPLE_STRINGS.match(text, at + 1):
            items += strings[0].split(strings[1])[1::2]
            at = strings.end() - 1
            continue
        at = past_space(text, at + 1)
        first = text[at : at + 1]
        if first == b"]":
            return _List(items), at + 1
        item: Value
        if first.isdigit() or first == b"-":
            item, at = _read_number(text, at)
        elif first in _STRING:
            item, at = _read_string(text, at)
        else:
            raise BadFilter(at)
        items.append(item)
        at = past_space(text, at)
        if text[at : at + 1] == b"]":
            return _List(items), at + 1
        if text[at : at + 1] != b",":
            raise BadFilter(at)


def _read_operator(text: bytes, at: int) -> tuple[_Operator | None, int]:
    """Read the longest matching operator, or null."""
    if known := _KNOWN_OPERATOR.match(text, at):
        return _OPERATORS[known[0]], known.end()
    found = _OPERATOR.match(text, at)
    assert found is not None
    if found[0] == b"null":
        return None, found.end()
    raise BadFilter(found.end())


def _parts(text: bytes) -> list[Value | _Field | _Operator]:
    parts: list[Value | _Field | _Operator] = []
    at, room = past_space(text, 0), MAX_ITEMS
    while at < len(text):
        if len(parts) == MAX_TERMS:
            raise ReplyError(f"ERR a FILTER expression may have at most {MAX_TERMS} terms; use 'in' with a list")
        first = text[at : at + 1]
        last = parts[-1] if parts else _OPEN
        signed = isinstance(last, _Operator) and last is not _CLOSE  # a minus belongs to the number then
        part: Value | _Field | _Operator
        if first.isdigit() or (signed and first == b"-" and text[at + 1 : at + 2].isdigit()):
            part, at = _read_number(text, at)
        elif first in _STRING:
            part, at = _read_string(text, at)
        elif first == b".":
            found = _FIELD.match(text, at)
            if found is None:
                raise BadFilter(at)
            part, at = _Field(found[1]), found.end()
        elif first == b"[":
            part, at = _read_list(text, at, room)
            room -= len(part)
        else:
            part, at = _read_operator(text, at)
        parts.append(part)
        at = past_space(text, at)
    return parts


class Filter:
    """A compiled expression. Raises BadFilter for invalid syntax, and ReplyError if it is too long."""

    __slots__ = ("_arguments", "_codes", "_fields")

    def __init__(self, text: bytes) -> None:
        steps: list[tuple[Code, Any]] = []  # in postfix order
        fields: dict[bytes, int] = {}
        waiting: list[_Operator] = []
        held = 0

        def apply(operator: _Operator) -> None:
            nonlocal held
            if held < operator.operands or operator is _OPEN:
                raise BadFilter
            held += 1 - operator.operands
            steps.append((operator.code, operator.apply))

        for part in _parts(text):
            if isinstance(part, _Field):
                steps.append((Code.FIELD, fields.setdefault(part.name, len(fields))))
                held += 1
            elif not isinstance(part, _Operator):
                steps.append((Code.CONSTANT, part))
                held += 1
            elif part is _CLOSE:
                while waiting and waiting[-1] is not _OPEN:
                    apply(waiting.pop())
                if not waiting:
                    raise BadFilter
                waiting.pop()
            else:
                while part is not _OPEN and waiting and waiting[-1] is not _OPEN:
                    above = waiting[-1].binds
                    if above < part.binds or (part is _POWER and above == part.binds):
                        break
                    apply(waiting.pop())
                waiting.append(part)
        while waiting:
            apply(waiting.pop())
        if held != 1:
            raise BadFilter
        self._fields = list(fields)
        self._codes = bytes(code for code, _ in steps)
        self._arguments = [argument for _, argument in steps]

    @property
    def terms(self) -> int:
        """The steps of one evaluation."""
        return len(self._codes)

    def __call__(self, attributes: bytes | None) -> bool:
        """Whether an element with these attributes matches."""
        if attributes is None:
            return False
        fields: list[Value] = []
        for name in self._fields:
            found = field(attributes, name) if name else None
            if found is None:
                return False
            fields += found
        return evaluate(self._codes, self._arguments, fields)


def evaluate(codes: bytes, arguments: list[Any], fields: list[Value]) -> bool:
    """Run the steps of an expression. Each has its constant, the index of its field or its operator's function."""
    held: list[Value] = []
    for code, argument in zip(codes, arguments, strict=True):
        if code <= Code.FIELD:
            held.append(argument if code == Code.CONSTANT else fields[argument])
        else:
            start = len(held) - (1 if code == Code.NOT else 2)
            held[start:] = [argument(*held[start:])]
    return _true(held[0])


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import evaluate as evaluate
