"""A node's replication ids, offset and backlog.

A history is a byte stream identified by a *replication id*. Two nodes with the same id and offset hold the same data. A
promoted replica starts a new history and keeps the old id as its second id, valid up to the offset where they diverge.
The old primary's other replicas can then continue without a full sync (PSYNC2).
"""

from typing import Final

from ..extensions import SharedField
from .backlog import Backlog
from .stream import GETACK, PING, Stream

NO_ID: Final = "0" * 40
#: The AUX field of a snapshot that has ``History.written``.
WRITTEN_FIELD: Final = b"shardkv-written"
#: The AUX field that has the second id, and after a colon the last offset that this history shares with it.
ANCESTOR_FIELD: Final = b"shardkv-ancestor"
_NO_WRITES: Final = (GETACK, PING)


class History:
    """Ids, offset and backlog. ``offset`` is that of the last byte of the stream, 0 before the first.

    ``written`` is that of the last write, 0 if unknown. Pings do not count, so copies with the same data agree on it,
    also after a restart. Without a backlog it stands still, and counts all those writes as one when the next begins."""

    __slots__ = ("backlog", "id", "id2", "known", "offset", "second_offset", "stream", "written")

    offset: SharedField[int]
    written: SharedField[int]

    def __init__(self, replication_id: str) -> None:
        self.id: SharedField[str] = replication_id
        self.id2 = NO_ID
        self.second_offset = -1  #: the first offset that the second id does not cover
        self.offset = self.written = 0
        #: the data matches ``id`` at ``offset``, so a partial resync may be requested
        self.known: SharedField[bool] = False
        self.backlog: SharedField[Backlog | None] = None
        self.stream: SharedField[Stream] = Stream()

    # ---- the stream

    def gather(self) -> bytes:
        """Move the stream's new bytes into the backlog and return them."""
        data = self.stream.take()
        self._record(data)
        return data

    def append(self, data: bytes) -> None:
        """Append bytes from the primary unchanged."""
        self.offset += len(data)
        self._record(data)

    def _record(self, data: bytes) -> None:
        if self.backlog is not None:
            self.backlog.append(data)
        end = len(data)
        while data.endswith(_NO_WRITES, 0, end):
            end -= len(GETACK if data.endswith(GETACK, 0, end) else PING)
        if end:
            self.written = self.offset - len(data) + end

    # ---- the backlog

    def keep(self, size: int) -> None:
        """Create the backlog if there is none."""
        if self.backlog is None:
            self.backlog = Backlog(size, self.offset)

    def resume(self, size: int) -> None:
        """Go on counting from loaded data that has had replicas, under a new id."""
        if self.backlog is None and self.written > 1:
            self.offset = max(self.offset, self.written)
            self.keep(size)

    def begin(self, replication_id: str, size: int) -> None:
        """Start a history with a new id, for a primary's first replica. Earlier writes were not recorded."""
        self.id = replication_id
        self.forget_second()
        self.written = max(self.written, self.offset) + 1
        self.backlog = None
        self.stream.restart()
        self.keep(size)

    def end(self, replication_id: str) -> None:
        """Free the backlog. Writes no longer advance the offset, so the old id becomes invalid."""
        self.backlog = None
        self.id = replication_id
        self.forget_second()

    # ---- changes of role

    def forget_second(self) -> None:
        """Clear the second id."""
        self.id2 = NO_ID
        self.second_offset = -1

    def branch(self, replication_id: str) -> None:
        """On promotion, start a new history that replicas of the old one can continue in."""
        self._second(self.id)
        self.id = replication_id
        self.stream.restart()

    def renamed(self, replication_id: str) -> bool:
        """Adopt the new id of a promoted primary. False if it is unchanged."""
        if replication_id == self.id:
            return False
        self._second(self.id)
        self.id = replication_id
        return True

    def _second(self, replication_id: str) -> None:
        self.id2 = replication_id
        self.second_offset = self.offset + 1

    def replace(self, replication_id: str, offset: int, size: int, written: int = 0) -> None:
        """Switch to another history after a full sync."""
        self.id = replication_id
        self.offset, self.written = offset, written or offset
        self.known = True
        self.forget_second()
        self.backlog = None
        self.stream.pieces.clear()
        self.keep(size)

    # ---- partial resynchronization

    def blocks_since(self, replication_id: str, offset: int) -> list[bytes] | None:
        """The bytes that a replica needs to continue from ``offset`` of a history; None if it needs a full sync."""
        if self.backlog is None:
            return None
        if replication_id != self.id and (replication_id != self.id2 or offset > self.second_offset):
            return None
        return self.backlog.blocks_since(offset)

    def since(self, replication_id: str, offset: int) -> bytes | None:
        """``blocks_since`` as one string."""
        blocks = self.blocks_since(replication_id, offset)
        return None if blocks is None else b"".join(blocks)
