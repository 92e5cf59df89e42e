"""Option value types: how each is parsed, shown by CONFIG GET and written by CONFIG REWRITE."""

import re
from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import ClassVar, Final

from ..utf8 import to_bytes, to_text
from .quoting import quote

INT_MIN: Final = -(2**31)
INT_MAX: Final = 2**31 - 1
UINT_MAX: Final = 2**32 - 1
LONG_MAX: Final = 2**63 - 1

_MEMORY: Final = re.compile(r"([0-9]{0,127})(b|k|kb|m|mb|g|gb|)", re.IGNORECASE | re.ASCII)
_UNITS: Final = {"": 1, "b": 1, "k": 10**3, "kb": 2**10, "m": 10**6, "mb": 2**20, "g": 10**9, "gb": 2**30}
_INTEGER: Final = re.compile(r"0|-?[1-9][0-9]*", re.ASCII)


class BadValue(Exception):
    """An option's value is invalid. ``reason`` is Redis's error text."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class Kind[T](ABC):
    """A value type. With ``many`` it takes several arguments, and CONFIG SET splits its value at spaces."""

    many: ClassVar[bool] = False

    @property
    @abstractmethod
    def label(self) -> str:
        """The type's description in the option reference."""

    @abstractmethod
    def parse(self, words: Sequence[str]) -> T:
        """Parse ``words`` into a value. Raises BadValue."""

    @abstractmethod
    def render(self, value: T) -> str:
        """The value as CONFIG GET shows it."""

    def merge(self, current: T, new: T, again: bool) -> T:
        """The value after applying ``new``. ``again``: the option already appeared in this configuration."""
        return new

    def lines(self, name: str, value: T, default: T) -> list[tuple[str, bool]]:
        """The lines for CONFIG REWRITE, each with a flag: add it even if the file has no such line yet.

        An empty result removes the option from the file.
        """
        return [(f"{name} {self.written(value)}", value != default)]

    def overriding_lines(self, name: str, value: T) -> list[str]:
        """The lines that give the option this value, whatever the lines before them have given it."""
        return [f"{name} {self.written(value) or quote('')}"]

    def written(self, value: T) -> str:
        """The value as written in a config file."""
        return self.render(value)


class Flag(Kind[bool]):
    """``yes`` or ``no``."""

    label = "yes \\| no"

    def parse(self, words: Sequence[str]) -> bool:
        word = words[0].lower()
        if word not in ("yes", "no"):
            raise BadValue("argument must be 'yes' or 'no'")
        return word == "yes"

    def render(self, value: bool) -> str:
        return "yes" if value else "no"


class FlagOrWord(Flag):
    """``yes``, ``no``, or a further word of Valkey that is taken as one of them."""

    def __init__(self, meanings: dict[str, bool]) -> None:
        self._meanings = meanings

    def parse(self, words: Sequence[str]) -> bool:
        meaning = self._meanings.get(words[0].lower())
        return super().parse(words) if meaning is None else meaning


class Integer(Kind[int]):
    """An integer within inclusive bounds. Accepted values are then clamped to ``clamp``."""

    def __init__(self, least: int, most: int = INT_MAX, clamp: tuple[int, int] | None = None) -> None:
        self.least, self.most, self.clamp = least, most, clamp

    @property
    def label(self) -> str:
        return f"integer, {_bounds(self.least, self.most)}"

    def parse(self, words: Sequence[str]) -> int:
        value = self.read(words[0])
        if not self.least <= value <= self.most:
            low, high = self.render(self.least), self.render(self.most)
            raise BadValue(f"argument must be between {low} and {high} inclusive")
        if self.clamp is not None:
            return min(max(value, self.clamp[0]), self.clamp[1])
        return value

    def read(self, word: str) -> int:
        """Parse the number without checking bounds. Raises BadValue."""
        value = whole_number(word)
        if value is None:
            raise BadValue("argument couldn't be parsed into an integer")
        return value

    def render(self, value: int) -> str:
        return str(value)


class PowerOfTwo(Integer):
    """A power of two between two bounds. ``name`` is the option's, for the error."""

    def __init__(self, name: str, least: int, most: int) -> None:
        super().__init__(least, most)
        self._name = name

    def parse(self, words: Sequence[str]) -> int:
        value = super().parse(words)
        if value.bit_count() != 1:
            raise BadValue(f"{self._name} must be a power of two")
        return value


class Octal(Integer):
    """An octal number, for file permissions."""

    @property
    def label(self) -> str:
        return f"octal, {self.least:o}..{self.most:o}"

    def read(self, word: str) -> int:
        if not re.fullmatch(r"[0-7]+", word, re.ASCII):
            raise BadValue("argument couldn't be parsed as an octal number")
        return int(word, 8)

    def render(self, value: int) -> str:
        return f"{value:o}"


class Memory(Integer):
    """A number of bytes, with an optional unit: ``1k`` is 1000, ``1kb`` is 1024."""

    @property
    def label(self) -> str:
        return f"bytes, {_bounds(self.least, self.most)}"

    def read(self, word: str) -> int:
        value = memory(word)
        if value is None:
            raise BadValue("argument must be a memory value")
        return value

    def written(self, value: int) -> str:
        return with_unit(value)


class Limit(Memory):
    """A byte count that must fit in a signed 64-bit integer; larger values are rejected as negative."""

    def __init__(self, least: int = 0) -> None:
        super().__init__(least, LONG_MAX)

    def read(self, word: str) -> int:
        value = super().read(word)
        if value > self.most:
            raise BadValue("argument must be greater or equal to 0")
        return value


class MemoryOrPercent(Integer):
    """A byte count, or a percentage (stored as a negative number)."""

    @property
    def label(self) -> str:
        return "bytes or percent"

    def read(self, word: str) -> int:
        value = memory(word)
        if value is not None:
            return value
        share = whole_number(word.removesuffix("%")) if word.endswith("%") else None
        if share is None or share < 0:
            raise BadValue("argument must be a memory or percent value")
        if share > 100:
            raise BadValue("percentage argument must be less or equal to 100")
        return -share

    def render(self, value: int) -> str:
        return f"{-value}%" if value < 0 else str(value)

    def written(self, value: int) -> str:
        return self.render(value) if value < 0 else with_unit(value)


class Choice(Kind[str]):
    """One of a few words."""

    def __init__(self, *choices: str) -> None:
        self.choices = choices

    @property
    def label(self) -> str:
        return " \\| ".join(self.choices)

    def parse(self, words: Sequence[str]) -> str:
        for choice in self.choices:
            if choice.lower() == words[0].lower():
                return choice
        raise BadValue(f"argument(s) must be one of the following: {', '.join(self.choices)}")

    def render(self, value: str) -> str:
        return value


class ChoiceOrLevel(Choice):
    """One of a few words as in Valkey, or a number as in Redis."""

    @property
    def label(self) -> str:
        return f"{super().label} \\| a level"

    def parse(self, words: Sequence[str]) -> str:
        return words[0] if words[0].isascii() and words[0].isdigit() else super().parse(words)


class Switches(Kind[tuple[str, ...]]):
    """``no`` (the empty tuple), or any of a few words."""

    many = True

    def __init__(self, *choices: str) -> None:
        self._word = Choice("no", *choices)

    @property
    def label(self) -> str:
        return f"no, or any of {' '.join(self._word.choices[1:])}"

    def parse(self, words: Sequence[str]) -> tuple[str, ...]:
        given = {self._word.parse([word]) for word in words}
        return tuple(choice for choice in self._word.choices[1:] if choice in given)

    def render(self, value: tuple[str, ...]) -> str:
        return " ".join(value) or "no"


class Text(Kind[str]):
    """Any string without a zero byte. CONFIG REWRITE omits an empty one unless ``kept`` is set."""

    label = "text"

    def __init__(self, kept: bool = False) -> None:
        self.kept = kept

    def parse(self, words: Sequence[str]) -> str:
        if "\0" in words[0]:
            raise BadValue("argument must not contain a zero byte")
        return words[0]

    def render(self, value: str) -> str:
        return value

    def lines(self, name: str, value: str, default: str) -> list[tuple[str, bool]]:
        if not value and not self.kept:
            return []
        return super().lines(name, value, default)

    def written(self, value: str) -> str:
        return quote(value)


class Folder(Text):
    """A path that CONFIG REWRITE always writes, so that the file works from any working directory."""

    label = "path"

    def lines(self, name: str, value: str, default: str) -> list[tuple[str, bool]]:
        return [(f"{name} {self.written(value)}", True)] if value else []


class Secret(Kind[bytes]):
    """A password: kept as the bytes that a client would send. Empty: none."""

    label = "text"

    def parse(self, words: Sequence[str]) -> bytes:
        return to_bytes(words[0])

    def render(self, value: bytes) -> str:
        return to_text(value)

    def lines(self, name: str, value: bytes, default: bytes) -> list[tuple[str, bool]]:
        return super().lines(name, value, default) if value else []

    def written(self, value: bytes) -> str:
        return quote(to_text(value))


def whole_number(word: str) -> int | None:
    """A 64-bit integer in its canonical decimal form (no leading plus, space or zero); None for anything else."""
    if len(word) > 20 or not _INTEGER.fullmatch(word):
        return None
    value = int(word)
    return value if -LONG_MAX - 1 <= value <= LONG_MAX else None


def count(word: str) -> int | None:
    """A number of at most 63 bits, written in digits alone; None for anything else."""
    return whole_number(word.lstrip("0") or "0") if word.isascii() and word.isdigit() else None


def memory(word: str) -> int | None:
    """Parse a size such as ``100``, ``1k``, ``1kb`` or ``2mb`` into bytes; None if invalid."""
    match = _MEMORY.fullmatch(word)
    if match is None:
        return None
    return int(match[1] or 0) * _UNITS[match[2].lower()]


def with_unit(value: int) -> str:
    """Format a byte count with the largest unit that divides it."""
    for unit in ("gb", "mb", "kb"):
        if value and value % _UNITS[unit] == 0:
            return f"{value // _UNITS[unit]}{unit}"
    return str(value)


def _bounds(least: int, most: int) -> str:
    return f"{least}.." if most >= INT_MAX else f"{least}..{most}"
