"""When replies may be sent under ``durability quorum``.

A reply waits until all in-sync replicas have acknowledged the writes before it, since a read may expose them. It also
waits until this node is known to have been the only primary at that time. Both bounds only grow, so replies keep their
order. The cluster (``shardkv.cluster.quorum.leading``) names the in-sync replicas in ``AwaitCopies``.

Times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from ...cluster.quorum.in_sync import AwaitCopies, Copy, CopyState

_OPEN = AwaitCopies((), 0, float("inf"))


@dataclass(slots=True)
class _Progress:
    acked: int
    moved: float
    """When the replica last made progress or was fully caught up."""


class QuorumAcks:
    """The acknowledged offsets on one primary. ``written`` is the offset after the last write."""

    __slots__ = ("_asked", "_copies", "_last_look", "_order", "released", "written")

    def __init__(self) -> None:
        self._order = _OPEN
        self._copies: dict[Copy, _Progress] = {}
        self._last_look = 0
        self._asked = 0  #: up to where copies were asked to acknowledge
        self.written = 0
        self.released = 0  #: no reply has exposed writes beyond this offset

    @property
    def order(self) -> AwaitCopies:
        """The latest instruction from the cluster."""
        return self._order

    @property
    def waits(self) -> bool:
        """Whether replies may have to wait at all."""
        return self._order.copies != () or self._order.until != _OPEN.until

    def may_ask(self) -> bool:
        """Whether to send GETACK now; if so, it is recorded as sent. Only one is outstanding at a time."""
        if not self._order.copies or self.written <= self._asked or self.safe < self._asked:
            return False
        self._asked = self.written
        return True

    def awaits(self, copies: Iterable[Copy]) -> bool:
        """Whether all of these are waited for."""
        return set(copies) <= set(self._order.copies or ())

    def begin(self, offset: int) -> None:
        """Start a new history at this offset. Earlier writes count as released."""
        self._copies = {}
        self.written = self.released = self._last_look = self._asked = offset

    def obey(self, order: AwaitCopies) -> None:
        """Set the replicas to wait for."""
        if not self.waits:
            self.released = self.written  # nothing has waited so far
        if order.copies != self._order.copies:
            self._asked = -1  # ask the new set at once
        self._order = order

    def acknowledged(self, copy: Copy, offset: int, now: float) -> None:
        """Record a replica's acknowledged offset."""
        known = self._copies.get(copy)
        if known is None:
            self._copies[copy] = _Progress(offset, now)
        elif offset > known.acked:
            known.acked, known.moved = offset, now

    def acknowledged_by(self, copy: Copy) -> int:
        """A replica's acknowledged offset, or -1."""
        known = self._copies.get(copy)
        return -1 if known is None else known.acked

    @property
    def safe(self) -> int:
        """The lowest offset acknowledged by the in-sync replicas; -1 while no reply may be sent."""
        copies = self._order.copies
        if copies is None:
            return -1
        return min(map(self.acknowledged_by, copies), default=self.written)

    def release(self, offset: int, made: float) -> bool:
        """Whether a reply made at this time and offset may be sent. If so, it is recorded as sent."""
        if made >= self._order.until or offset > self.safe:
            return False
        self.released = max(self.released, offset)
        return True

    def states(self, linked: Iterable[Copy], now: float) -> tuple[CopyState, ...]:
        """The progress of the connected replicas. Disconnected ones are dropped unless they are still awaited."""
        linked = dict.fromkeys(linked)
        awaited = self._order.copies or ()
        self._copies = {copy: known for copy, known in self._copies.items() if copy in linked or copy in awaited}
        before, self._last_look = self._last_look, self.written
        found = []
        for copy in linked:
            known = self._copies.setdefault(copy, _Progress(-1, now))
            if known.acked >= self.written:
                known.moved = now
            whole = copy in awaited and known.acked >= self.released
            found.append(CopyState(copy, known.acked >= before, whole, now - known.moved))
        return tuple(found)
