"""Splits another server's output into raw replies.

A proxy only needs to know where each reply ends, and passes its bytes on unchanged.
"""

from typing import TYPE_CHECKING, Final

from ..extensions import is_compiled
from .replies import NotAReply as NotAReply

_TEXTS: Final = frozenset(b"$=!")  #: length-prefixed strings
_ONE_EACH: Final = frozenset(b"*~>")  #: followed by N values
_PAIRS: Final = frozenset(b"%|")  #: followed by 2 * N values
_ATTRIBUTE: Final = ord("|")
_LINES: Final = frozenset(b"+-:_#,(")


class ReplyCutter:
    """One stream of replies, in RESP2 or RESP3. A push is a reply like any other."""

    __slots__ = ("_at", "_held", "_left")

    def __init__(self) -> None:
        self._held = bytearray()
        self._at = 0  #: bytes of the buffer already scanned
        self._left = 1  #: values missing from the current reply

    def feed(self, data: bytes) -> list[bytes]:
        """The replies that these bytes complete. Raises NotAReply."""
        text: bytes | bytearray = data
        if self._held:
            self._held += data
            text = self._held
        replies, start, at, left = scan(text, self._at, self._left)
        self._at, self._left = at - start, left
        if text is self._held:
            del self._held[:start]
        elif start < len(text):
            self._held = bytearray(text[start:])
        return replies


def scan(text: bytes | bytearray, at: int, left: int) -> tuple[list[bytes], int, int, int]:
    """Scan from ``at``, where ``left`` values of the first reply are missing. Returns the complete replies, their end,
    and the two arguments with which to go on. Raises NotAReply."""
    replies: list[bytes] = []
    start, end = 0, len(text)
    while True:
        line = text.find(b"\r\n", at)
        if line < 0:
            break
        after = line + 2
        kind = text[at]
        if kind in _TEXTS:
            size = _number(text, at + 1, line)
            if size >= 0:
                after += size + 2
                if after > end:
                    break
        elif kind in _ONE_EACH:
            left += max(_number(text, at + 1, line), 0)
        elif kind in _PAIRS:
            left += 2 * max(_number(text, at + 1, line), 0)
            if kind == _ATTRIBUTE:
                left += 1  # an attribute precedes its value
        elif kind not in _LINES:
            raise NotAReply(f"a reply can't begin with {bytes(text[at : at + 16])!r}")
        at = after
        left -= 1
        if not left:
            replies.append(bytes(text[start:at]))
            start, left = at, 1
    return replies, start, at, left


def _number(text: bytes | bytearray, start: int, end: int) -> int:
    try:
        return int(text[start:end])
    except ValueError:
        raise NotAReply(f"{bytes(text[start:end][:32])!r} is not a length") from None


def elements(reply: bytes) -> list[bytes]:
    """The raw elements of an array or set. Raises NotAReply for other types."""
    if reply[0] not in _ONE_EACH:
        raise NotAReply(f"{reply[:32]!r} is not an array")
    return ReplyCutter().feed(reply[reply.index(b"\r\n") + 2 :])


def text_of(reply: bytes) -> bytes | None:
    """What a bulk string holds; None for a null. Raises NotAReply for anything else."""
    if reply[:1] == b"$":
        return None if reply == b"$-1\r\n" else reply[reply.index(b"\r\n") + 2 : -2]
    if reply == b"_\r\n":
        return None
    raise NotAReply(f"{reply[:32]!r} is not a string")


if not TYPE_CHECKING and is_compiled(".reply_kernels", __package__):
    from .reply_kernels import scan as scan
