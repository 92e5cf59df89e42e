"""Annotations by which a cluster node's AOF says where in the replication stream it ends. Redis skips them.

``#W:0offset`` follows the commands of each write to the file, and is the offset of the last write among them.
``#R:id:offset:database`` precedes it whenever the history or the stream's database has changed, and in each new file;
``#R:`` says that the data is no prefix of any stream.

A node that restarts asks its primary only for what follows that point. It has one only if the files end with these
annotations and a matching checksum (``checksums.py``). So there is none if a file was edited, was cut anywhere else, or
was last written by a version before 0.6.0.
"""

import re
from typing import Final, NamedTuple

from ...extensions import SharedField

MARK: Final = re.compile(rb"#W:(\d{1,18})\r\n|#R:(?:([0-9a-zA-Z]{40}):(\d{1,18}):(\d{1,9}))?\r\n")


class ResumePoint(NamedTuple):
    """The data equals that of the history ``id`` at ``offset``, where the stream has selected ``database``."""

    id: str
    offset: int
    database: int


def written_mark(offset: int) -> bytes:
    """The annotation for ``History.written``."""
    return b"#W:0%d\r\n" % offset


class MarkWriter:
    """What one file has been told. The compiled rounds use ``aof_marks`` of the fast path instead of ``marks``."""

    __slots__ = ("stream", "written")

    def __init__(self) -> None:
        self.written: SharedField[int] = 0
        self.stream: SharedField[tuple[str, int] | tuple[()] | None] = None  #: its id and database; None: nothing yet

    def marks(self, written: int, point: ResumePoint | None) -> bytes:
        """The annotations that follow all commands so far; empty if the earlier ones still hold."""
        data = b""
        stream = () if point is None else (point.id, point.database)
        if stream != self.stream:
            self.stream = stream
            data = b"#R:\r\n" if point is None else b"#R:%b:%d:%d\r\n" % (point.id.encode(), *point[1:])
        if written != self.written:
            self.written = written
            data += written_mark(written) if written else b""
        return data


class MarkReader:
    """Follows the commands and annotations of an AOF's files, in order."""

    def __init__(self, written: int = 0) -> None:
        self.written = written  #: 0 if the files do not tell
        self._last: ResumePoint | None = None
        self._has_moved = False  #: there are commands after that

    @property
    def point(self) -> ResumePoint | None:
        """Where what has been read ends."""
        return None if self._has_moved else self._last

    def commands(self) -> None:
        """Commands have been read."""
        self._has_moved = True

    def mark(self, found: re.Match[bytes]) -> None:
        """An annotation that matches ``MARK`` has been read."""
        written, history, offset, database = found.groups()
        if written is None:
            self._last = None if history is None else ResumePoint(history.decode(), int(offset), int(database))
            self._has_moved = False
            return
        self.written = int(written)
        if self._has_moved and self._last is not None and self.written > self._last.offset:
            self._last, self._has_moved = self._last._replace(offset=self.written), False
