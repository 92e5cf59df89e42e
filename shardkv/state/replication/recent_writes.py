"""The offset of the last write to each key, as far as a read may have to wait for it (``held_replies.py``).

The offsets come from the replication stream itself, which has every change that a replica must have: also expiry,
eviction and the effects of scripts. The stream is only parsed when a read asks, so writes pay nothing for it. Every
shortcut here errs on the side of a later offset. ``synced_writes.py`` follows the AOF in the same way.

``engine/fast_path/quorum.pyx`` has the same steps, compiled.
"""

from array import array
from binascii import crc32
from collections import deque
from collections.abc import Iterator
from typing import Final

from hiredis import Reader

from ...extensions import SharedField
from ...replication.stream import GETACK
from .key_scopes import LookUp, changed_by, keys_in

#: In place of an offset or a period: nothing has to be waited for.
AT_ONCE: Final = -1
#: Entries of the table. Keys with the same hash share one, so a read sometimes waits for another key's write.
TABLE_SIZE: Final = 16384
#: Pieces of the stream that are kept unparsed. Older ones count as writes to all keys.
UNPARSED_MOST: Final = 4096


class RecentWrites:
    """The last write to a key ends no later than ``floor``, its entry in ``table``, or a piece in ``unparsed``."""

    __slots__ = ("floor", "look_up", "table", "unparsed")

    def __init__(self, look_up: LookUp) -> None:
        self.look_up = look_up
        self.floor: SharedField[int] = 0  #: any key may have been written up to this offset
        self.table: SharedField[array[int]] = array("q")  #: empty until it is needed
        #: whole commands, each with the offset after its last write
        self.unparsed: SharedField[deque[tuple[int, bytes]]] = deque()

    def begin(self, offset: int) -> None:
        """Forget all writes: any key may have been written up to this offset."""
        self.floor = offset
        self.unparsed.clear()
        del self.table[:]

    def copy(self) -> RecentWrites:
        """Return a record that later writes do not change."""
        copy = RecentWrites(self.look_up)
        copy.floor, copy.table, copy.unparsed = self.floor, self.table[:], self.unparsed.copy()
        return copy

    def add(self, offset: int, data: bytes, safe: int) -> None:
        """Take the next piece of the stream. No reply has to wait for the writes up to ``safe`` any more."""
        unparsed = self.unparsed
        while unparsed and (unparsed[0][0] <= safe or len(unparsed) >= UNPARSED_MOST):
            self.floor = unparsed.popleft()[0]
        unparsed.append((offset, data))

    def last_write(self, keys: list[bytes], safe: int) -> int:
        """An offset at which a copy has the present state of these keys."""
        self._parse(safe)
        return max(self.floor, *[self.table[crc32(key) % TABLE_SIZE] for key in keys])

    def last_write_to_any(self, safe: int) -> int:
        """The same for all keys. It leaves out what changes none, such as the primary's pings."""
        self._parse(safe)
        return max(self.floor, *self.table)

    def _parse(self, safe: int) -> None:
        table = self.table
        if not table:
            table.frombytes(bytes(TABLE_SIZE * table.itemsize))
        while self.unparsed:
            offset, data = self.unparsed.popleft()
            changed = None if offset <= safe else keys_in(_commands(data), self.look_up, changed_by)
            if changed is None:
                self.floor = offset
            for key in changed or ():
                table[crc32(key) % TABLE_SIZE] = offset


def _commands(data: bytes) -> Iterator[list[bytes]]:
    """The commands of a piece of the stream, without the GETACK that follows them."""
    reader = Reader()
    reader.feed(data)
    getack = GETACK.split(b"\r\n")[2::2]
    while words := reader.gets():
        if words != getack:
            yield words
