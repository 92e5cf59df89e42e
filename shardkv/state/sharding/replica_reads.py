"""Which reads a replica may serve without the gates.

A replica never skips checks, because a gate has to refuse writes. While it holds its primary's data and may serve them,
the fast path answers its reads. In a cluster that applies to the replica port, and after READONLY to the shard's slots.
"""

from typing import TYPE_CHECKING, Final

from ...keyspace.slots import SLOT_COUNT
from ..mode import Mode
from ..readiness import Readiness

if TYPE_CHECKING:
    from ..session import Session

_EVERYWHERE: Final = bytearray(b"\x01" * SLOT_COUNT)


class ReplicaReads:
    """The conditions for such reads."""

    __slots__ = ("_readiness", "_routed", "_shard", "clustered", "lacks_copy", "late")

    def __init__(self, readiness: Readiness) -> None:
        self._readiness = readiness
        self._shard = bytearray(SLOT_COUNT)
        self._routed = bytes(SLOT_COUNT)
        self.clustered = False
        self.late = False  #: its copy is older than ``cluster-replica-max-lag``
        self.lacks_copy = False  #: it has no copy of its shard yet

    @property
    def open(self) -> bool:
        """Whether reads may skip the gates."""
        return self._readiness.serves_replica_reads and not (self.late or self.lacks_copy)

    def bound(self, *, late: bool) -> None:
        """Whether the copy is too old to be read."""
        if late is not self.late:
            self.late = late
            self._readiness.update_fast_path()

    def route(self, readable: bytes, *, lacks_copy: bool = False) -> None:
        """Set the slots of the primary that READONLY clients may read here (1 by slot)."""
        if lacks_copy is not self.lacks_copy:
            self.lacks_copy = lacks_copy
            self._readiness.update_fast_path()
        if readable is not self._routed:
            self._routed = readable
            self._shard[:] = readable

    def slots_for(self, session: Session) -> bytearray | None:
        """The slots that a session may read without the gates (1 by slot), or None."""
        if not self.open or not session.on_fast_path:
            return None
        if session.mode is Mode.REPLICA:
            return _EVERYWHERE
        if self.clustered:
            return self._shard if session.readonly else None
        return _EVERYWHERE if session.readonly or not session.redirects else None
