"""Delays the machine's effects until nodes.conf is on disk, without blocking the node.

Some changes of the view are commitments, such as a vote. While such a view is being written, the effects that would
reveal it to other nodes wait in a queue, and the machine goes on processing events. Effects that reveal nothing are
performed at once: routes that add no slots, pauses, deletions, answers and log lines.

A leader's change of its in-sync set delays no effect. The machine is told when it is on disk, and counts it only then.
"""

from collections import deque
from collections.abc import Iterator
from typing import Protocol

from .effects import (
    Answer,
    AwaitCopies,
    Deliver,
    DeliverBatch,
    DropSlots,
    Effect,
    Log,
    PauseWrites,
    Persist,
    Resolve,
    Route,
)
from .events import Stored
from .topology.view import ClusterView

_SAFE = (PauseWrites, DropSlots, Resolve, Deliver, DeliverBatch, Answer, Log)


class Records(Protocol):
    """Persistent storage for views."""

    @property
    def written(self) -> int:
        """The number of the last view on disk. Perform ``EffectOrder.due`` after raising it."""

    def write(self, view: ClusterView, *, urgent: bool) -> int:
        """Schedule a view to be written, without delay if urgent. Returns its number."""

    def write_now(self) -> None:
        """Write the latest view without delay, if it is not on disk."""


class EffectOrder:
    """Performs ``Persist``, and says when each other effect may be performed."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self._held: deque[tuple[int, Effect]] = deque()  #: each with the number of the view that it waits for
        self._awaited = 0
        self._unreported: deque[tuple[int, ClusterView]] = (
            deque()
        )  #: the views that await ``Stored``, with their numbers
        self._opened = 0  #: the number of the last view that opens a slot for MIGRATE
        self._route_due: ClusterView | None = None  #: the latest route's view; earlier ones are obsolete
        self._in_force: AwaitCopies | None = None  #: the last such order that was let through
        self._abandoning: AwaitCopies | None = None  #: the last one that waits, and gives up the held replies
        self.routed: ClusterView | None = None  #: of the last route that was let through

    @property
    def persisted(self) -> bool:
        """Whether all of this node's commitments are on disk."""
        return self._records.written >= self._awaited

    def depart(self) -> None:
        """Keys are about to be migrated, so the slots' migrating state now has to be on disk."""
        if self._opened > self._awaited:
            self._awaited = self._opened
            self._records.write_now()

    def admits(self, effect: Effect) -> bool:
        """Take the machine's next effect, and return whether to perform it now."""
        if isinstance(effect, Persist):
            number = self._records.write(effect.view, urgent=effect.awaited or (effect.reported and effect.urgent))
            if effect.reported:
                self._unreported.append((number, effect.view))
            if effect.awaited:
                self._awaited = number
            if effect.opens:
                self._opened = number
            return False
        waits = bool(self._held) or not self.persisted
        if isinstance(effect, Route):
            self._route_due = view = effect.view
            waits = waits and bool(view.me.slots & ~(0 if self.routed is None else self.routed.me.slots))
            if not waits:
                self.routed = view
        elif waits and isinstance(effect, AwaitCopies) and not effect.rests_on_disk:
            waits = any(isinstance(held, AwaitCopies) for _, held in self._held)
        if isinstance(effect, AwaitCopies) and not waits:
            self._in_force = effect
        elif isinstance(effect, AwaitCopies) and effect.abandon:
            self._abandoning = effect
        if waits and not isinstance(effect, _SAFE):
            self._held.append((self._awaited, effect))
            return False
        return True

    def take_restriction(self) -> Route | None:
        """Return a route to perform now, if the one that waits for the disk also gives up slots. Requests for those
        slots then wait, like those for slots in doubt."""
        routed, due = self.routed, self._route_due
        if routed is None or due is None or routed is due:
            return None
        doubted = routed.doubted | routed.me.slots & (due.doubted | ~due.me.slots)
        if doubted == routed.doubted:
            return None
        self.routed = routed.but(doubted=doubted)
        return Route(self.routed)

    def take_refusal(self, now: float) -> AwaitCopies | None:
        """Return an order to perform now, if the lease is over and the order that gives up the held replies still waits
        for the disk. Otherwise the node would answer nobody until its disk works again."""
        if self._abandoning is None or (last := self._in_force) is None or now < last.until:
            return None
        self._in_force = None
        return AwaitCopies(last.copies, last.serial, last.until, "it is waiting for its disk", abandon=True)

    def take_report(self) -> Stored | None:
        """Return the event to pass to the machine, if a view that it has asked about has reached the disk."""
        report = None
        while self._unreported and self._unreported[0][0] <= self._records.written:
            report = Stored(self._unreported.popleft()[1])
        return report

    def due(self) -> Iterator[Effect]:
        """Remove and yield the held effects whose views are on disk."""
        while self._held and self._held[0][0] <= self._records.written:
            effect = self._held.popleft()[1]
            if isinstance(effect, Route):
                if effect.view is not self._route_due:
                    continue
                self.routed = effect.view
            elif isinstance(effect, AwaitCopies):
                self._in_force, self._abandoning = effect, None if effect is self._abandoning else self._abandoning
            yield effect
