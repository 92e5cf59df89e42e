"""The note by which a cluster node tells its next start that its AOF is *whole*: it has every write that the node has
acknowledged, to a client or to its primary. Such a node need not wait for the other members of its in-sync set
(``cluster/failover/comparison.py``).

An AOF is whole if each write was synced before it was acknowledged, after a clean stop, or as long as the kernel that
has cached the writes is running. A note that is missing or does not fit only makes the node wait.
"""

import json
from dataclasses import dataclass
from typing import Final

#: The note has the name of the AOF, and this after it.
SUFFIX: Final = ".whole"
#: A note names so many copies at most. A node gets another with each start, also while it waits to join the set again.
MOST_COPIES: Final = 8


@dataclass(frozen=True, slots=True)
class WholeNote:
    """The AOF has all that these copies (``cluster/quorum/in_sync.py``) have acknowledged."""

    copies: tuple[str, ...]
    boot: str | None = None  #: That holds only during this boot of the host.
    size: int | None = None  #: The node has stopped, and has left an AOF of this size.

    def holds(self, boot: str, size: int) -> bool:
        """Whether it is true of an AOF of this size, in this boot."""
        return (self.boot is None or self.boot == boot != "") and self.size in (None, size)

    def packed(self, inode: int) -> bytes:
        """The content of the file with this inode number."""
        return (
            json.dumps({"copies": self.copies, "boot": self.boot, "size": self.size, "inode": inode}).encode() + b"\n"
        )

    @classmethod
    def unpack(cls, data: bytes, inode: int) -> WholeNote | None:
        """None if the file is damaged, or is a copy. The node may have gone on writing after its folder was copied."""
        try:
            content = json.loads(data)
            note = cls(tuple(map(str, content["copies"])), content["boot"], content["size"])
            return note if content["inode"] == inode else None
        except ValueError, TypeError, KeyError:
            return None
