"""Parses an AOF into commands and tracks the exact offset of each.

hiredis does the parsing. Re-encoding its commands and comparing the bytes proves where the last one ends. Anything else
goes to the slow parser (``cut``), which also classifies the bytes where parsing stops: an incomplete command (a *torn*
tail, as after a crash) or invalid data.

A command whose declared length exceeds the rest of the file also counts as torn, unless complete commands follow it up
to the end. Then its length is corrupt, and the damage is in the middle of the file.

Zeros at the end of the file are a torn tail too, because a file system can record a file's new length before its data.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from hiredis import HiredisError, Reader

from ...resp.sizes import request_size
from .marks import MARK
from .records import TIMESTAMP, UNTIMED, encode

#: A header line is no longer than this.
HEADER_MAX: Final = 32
#: The maximum number of words in a command, as in a request.
WORDS_MAX: Final = (1 << 31) - 1
BULK_MAX: Final = 512 << 20

_TIMESTAMP: Final = re.compile(TIMESTAMP + rb"(\d{1,19})\r?\n")
_COMMENT: Final = ord("#")
_STAR: Final = ord("*")
_DOLLAR: Final = ord("$")
#: Limits for the search for commands after a torn one: positions tried, and bytes scanned.
_PLACES: Final = 1000
_LOOK_BYTES: Final = 64 << 20
#: Below this size an incomplete command is retried on every chunk, instead of when the buffer has doubled.
_SMALL: Final = 1 << 16


class Torn(Exception):
    """The bytes end within a command."""


class AofFault(ValueError):
    """The AOF has invalid data at ``offset``."""

    def __init__(self, offset: int, reason: str) -> None:
        super().__init__(f"{reason} (at offset {offset})")
        self.offset = offset
        self.reason = reason


@dataclass(frozen=True, slots=True)
class Run:
    """Consecutive commands, the first at ``offset``; or no commands, for an annotation."""

    offset: int
    commands: list[list[bytes]]
    seconds: int | None = None  #: of a timestamp annotation
    timed: bool = False  #: the latest timestamp applies here
    mark: re.Match[bytes] | None = None  #: an annotation of ``marks.py``

    def place(self, index: int) -> int:
        """The offset of the command at this index."""
        return self.offset + sum(map(request_size, self.commands[:index]))


class AofReader:
    """Reads one file. ``offset`` is the end of the commands returned so far."""

    def __init__(self, offset: int = 0) -> None:
        self.offset = offset
        self.timed = False  #: the latest timestamp applies at ``offset``
        self._rest = b""
        self.zeros = 0  #: how many follow ``_rest``. They are parsed only if other bytes follow them
        self._need = 0
        self._fault: AofFault | None = None  #: an error that follows the commands returned

    @property
    def stands_between(self) -> bool:
        """Whether the reader is at a command boundary."""
        return not self.held and self._fault is None

    @property
    def held(self) -> int:
        """The bytes of an incomplete command."""
        return len(self._rest) + self.zeros

    def skip(self, size: int) -> None:
        """Skip complete commands that were parsed elsewhere."""
        self.offset += size

    def feed(self, data: bytes) -> list[Run]:
        """The commands that ``data`` completes. Raises AofFault once all commands before the error have been
        returned."""
        if self._fault is not None:
            raise self._fault
        data = self._hold_zeros(data)
        rest = self._rest + data if self._rest else data
        if len(rest) < self._need:
            self._rest = rest
            return []
        runs: list[Run] = []
        at = 0
        while at < len(rest):
            annotation = rest.find(b"\n#", at) + 1  # hiredis stops there, and would copy the remainder each time
            commands, size = _cut_fast(rest[at : annotation or None])
            if not commands:
                try:
                    words, end = cut(rest, at)
                except Torn:
                    break
                except AofFault as fault:
                    self._fault = AofFault(self.offset + fault.offset, fault.reason)
                    break
                commands, size = [words] if words else [], end - at
            stamp = None if commands else _TIMESTAMP.match(rest, at)
            if not commands:
                self.timed = bool(stamp) or (self.timed and not rest.startswith(UNTIMED, at))
            mark = None if commands else MARK.match(rest, at)
            runs.append(Run(self.offset + at, commands, int(stamp[1]) if stamp else None, self.timed, mark))
            at += size
        self._rest = rest[at:]
        self.offset += at
        # Avoid reparsing a large command for every chunk.
        self._need = 2 * len(self._rest) if len(self._rest) > _SMALL else 0
        if self._fault is not None and not runs:
            raise self._fault
        return runs

    def _hold_zeros(self, data: bytes) -> bytes:
        """Move the zeros at the end of a chunk to the beginning of the next one that has other bytes."""
        kept = data.rstrip(b"\0")
        if not kept:
            self.zeros += len(data)
            return b""
        earlier, self.zeros = self.zeros, len(data) - len(kept)
        return bytes(earlier) + kept

    def held_back(self) -> list[Run]:
        """At the end of input, the commands still in the buffer. Raises AofFault like ``feed``."""
        self._need = 0
        return self.feed(b"")

    def finish(self) -> bool:
        """Whether the file ends where a command ends. Raises AofFault if the remainder is not a torn tail."""
        if self._fault is not None:
            raise self._fault
        if not self._rest:
            return not self.zeros
        later = complete_commands_after(self._rest)
        if later is not None:
            raise AofFault(
                self.offset,
                "a command is longer than the file, though whole commands follow it, "
                f"the first at offset {self.offset + later}",
            )
        return False


def _cut_fast(data: bytes) -> tuple[list[list[bytes]], int]:
    """The commands at the beginning of ``data`` that hiredis finds, and how many bytes they are; none if that cannot be
    proven."""
    if data[:1] != b"*":
        return [], 0
    reader = Reader()
    reader.feed(data)
    commands: list[list[bytes]] = []
    try:
        while (words := reader.gets()) is not False:
            commands.append(words)
    except HiredisError:
        pass  # left to the slow parser
    try:
        encoded = encode(commands)
    except TypeError, HiredisError:
        return [], 0  # not arrays of bulk strings
    if not data.startswith(encoded) or not all(commands):
        return [], 0
    return commands, len(encoded)


def cut(data: bytes, at: int) -> tuple[list[bytes], int]:
    """The command at ``at`` (no words for a comment) and where it ends. Raises Torn, and AofFault with an offset in
    ``data``."""
    if data[at] == _COMMENT:
        end = data.find(b"\n", at)
        if end < 0:
            raise Torn
        return [], end + 1
    count, place = _header(data, at, _STAR, 1, WORDS_MAX)
    words: list[bytes] = []
    for _ in range(count):
        size, begin = _header(data, place, _DOLLAR, 0, BULK_MAX)
        end = begin + size
        place = end + 2
        line_end = data[end:place]
        if not b"\r\n".startswith(line_end) or (len(line_end) < 2 and place <= len(data)):
            raise AofFault(end, f"a bulk string of {size} bytes is not terminated")
        if len(data) < place:
            raise Torn
        words.append(data[begin:end])
    return words, place


def _header(data: bytes, at: int, sign: int, least: int, most: int) -> tuple[int, int]:
    """The number in the line ``<sign>number`` and where the next line begins. Raises Torn and AofFault."""
    end = data.find(b"\r\n", at, at + HEADER_MAX)
    line = data[at : end if end >= 0 else at + HEADER_MAX]
    digits = line[1:] if end >= 0 else line[1:].removesuffix(b"\r")
    if (line and line[0] != sign) or (digits and not digits.isdigit()):
        raise AofFault(at, f"expected '{chr(sign)}' and a number, found {line[:HEADER_MAX]!r}")
    if end < 0:
        if len(data) - at >= HEADER_MAX:
            raise AofFault(at, f"unterminated length line: {line!r}")
        raise Torn
    if not digits or not least <= int(digits) <= most:
        raise AofFault(at, f"invalid length {line!r}")
    return int(digits), end + 2


def complete_commands_after(data: bytes) -> int | None:
    """The offset in ``data``, which starts with a torn command, from which valid commands run to its end; or None."""
    if len(data) > _LOOK_BYTES:
        return None
    for place in _line_starts(data):
        at = place
        try:
            while at < len(data):
                _, at = cut(data, at)
        except Torn, AofFault:
            continue
        return place
    return None


def _line_starts(data: bytes) -> Iterator[int]:
    """Positions after a line end where a command might begin."""
    at = 0
    for _ in range(_PLACES):
        at = data.find(b"\n*", at) + 1
        if not at:
            return
        yield at
