"""AOF records: each command as an array of bulk strings, SELECT when the database changes and, with
``aof-timestamp-enabled``, a timestamp line before each second's first command. Where timestamps end, a line
says so, or the commands that follow would seem to belong to the last second.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from hiredis import pack_command

from ...extensions import SharedField

if TYPE_CHECKING:
    from ...keyspace.database import Database

TIMESTAMP: Final = b"#TS:"
UNTIMED: Final = b"#UNTIMED\r\n"


#: Bulk string headers by length, including the preceding CRLF.
_HEADS: Final = [b"\r\n$%d\r\n" % length for length in range(1024)]


def encode(commands: Iterable[list[bytes]]) -> bytes:
    """Encode commands for the AOF.

    Most have two to four short words and are joined from prebuilt pieces, which is over twice as fast as hiredis.
    """
    out: list[bytes] = []
    extend = out.extend
    heads = _HEADS
    for words in commands:
        count = len(words)
        try:
            if count == 3:
                a, b, c = words
                extend((b"*3", heads[len(a)], a, heads[len(b)], b, heads[len(c)], c, b"\r\n"))
                continue
            if count == 2:
                a, b = words
                extend((b"*2", heads[len(a)], a, heads[len(b)], b, b"\r\n"))
                continue
            if count == 4:
                a, b, c, d = words
                extend((b"*4", heads[len(a)], a, heads[len(b)], b, heads[len(c)], c, heads[len(d)], d, b"\r\n"))
                continue
        except IndexError:
            pass  # a long one
        out.append(pack_command(tuple(words)))  # type: ignore[arg-type]  # its stub knows one word only
    return b"".join(out)


def timestamp(seconds: int) -> bytes:
    """The annotation with the Unix time of the following commands."""
    return b"%b%d\r\n" % (TIMESTAMP, seconds)


class Recorder:
    """Encodes propagated commands, and buffers them for writing. The fast path appends to ``pieces`` itself."""

    __slots__ = ("_stamped", "database", "pieces")

    def __init__(self) -> None:
        self.pieces: SharedField[list[bytes]] = []
        self.database: SharedField[int] = -1  #: the one that is selected in the file; -1: unknown
        self._stamped = 0

    def __bool__(self) -> bool:
        return bool(self.pieces)

    def take(self, database: Database | None, words: list[bytes]) -> None:
        """One command for this database; None: for none."""
        self.take_encoded(database, pack_command(tuple(words)))  # type: ignore[arg-type]  # its stub knows one word only

    def take_encoded(self, database: Database | None, data: bytes) -> None:
        """The same for several that are encoded already."""
        if database is not None and database.index != self.database:
            self.database = database.index
            self.pieces.append(encode([[b"SELECT", b"%d" % database.index]]))
        self.pieces.append(data)

    def stamp(self, seconds: int) -> None:
        """Set the Unix time of the following commands."""
        if seconds > self._stamped:
            self._stamped = seconds
            self.pieces.append(timestamp(seconds))

    def end_stamps(self, seconds: int) -> None:
        """Note that the following commands run at this Unix time or at any later one."""
        self.stamp(seconds)
        self.pieces.append(UNTIMED)
        self._stamped = 0

    def commands(self) -> bytes:
        """The buffer without its timestamps."""
        return b"".join([piece for piece in self.pieces if not piece.startswith(b"#")])

    def give(self) -> bytes:
        """Return the buffer and clear it."""
        data = b"".join(self.pieces)
        self.pieces.clear()
        return data

    def begin_file(self) -> None:
        """Reset the state for the start of a new file."""
        self.database, self._stamped = -1, 0
