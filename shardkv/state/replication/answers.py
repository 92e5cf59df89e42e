"""When clients may be answered, where durability is by quorum.

A reply waits until every copy in sync has acknowledged what was written before it was made (reads may show that), and
until it is known that no other copy led the shard when it was made (or the read may have been stale). Both only ever
grow, so replies leave in the order in which they were made. Who is in sync is the cluster's affair
(``shardkv.cluster.leading``); it says so by ``AwaitCopies``.

Times are seconds of a clock that never jumps.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from ...cluster.effects import AwaitCopies
from ...cluster.events import CopyState
from ...cluster.in_sync import Copy

_OPEN = AwaitCopies((), 0, float("inf"))


@dataclass(slots=True)
class _Progress:
    acked: int
    moved: float
    """When it last owed nothing, or acknowledged more than before."""


class Answers:
    """One node's gate. ``written`` is the offset after the last write."""

    __slots__ = ("_asked", "_copies", "_last_look", "_order", "released", "written")

    def __init__(self) -> None:
        self._order = _OPEN
        self._copies: dict[Copy, _Progress] = {}
        self._last_look = 0
        self._asked = 0  #: up to where copies were asked to acknowledge
        self.written = 0
        self.released = 0  #: no reply has told of more than was written up to here

    @property
    def order(self) -> AwaitCopies:
        """The last one."""
        return self._order

    @property
    def waits(self) -> bool:
        """Whether replies may have to wait at all."""
        return self._order.copies != () or self._order.until != _OPEN.until

    def may_ask(self) -> bool:
        """Whether the copies are to be asked how far they are; then they have been. One question at a time: what is
        written until the answer comes is asked for together."""
        if not self._order.copies or self.written <= self._asked or self.safe < self._asked:
            return False
        self._asked = self.written
        return True

    def awaits(self, copies: Iterable[Copy]) -> bool:
        """Whether all of these are waited for."""
        return set(copies) <= set(self._order.copies or ())

    def begin(self, offset: int) -> None:
        """Offsets count anew from here (another history): what is there may have been answered."""
        self._copies = {}
        self.written = self.released = self._last_look = self._asked = offset

    def obey(self, order: AwaitCopies) -> None:
        """The cluster says whom to wait for."""
        if not self.waits:
            self.released = self.written  # nothing has waited so far
        if order.copies != self._order.copies:
            self._asked = -1  # all of them, anew
        self._order = order

    def acknowledged(self, copy: Copy, offset: int, now: float) -> None:
        """A copy has all up to ``offset``."""
        known = self._copies.get(copy)
        if known is None:
            self._copies[copy] = _Progress(offset, now)
        elif offset > known.acked:
            known.acked, known.moved = offset, now

    def acknowledged_by(self, copy: Copy) -> int:
        """How far a copy is, -1 if it has said nothing yet."""
        known = self._copies.get(copy)
        return -1 if known is None else known.acked

    @property
    def safe(self) -> int:
        """Up to where every copy in sync has what was written; -1 while nobody may be answered."""
        copies = self._order.copies
        if copies is None:
            return -1
        return min(map(self.acknowledged_by, copies), default=self.written)

    def release(self, offset: int, made: float) -> bool:
        """Whether a reply that was made at this time, after ``offset`` was written, may leave. If so it counts as
        gone."""
        if made >= self._order.until or offset > self.safe:
            return False
        self.released = max(self.released, offset)
        return True

    def states(self, linked: Iterable[Copy], now: float) -> tuple[CopyState, ...]:
        """How far those copies are that are linked to this node, for the cluster; those that are not are forgotten,
        unless they are waited for."""
        linked = dict.fromkeys(linked)
        awaited = self._order.copies or ()
        self._copies = {copy: known for copy, known in self._copies.items() if copy in linked or copy in awaited}
        before, self._last_look = self._last_look, self.written
        told = []
        for copy in linked:
            known = self._copies.setdefault(copy, _Progress(-1, now))
            if known.acked >= self.written:
                known.moved = now
            whole = copy in awaited and known.acked >= self.released
            told.append(CopyState(copy, known.acked >= before, whole, now - known.moved))
        return tuple(told)
