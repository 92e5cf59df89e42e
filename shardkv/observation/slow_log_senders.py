"""Lets the slow log name the client of a forwarded request, at no cost to requests that are not slow.

Many clients share the connection on which a node forwards requests, so the node that runs them knows no client. When it
logs one as slow, it pushes a notice ahead of the reply. The forwarding node finds the request among those that it
awaits, and answers with ``_SENDER``, which puts the client's address and name into the entry.

A node gets such notices only after ``CLIENT CAPA senders``, which an older release ignores.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple, Self
from zlib import crc32

from ..resp.encoder import encode

CAPABILITY: Final = b"senders"
_START: Final = b">4\r\n+slow\r\n"


class SlowNotice(NamedTuple):
    """The ID of an entry of the slow log, and the size and checksum of its request."""

    entry: int
    size: int
    checksum: int

    @classmethod
    def of(cls, entry: int, words: Sequence[bytes]) -> Self:
        """Return the notice of an entry for a request with these words."""
        request = encode(list(words), False)
        return cls(entry, len(request), crc32(request))

    @classmethod
    def parse(cls, push: bytes) -> Self | None:
        """Return the notice in a push message, or None for any other message."""
        if not push.startswith(_START):
            return None
        return cls(*(int(number[1:]) for number in push.removeprefix(_START).split()))

    def as_push(self) -> bytes:
        """Return its push message, which is the same in both protocol versions."""
        return _START + b":%d\r\n:%d\r\n:%d\r\n" % self

    def is_about(self, request: bytes) -> bool:
        """Whether this encoded request is the one that was slow."""
        return len(request) == self.size and crc32(request) == self.checksum
