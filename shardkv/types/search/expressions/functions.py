"""The functions of the expression language: numbers, strings, dates and distances."""

import math
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Final, NamedTuple

from ....errors import ReplyError
from ....utf8 import to_bytes, to_text
from ....values.geo import distance
from ..arguments import shown, to_number
from . import time_format
from .values import NULL, Value, as_number, as_text

#: The longest result of ``format``; without a limit, a few APPLY steps could double a string until memory runs out.
MAX_FORMATTED: Final = 1 << 20
#: How many bytes of strings an expression may go on to process for one row.
MAX_TEXT_BYTES: Final = 4 << 20
TOO_MUCH_TEXT: Final = f"An expression may process at most {MAX_TEXT_BYTES} bytes of text for one row"
_BYTES_PER_FIND: Final = 32
MAX_PARTS: Final = 1 << 16
_MAX_ARGUMENTS: Final = 1024
_MAX_DIRECTIVES: Final = 4096
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_LAST_SECOND: Final = 253_402_300_799  # of the year 9999
_TYPE_CODES: Final = {float: 1, bytes: 3, tuple: 6}
_DIRECTIVE: Final = re.compile(rb"%(.?)", re.DOTALL)
_TIME_SHORTHANDS: Final = {b"F": b"%Y-%m-%d", b"T": b"%H:%M:%S", b"D": b"%m/%d/%y", b"R": b"%H:%M", b"e": b"%d"}


class Function(NamedTuple):
    """A function, the number of its arguments, and the types that the first of them must have (None: any)."""

    body: Callable[..., Value]
    least: int = 1
    most: int = 1
    types: tuple[type | None, ...] = ()

    def call(self, name: str, arguments: list[Value]) -> Value:
        """Check the types of the arguments and call the function."""
        for at, (wanted, value) in enumerate(zip(self.types, arguments, strict=False)):
            if wanted is not None and type(value) is not wanted:
                raise ReplyError(
                    f"Invalid type ({_TYPE_CODES.get(type(value), 4)}) for argument {at} in function '{name}'. "
                    f"Expected a {'string' if wanted is bytes else 'number'}"
                )
        return self.body(*arguments)


# ---- numbers


def _numeric(operation: Callable[[float], float], value: Value) -> float:
    number = as_number(value)
    if number is None:
        return math.nan
    try:
        return float(operation(number))
    except OverflowError:
        return math.copysign(math.inf, number)
    except ValueError:
        return -math.nan if number else -math.inf


def _to_number(value: Value) -> float:
    number = as_number(value)
    if number is None:
        raise ReplyError(f"to_number: cannot convert string '{shown(_printed(value))}'")
    return number


# ---- strings


def _printed(value: Value) -> bytes:
    return b"(null)" if value is NULL else as_text(value)


def _recased(change: Callable[[str], str], value: Value) -> Value:
    if type(value) is not bytes:
        return NULL
    return to_bytes(change(to_text(value)))


def _substr(text: bytes, offset: float, length: float) -> bytes:
    size = len(text)
    start, count = (int(max(-size, min(size, number))) for number in (offset, length))
    if start < 0:
        start += size
    return text[start : size + count if count < 0 else start + count]


def _format(template: bytes, *values: Value) -> bytes:
    pieces = _DIRECTIVE.split(template, _MAX_DIRECTIVES + 1)
    if len(pieces) > 2 * _MAX_DIRECTIVES + 1:
        raise ReplyError(f"A format string may have at most {_MAX_DIRECTIVES} directives")
    unused = iter(values)
    for at in range(1, len(pieces), 2):
        if pieces[at] == b"%":
            continue
        if not pieces[at]:
            raise ReplyError("Bad format string!")
        if (value := next(unused, None)) is None:
            raise ReplyError("Not enough arguments for format")
        if pieces[at] != b"s":
            raise ReplyError("Unknown format specifier passed")
        pieces[at] = _printed(value)
    if sum(map(len, pieces)) > MAX_FORMATTED:
        raise ReplyError(f"The result of format is longer than {MAX_FORMATTED} bytes")
    return b"".join(pieces)


def _split(text: bytes, separators: bytes = b",", strip: bytes = b" ") -> tuple[bytes, ...]:
    first = separators[:1]
    strip = bytes(set(strip)) if len(strip) > 256 else strip
    if not first:
        return tuple(filter(None, [text.strip(strip)]))
    text = text.translate(bytes.maketrans(separators, first * len(separators)))
    found: list[bytes] = []
    while text:  # each round finds a part; a text with too many is not cut to its end
        parts = text.lstrip(first + strip).split(first, MAX_PARTS)
        text = parts.pop() if len(parts) > MAX_PARTS else b""
        found += filter(None, [part.strip(strip) for part in parts])
        if len(found) > MAX_PARTS:
            raise ReplyError(f"The result of split has more than {MAX_PARTS} parts")
    return tuple(found)


def _contains(text: bytes, part: bytes) -> float:
    """Unlike for bytes.count, occurrences may overlap."""
    if part[:1] not in part[1:] or not part:
        return float(text.count(part))
    count, at = 0.0, text.find(part)
    while at >= 0:
        count, at = count + 1, text.find(part, at + 1)
        if count * (_BYTES_PER_FIND + len(part)) > MAX_TEXT_BYTES:
            raise ReplyError(TOO_MUCH_TEXT)
    return count


# ---- dates


def _moment(value: Value) -> datetime | None:
    seconds = as_number(value)
    if seconds is None or not -_LAST_SECOND / 5 <= seconds <= _LAST_SECOND:
        return None
    return _EPOCH + timedelta(seconds=int(seconds))


def _date_part(part: Callable[[datetime], float], value: Value) -> Value:
    moment = _moment(value)
    return NULL if moment is None or moment < _EPOCH else float(part(moment))


def _timefmt(value: Value, template: bytes = b"%Y-%m-%dT%H:%M:%SZ") -> Value:
    moment = _moment(value)
    if moment is None or len(template) > time_format.MAX_LENGTH:
        return NULL
    text = time_format.format_time(template, moment)
    return text if 0 < len(text) < time_format.MAX_LENGTH else NULL


def _parsetime(text: bytes, template: bytes) -> Value:
    if max(len(text), len(template)) > time_format.MAX_LENGTH:
        return NULL
    template = _DIRECTIVE.sub(lambda found: _TIME_SHORTHANDS.get(found[1], found[0]), template)
    try:
        moment = datetime.strptime(text.decode(), template.decode())
    except ValueError, re.error:
        return NULL
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()


_DATE_PARTS: Final[dict[str, Callable[[datetime], float]]] = {
    "minute": lambda moment: moment.timestamp() // 60 * 60,
    "hour": lambda moment: moment.timestamp() // 3600 * 3600,
    "day": lambda moment: moment.timestamp() // 86400 * 86400,
    "month": lambda moment: datetime(moment.year, moment.month, 1, tzinfo=UTC).timestamp(),
    "year": lambda moment: moment.year,
    "dayofweek": lambda moment: moment.isoweekday() % 7,
    "dayofmonth": lambda moment: moment.day,
    "dayofyear": lambda moment: moment.timetuple().tm_yday - 1,
    "monthofyear": lambda moment: moment.month - 1,
}


# ---- distances


def _coordinates(value: Value) -> list[float | None]:
    """One coordinate of a number, or both of a string ``longitude,latitude``."""
    number = as_number(value)
    if number is not None or type(value) is not bytes:
        return [number]
    pair = [to_number(part) for part in value.replace(b",", b" ").split(maxsplit=2)]
    if len(pair) != 2 or None in pair:
        raise ReplyError("Invalid geo string")
    return pair


def _geodistance(*values: Value) -> float:
    given = [number for value in values for number in _coordinates(value)]
    valid = [number for number in given if number is not None and abs(number) <= 180]
    if not len(given) == len(valid) == 4 or abs(valid[1]) > 90 or abs(valid[3]) > 90:
        return math.nan
    return round(distance((valid[0], valid[1]), (valid[2], valid[3])), 2)


NUMERIC: Final[dict[str, Callable[[float], float]]] = {
    "log": math.log,
    "log2": math.log2,
    "exp": math.exp,
    "sqrt": math.sqrt,
    "ceil": math.ceil,
    "floor": math.floor,
    "abs": math.fabs,
}

FUNCTIONS: Final[dict[str, Function]] = {
    **{name: Function(partial(_numeric, operation)) for name, operation in NUMERIC.items()},
    **{name: Function(partial(_date_part, part)) for name, part in _DATE_PARTS.items()},
    "to_number": Function(_to_number),
    "to_str": Function(as_text),
    "upper": Function(partial(_recased, str.upper)),
    "lower": Function(partial(_recased, str.lower)),
    "strlen": Function(lambda text: float(len(text)), types=(bytes,)),
    "substr": Function(_substr, 3, 3, (bytes, float, float)),
    "format": Function(_format, 1, _MAX_ARGUMENTS, (bytes,)),
    "split": Function(_split, 1, 3, (bytes, bytes, bytes)),
    "startswith": Function(lambda text, start: float(text.startswith(start)), 2, 2, (bytes, bytes)),
    "contains": Function(_contains, 2, 2, (bytes, bytes)),
    "timefmt": Function(_timefmt, 1, 2, (None, bytes)),
    "parsetime": Function(_parsetime, 2, 2, (bytes, bytes)),
    "geodistance": Function(_geodistance, 2, 4),
}
