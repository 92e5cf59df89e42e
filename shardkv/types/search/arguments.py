"""Reading the arguments of FT.* commands, and the text forms of numbers and names."""

from collections.abc import Generator, Sequence
from math import isnan
from typing import Any, Final

from shardkv.errors import ReplyError
from shardkv.resp.numbers import INT64_MAX
from shardkv.resp.replies import Simple
from shardkv.utf8 import to_text

#: Work in slices: other clients may be served at each ``yield``.
type Steps[T] = Generator[Any, Any, T]

MISSING: Final = "Expected an argument, but none provided"
NOT_CONVERTIBLE: Final = "Could not convert argument to expected type"
OUT_OF_BOUNDS: Final = "Value is outside acceptable bounds"

_LONGEST_SHOWN: Final = 256
_LONGEST_INTEGER: Final = 20


def shown(word: bytes) -> str:
    """An argument as an error message quotes it."""
    return word[:_LONGEST_SHOWN].decode("utf-8", "replace")


def simple(word: bytes) -> Simple | bytes:
    """A name as a simple string, unless it has a line break."""
    return word if b"\n" in word or b"\r" in word else Simple(to_text(word))


def with_simple_strings(value: Any) -> Any:
    """Nested lists and dicts as a reply: each ``str`` becomes a simple string."""
    if isinstance(value, dict):
        return {Simple(name): with_simple_strings(member) for name, member in value.items()}
    if isinstance(value, list):
        return list(map(with_simple_strings, value))
    return Simple(value) if isinstance(value, str) else value


def to_number(word: bytes) -> float | None:
    """The number that ``word`` spells, infinities included, or None."""
    try:
        number = float(word)
    except ValueError:
        return None
    return None if isnan(number) or b"_" in word or word[-1:].isspace() else number


def to_numbers(words: Sequence[Any]) -> list[float] | None:
    """``to_number`` of each, much faster. None unless all are strings that spell numbers without blanks."""
    try:
        numbers, text = list(map(float, words)), b"".join(words)
    except TypeError, ValueError:
        return None
    return numbers if len(text.translate(None, b"_ \t\n\v\f\r")) == len(text) and not isnan(sum(numbers)) else None


def to_integer(word: bytes) -> int | None:
    """The integer that ``word`` spells, or None."""
    return int(word) if word.removeprefix(b"-").isdigit() and len(word) <= _LONGEST_INTEGER else None


def number_text(number: float) -> bytes:
    """A number as replies show it: whole ones in full, others with twelve digits."""
    return b"%d" % number if abs(number) < INT64_MAX and number == int(number) else b"%.12g" % number


def bad_argument(what: str, why: str) -> ReplyError:
    return ReplyError(f"Bad arguments for {what}: {why}")


class Arguments:
    """A position in a list of arguments. True while some are left. ``what`` names the option in errors."""

    __slots__ = ("at", "words")

    def __init__(self, words: Sequence[bytes], at: int = 0) -> None:
        self.words = words
        self.at = at

    def __len__(self) -> int:
        return len(self.words) - self.at

    def peek(self) -> bytes:
        """The next argument in upper case, without consuming it; empty at the end."""
        return self.words[self.at].upper() if self.at < len(self.words) else b""

    def accept(self, keyword: bytes) -> bool:
        """Consume the next argument if it is this keyword."""
        if self.peek() != keyword:
            return False
        self.at += 1
        return True

    def word(self, what: str = "") -> bytes:
        """Consume any argument."""
        if self.at >= len(self.words):
            raise bad_argument(what, MISSING)
        self.at += 1
        return self.words[self.at - 1]

    def required(self, error: str) -> bytes:
        """Consume any argument; ``error`` is the whole message if there is none."""
        if not self:
            raise ReplyError(error)
        return self.word()

    def integer(self, what: str, low: int = 0, high: int = INT64_MAX) -> int:
        """Consume an integer from ``low`` to ``high``."""
        number = to_integer(self.word(what))
        if number is None:
            raise bad_argument(what, NOT_CONVERTIBLE)
        if not low <= number <= high:
            raise bad_argument(what, OUT_OF_BOUNDS)
        return number

    def integer_or(self, error: str, low: int = 0, high: int = INT64_MAX) -> int:
        """Consume an integer from ``low`` to ``high``; ``error`` is the whole message for anything else."""
        number = to_integer(self.required(error))
        if number is None or not low <= number <= high:
            raise ReplyError(error)
        return number

    def real(self, what: str) -> float:
        """Consume a number."""
        number = to_number(self.word(what))
        if number is None:
            raise bad_argument(what, NOT_CONVERTIBLE)
        return number

    def counted(self, what: str) -> list[bytes]:
        """Consume a count and that many arguments."""
        count = self.integer(what)
        if count > len(self):
            raise bad_argument(what, MISSING)
        self.at += count
        return list(self.words[self.at - count : self.at])
