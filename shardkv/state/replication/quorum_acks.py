"""When replies may be sent under ``durability quorum``.

A reply waits until all in-sync replicas have acknowledged the writes before it, since a read may expose them. It also
waits until this node is known to have been the only primary at that time. Both bounds only grow, so replies keep their
order. The cluster (``shardkv.cluster.quorum.leading``) names the in-sync replicas in ``AwaitCopies``.

``engine/lane/quorum.pyx`` has the same comparison, compiled. Times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from ...cluster.quorum.in_sync import AwaitCopies, Copy, CopyState

_OPEN = AwaitCopies((), 0, float("inf"))


@dataclass(slots=True)
class Acked:
    """How far one copy has come."""

    offset: int = -1
    moved: float = 0.0
    """When it last made progress or was fully caught up."""


class QuorumAcks:
    """The acknowledged offsets on one primary. ``written`` is the offset after the last write."""

    __slots__ = ("_awaited", "_copies", "_last_look", "holds", "order", "released", "written")

    def __init__(self) -> None:
        self.order = _OPEN  #: the latest instruction from the cluster
        self.holds = False  #: new replies may have to wait. While key commands are refused, none can expose a write
        self._copies: dict[Copy, Acked] = {}
        self._awaited: list[Acked] = []  #: those of the order's copies
        self._last_look = 0
        self.written = 0
        self.released = 0  #: no reply has exposed writes beyond this offset

    @property
    def waits(self) -> bool:
        """Whether writes need more than this node to be safe."""
        return self.order.copies != () or self.order.until != _OPEN.until

    def awaits(self, copies: Iterable[Copy]) -> bool:
        """Whether all of these are waited for."""
        return set(copies) <= set(self.order.copies or ())

    def begin(self, offset: int) -> None:
        """Start a new history at this offset. Earlier writes count as released."""
        self._copies.clear()
        self.written = self.released = self._last_look = offset
        self.obey(self.order)

    def obey(self, order: AwaitCopies) -> None:
        """Set the replicas to wait for."""
        if not self.waits:
            self.released = self.written  # nothing has waited so far
        self.order = order
        self.holds = self.waits and not order.refusal
        self._awaited = [self._copies.setdefault(copy, Acked()) for copy in order.copies or ()]

    def acknowledged(self, copy: Copy, offset: int, now: float) -> None:
        """Record a replica's acknowledged offset."""
        known = self._copies.setdefault(copy, Acked())
        if offset > known.offset:
            known.offset, known.moved = offset, now

    def acknowledged_by(self, copy: Copy) -> int:
        """A replica's acknowledged offset, or -1."""
        known = self._copies.get(copy)
        return -1 if known is None else known.offset

    @property
    def safe(self) -> int:
        """The lowest offset acknowledged by the in-sync replicas; -1 while no reply may be sent."""
        if self.order.copies is None:
            return -1
        return min((known.offset for known in self._awaited), default=self.written)

    def release(self, offset: int, made: float) -> bool:
        """Whether a reply made at this time and offset may be sent. If so, it is recorded as sent."""
        if made >= self.order.until or offset > self.safe:
            return False
        self.released = max(self.released, offset)
        return True

    def states(self, linked: Iterable[Copy], now: float) -> tuple[CopyState, ...]:
        """The progress of the connected replicas. Disconnected ones are dropped unless they are still awaited."""
        linked = dict.fromkeys(linked)
        awaited = self.order.copies or ()
        for copy in [copy for copy in self._copies if copy not in linked and copy not in awaited]:
            del self._copies[copy]
        before, self._last_look = self._last_look, self.written
        found = []
        for copy in linked:
            known = self._copies.setdefault(copy, Acked(-1, now))
            if known.offset >= self.written:
                known.moved = now
            whole = copy in awaited and known.offset >= self.released
            found.append(CopyState(copy, known.offset >= before, whole, now - known.moved))
        return tuple(found)
