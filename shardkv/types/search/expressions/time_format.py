"""``strftime`` in UTC as glibc has it in the C locale. The C libraries of other platforms lack its flags and several
directives."""

import re
from collections.abc import Callable
from datetime import datetime
from functools import lru_cache, partial
from typing import Final

type _Part = Callable[[datetime], bytes]

_DIRECTIVE: Final = re.compile(rb"%([-_0^#]*)(\d*)([EO]?)(.?)", re.DOTALL)
#: No result is longer, so a greater width need not be filled.
MAX_LENGTH: Final = 1024
_DAYS: Final = b"Monday Tuesday Wednesday Thursday Friday Saturday Sunday".split()
_MONTHS: Final = b"January February March April May June July August September October November December".split()


def _week(moment: datetime, days_into_it: int) -> int:
    return (moment.timetuple().tm_yday + 6 - days_into_it) // 7


#: The value, its digits, and the flag that says what pads it.
_NUMBERS: Final[dict[bytes, tuple[Callable[[datetime], int], int, bytes]]] = {
    b"C": (lambda moment: moment.year // 100, 1, b"0"),
    b"d": (lambda moment: moment.day, 2, b"0"),
    b"e": (lambda moment: moment.day, 2, b"_"),
    b"G": (lambda moment: moment.isocalendar().year, 1, b"0"),
    b"g": (lambda moment: moment.isocalendar().year % 100, 2, b"0"),
    b"H": (lambda moment: moment.hour, 2, b"0"),
    b"I": (lambda moment: moment.hour % 12 or 12, 2, b"0"),
    b"j": (lambda moment: moment.timetuple().tm_yday, 3, b"0"),
    b"k": (lambda moment: moment.hour, 2, b"_"),
    b"l": (lambda moment: moment.hour % 12 or 12, 2, b"_"),
    b"M": (lambda moment: moment.minute, 2, b"0"),
    b"m": (lambda moment: moment.month, 2, b"0"),
    b"S": (lambda moment: moment.second, 2, b"0"),
    b"s": (lambda moment: int(moment.timestamp()), 1, b"_"),
    b"U": (lambda moment: _week(moment, moment.isoweekday() % 7), 2, b"0"),
    b"u": (lambda moment: moment.isoweekday(), 1, b"0"),
    b"V": (lambda moment: moment.isocalendar().week, 2, b"0"),
    b"W": (lambda moment: _week(moment, moment.weekday()), 2, b"0"),
    b"w": (lambda moment: moment.isoweekday() % 7, 1, b"0"),
    b"Y": (lambda moment: moment.year, 1, b"0"),
    b"y": (lambda moment: moment.year % 100, 2, b"0"),
}
_TEXTS: Final[dict[bytes, _Part]] = {
    b"A": lambda moment: _DAYS[moment.weekday()],
    b"a": lambda moment: _DAYS[moment.weekday()][:3],
    b"B": lambda moment: _MONTHS[moment.month - 1],
    b"b": lambda moment: _MONTHS[moment.month - 1][:3],
    b"h": lambda moment: _MONTHS[moment.month - 1][:3],
    b"P": lambda moment: b"am" if moment.hour < 12 else b"pm",
    b"p": lambda moment: b"AM" if moment.hour < 12 else b"PM",
}
_SHORTHANDS: Final = {
    b"c": b"%a %b %e %T %Y", b"D": b"%m/%d/%y", b"F": b"%Y-%m-%d", b"R": b"%H:%M", b"r": b"%I:%M:%S %p",
    b"T": b"%H:%M:%S", b"X": b"%H:%M:%S", b"x": b"%m/%d/%y",
}  # fmt: skip
_CONSTANTS: Final = {b"%": b"%", b"f": b"000000", b"n": b"\n", b"t": b"\t", b"Z": b"UTC", b"z": b"+0000"}


def format_time(template: bytes, moment: datetime) -> bytes:
    """An unknown directive is copied. The template ends at a NUL."""
    pattern, parts = _compiled(template)
    return pattern % tuple([part(moment) for part in parts])


@lru_cache(maxsize=64)
def _compiled(template: bytes) -> tuple[bytes, list[Callable[[datetime], bytes | int]]]:
    """A pattern for the ``%`` operator, and the functions that give its values."""
    parts: list[Callable[[datetime], bytes | int]] = []

    def directive(found: re.Match[bytes]) -> bytes:
        flags, digits, _, letter = found.groups()
        padding, width = flags.translate(None, b"^#")[-1:], min(int(digits[:9] or 0), MAX_LENGTH)
        if letter not in _NUMBERS:
            parts.append(partial(_fitted, _text(letter, found[0]), _case(letter, flags), width, padding))
            return b"%b"
        value, usual_width, usual_padding = _NUMBERS[letter]
        parts.append(value)
        width = width if padding == b"-" else max(width, usual_width)
        return b"%%%b%dd" % (b"0" if (padding or usual_padding) == b"0" else b"", width)

    return _DIRECTIVE.sub(directive, template.partition(b"\0")[0]), parts


def _text(letter: bytes, directive: bytes) -> _Part:
    if letter in _SHORTHANDS:
        return partial(format_time, _SHORTHANDS[letter])
    return _TEXTS.get(letter) or (lambda _: _CONSTANTS.get(letter, directive))


def _case(letter: bytes, flags: bytes) -> Callable[[bytes], bytes]:
    if letter == b"P" or (b"#" in flags and letter in (b"p", b"Z")):
        return bytes.lower
    return bytes.upper if b"^" in flags or (b"#" in flags and letter in _TEXTS) else bytes


def _fitted(text: _Part, case: Callable[[bytes], bytes], width: int, padding: bytes, moment: datetime) -> bytes:
    return case(text(moment)).rjust(width, b"0" if padding == b"0" else b" ")
