"""How the values of samples are written in requests and replies."""

import math
import re
from functools import cache

from ...errors import ReplyError
from ...resp.numbers import format_double


@cache
def _number() -> re.Pattern[bytes]:
    return re.compile(rb"-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?")


def parse_value(word: bytes) -> float:
    """A finite number in JSON's notation, or NaN. Raises ReplyError."""
    if _number().fullmatch(word) is None or math.isinf(value := float(word)):
        if word.lower() in (b"nan", b"-nan", b"+nan"):
            return math.nan
        raise ReplyError("ERR TSDB: invalid value")
    return value


def format_value(value: float, resp3: bool) -> bytes:
    """The shortest text that reads back as the value. RESP2 has a notation of its own: ``12.5``, ``5E-1``, ``1E16``."""
    if resp3 or (abs(value) <= 2**53 and value.is_integer()):
        return format_double(value)
    if not math.isfinite(value):
        return b"NaN" if math.isnan(value) else b"Infinity" if value > 0 else b"-Infinity"
    mantissa, _, power = repr(abs(value)).partition("e")
    whole, _, fraction = mantissa.partition(".")
    digits = (whole + fraction).lstrip("0")
    exponent = int(power or 0) + len(digits) - len(fraction) - 1
    digits = digits.rstrip("0")
    point, suffix = (exponent + 1, "") if 0 <= exponent < len(digits) else (1, f"E{exponent}")
    text = f"{digits[:point]}.{digits[point:]}".rstrip(".") + suffix
    return (f"-{text}" if value < 0 else text).encode()
