"""Parses a client's byte stream into requests.

Most chunks are complete requests whose words contain no CRLF. Such a chunk is split into lines, and a request is taken
only if its headers are exactly those that its words would be encoded with. The first request that is not, and all after
it, go to ``CarefulParser``, the reference parser, which also handles requests that span chunks.

Neither allocates anything for a length that a client has only announced. ``hiredis.Reader`` does, so it must never get
a client's bytes.
"""

import re
from collections.abc import Callable, Iterable
from itertools import chain
from typing import Final

from ..extensions import SharedField
from .reference_parser import CarefulParser

#: The first request has an argument of 100 KB or more. The careful parser skips its bytes; splitting would read them.
_BEGINS_LARGE: Final = re.compile(rb"\*[0-9]\r\n(?:\$[0-9]{1,3}\r\n[^\r]{0,999}\r\n){1,8}\$[0-9]{6}").match

_SMALL: Final = 512
_LINES_MAX: Final = 4096
_SIZE: Final = [b"$%d" % size for size in range(_SMALL)]
#: The number of lines of a request, by its first line.
_LINES: Final = {b"*%d" % count: 1 + 2 * count for count in range(1, 64)}
_IS_COUNT: Final = re.compile(rb"\*[1-9][0-9]{0,8}").fullmatch


class RequestParser:
    """Cuts a client's stream into requests, each a list of words.

    ``fault`` is set, with the requests before it returned, when the stream breaks the protocol; nothing is parsed after
    that. ``max_bulk`` (bytes) and ``authenticated`` may be changed between calls. While ``authenticated`` is False,
    requests are limited to 10 words of 16384 bytes; a larger one after other requests (AUTH may be among them) waits
    until those have run: **call** ``feed(b"")`` **after running them**.
    """

    __slots__ = ("_careful", "authenticated", "between_requests", "max_bulk")

    def __init__(self, *, max_bulk: int = 512 * 1024 * 1024) -> None:
        self.max_bulk = max_bulk
        self.authenticated = True
        self._careful = CarefulParser(max_bulk=max_bulk)
        self.between_requests: SharedField[bool] = True  #: on a request boundary, with no error

    @property
    def fault(self) -> str | None:
        """The text of the protocol error (without its code), once there is one."""
        return self._careful.fault

    @property
    def pending(self) -> int:
        """The number of bytes buffered for an incomplete request."""
        return self._careful.pending

    @property
    def awaited(self) -> int:
        """Bytes still missing from an argument that has begun; 0 outside of one."""
        return self._careful.bulk_left

    def read_awaited(self, read_into: Callable[[memoryview], int], most: int) -> int:
        """Read up to ``most`` of those bytes without a copy; returns their number. The final CRLF is for ``feed``."""
        return self._careful.read_bulk(read_into, most)

    def feed(self, data: bytes) -> list[list[bytes]]:
        """The requests that ``data`` completes. Requests of no words are dropped."""
        if not self.between_requests or not self.authenticated or len(data) > self.max_bulk:
            return self._feed_carefully(data)
        if len(data) < _SMALL and data[2:3] == b"\r":  # the first request has less than ten words
            words = _single(data)
            if words is not None:
                return [words]
        if data[:1] != b"*":
            lines = _plain_lines(data)
            return self._feed_carefully(data) if lines is None else lines
        if _BEGINS_LARGE(data):
            return self._feed_carefully(data)
        requests, end = _plain_requests(data)
        if end < len(data):
            self._run_careful(data[end:], requests)
        return requests

    def _feed_carefully(self, data: bytes) -> list[list[bytes]]:
        requests: list[list[bytes]] = []
        if self._careful.pending and self.authenticated:
            rest = self._run_careful(data, requests, once=True)
            # On a boundary again, so the rest can take the fast path.
            return requests + self.feed(rest) if rest else requests
        self._run_careful(data, requests)
        return requests

    def _run_careful(self, data: bytes, requests: list[list[bytes]], *, once: bool = False) -> bytes:
        careful = self._careful
        careful.max_bulk = self.max_bulk
        careful.authenticated = self.authenticated
        rest = careful.feed(data, requests, once=once)
        self.between_requests = not careful.pending and careful.fault is None
        return rest


def _single(data: bytes) -> list[bytes] | None:
    """The words of ``data`` if it is exactly one request of up to four words, the most common chunk; else None.

    The lines are compared with the canonical encoding of these words. Unrolled, this takes a third of the time of a
    loop.
    """
    parts = data.split(b"\r\n", 10)
    count = len(parts)
    if count == 6:
        first, size1, word1, size2, word2, end = parts
        if first == b"*2" and size1 == _SIZE[len(word1)] and size2 == _SIZE[len(word2)] and not end:
            return [word1, word2]
    elif count == 8:
        first, size1, word1, size2, word2, size3, word3, end = parts
        if (
            first == b"*3"
            and size1 == _SIZE[len(word1)]
            and size2 == _SIZE[len(word2)]
            and size3 == _SIZE[len(word3)]
            and not end
        ):
            return [word1, word2, word3]
    elif count == 4:
        first, size1, word1, end = parts
        if first == b"*1" and size1 == _SIZE[len(word1)] and not end:
            return [word1]
    elif count == 10:
        first, size1, word1, size2, word2, size3, word3, size4, word4, end = parts
        if (
            first == b"*4"
            and size1 == _SIZE[len(word1)]
            and size2 == _SIZE[len(word2)]
            and size3 == _SIZE[len(word3)]
            and size4 == _SIZE[len(word4)]
            and not end
        ):
            return [word1, word2, word3, word4]
    return None


def _plain_lines(data: bytes) -> list[list[bytes]] | None:
    """The requests of ``data`` if it consists of complete, simple inline requests; else None.

    That is: no quote, no NUL (it hides the rest of a line), no star (a line might begin with it), every line ended by
    CRLF.
    """
    if data[-2:] != b"\r\n" or len(data) > _LINES_MAX or 34 in data or 39 in data or 0 in data or 42 in data:
        return None
    lines = data.split(b"\r\n")
    if data.count(10) != len(lines) - 1 or 11 in data or 12 in data:  # Only ``split`` ends a word at VT and FF.
        return None
    return [words for line in lines if (words := line.split())]


def _plain_requests(data: bytes) -> tuple[list[list[bytes]], int]:
    """The valid requests at the start of ``data`` whose words contain no CRLF, and the position after them."""
    lines = data.split(b"\r\n")
    requests: list[list[bytes]] = []
    sizes: list[bytes] = []
    at, complete = 0, len(lines) - 1
    while at < complete:
        first = lines[at]
        end = at + (_LINES.get(first) or (1 + 2 * int(first[1:]) if _IS_COUNT(first) else len(lines)))
        if end > complete:
            break
        requests.append(lines[at + 2 : end : 2])
        sizes += lines[at + 1 : end : 2]
        at = end
    if sizes != _sizes_of(chain.from_iterable(requests)):  # Comparing all at once is faster.
        at = 0
        for number, words in enumerate(requests):
            end = at + 1 + 2 * len(words)
            if lines[at + 1 : end : 2] != _sizes_of(words):
                del requests[number:]
                break
            at = end
    return requests, len(data) - sum(map(len, lines[at:])) - 2 * (complete - at)


def _sizes_of(words: Iterable[bytes]) -> list[bytes]:
    """The header of each word."""
    return [_SIZE[size] if size < _SMALL else b"$%d" % size for size in map(len, words)]
