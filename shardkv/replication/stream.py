"""Encodes the replication stream: each write as an array of bulk strings, with SELECT when the database changes.

Each command is encoded once and buffered until ``take``, so a round costs one backlog append and one send per replica.
"""

from typing import TYPE_CHECKING, Final

from ..extensions import SharedField
from ..resp.request_bytes import pack_request

if TYPE_CHECKING:
    from ..keyspace.database import Database

PING: Final = pack_request((b"ping",))
GETACK: Final = pack_request((b"REPLCONF", b"GETACK", b"*"))
#: Bulk string headers for short words: for a request's first word, and for later ones with the preceding CRLF.
_FIRST: Final = [b"$%d\r\n" % size for size in range(512)]
_NEXT: Final = [b"\r\n$%d\r\n" % size for size in range(512)]
_SELECTS: Final = [pack_request((b"SELECT", b"%d" % index)) for index in range(16)]


def select(index: int) -> bytes:
    """The SELECT of a database."""
    return _SELECTS[index] if index < len(_SELECTS) else pack_request((b"SELECT", b"%d" % index))


class Stream:
    """Turns commands into the pieces of a stream. ``database`` is the one that the stream has selected, -1: none."""

    __slots__ = ("database", "pieces")

    def __init__(self) -> None:
        self.database: SharedField[int] = -1
        self.pieces: SharedField[list[bytes]] = []

    def feed(self, database: Database | None, words: list[bytes]) -> int:
        """Add a command and return its encoded size. The database is None for MULTI and EXEC."""
        try:
            # Most commands have three short words. Unrolling that case is three times faster.
            first, second, third = words
            data = b"*3\r\n%b%b%b%b%b%b\r\n" % (
                _FIRST[len(first)], first, _NEXT[len(second)], second, _NEXT[len(third)], third
            )  # fmt: skip
        except ValueError, IndexError:
            data = pack_request(tuple(words))
        if database is not None and database.index != self.database:
            self.database = database.index
            data = select(database.index) + data
        self.pieces.append(data)
        return len(data)

    def feed_encoded(self, database: Database, data: bytes) -> int:
        """Like ``feed``, for several encoded commands in one database."""
        if database.index != self.database:
            self.database = database.index
            data = select(database.index) + data
        self.pieces.append(data)
        return len(data)

    def add(self, data: bytes) -> int:
        """Add raw bytes (PING, GETACK) and return their size."""
        self.pieces.append(data)
        return len(data)

    def take(self) -> bytes:
        """The bytes buffered since the last call."""
        data = self.pieces[0] if len(self.pieces) == 1 else b"".join(self.pieces)
        self.pieces.clear()
        return data

    def restart(self) -> None:
        """Force a SELECT before the next command, for a new replica."""
        self.database = -1
