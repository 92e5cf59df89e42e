"""Deletes the keys of lost slots in small batches between requests.

Such keys are not served, but scans and key counts would include them. So the slots are hidden until they are empty.
"""

from collections.abc import Callable, Iterable
from itertools import chain

import trio

from shardkv.cluster.migration.tasks import Trimming
from shardkv.engine.cluster.migration.slot_deletion import drop_slots
from shardkv.engine.engine import Engine

#: Keys deleted before yielding to other tasks, and the most slots that they come from.
PORTION = 1000
SLOTS_TOGETHER = 64
#: Seconds between two calls of ``changed``, whose cost grows with the number of slots that are left.
REPORT_SECONDS = 0.5
#: The polling interval while the node may not write: during a pause, or until it is promoted and confirmed.
PAUSED_SECONDS = 0.01


class SlotDeleter:
    """The slots that are still to be emptied."""

    def __init__(self, engine: Engine, changed: Callable[[], None]) -> None:
        """``changed`` is called when ``slots`` has shrunk."""
        self._engine = engine
        self._changed = changed
        self._wake = trio.Event()
        self.slots: dict[int, None] = {}
        self.trimming = Trimming(self._count_left)

    def begin(self, slots: Iterable[int]) -> None:
        """Empty these slots soon."""
        live = chain.from_iterable(database.live for database in self._engine.keys.databases.opened)
        filled = sorted(set(slots).intersection(live))
        if filled:
            self._count_job()
            self.slots.update(dict.fromkeys(filled))
            self._wake.set()

    def _count_left(self) -> int:
        return sum(sum(map(database.count_in_slot, self.slots)) for database in self._engine.keys.databases.opened)

    def _count_job(self) -> None:
        counts = self.trimming
        if not counts.running:
            counts.trimmed = 0
        counts.running += 1
        counts.started += 1

    def finish(self, slots: Iterable[int]) -> None:
        """Finish emptying these slots now, because they are about to be reused."""
        left = sorted(self.slots.keys() & slots)
        if left:
            self.trimming.trimmed += drop_slots(self._engine.context, left)
            self._forget(left)

    def cancel_all(self) -> None:
        """Cancel all pending deletions."""
        if self.slots:
            self.trimming.cancelled += self.trimming.running
            self.trimming.running = 0
            self._forget(list(self.slots))

    def _forget(self, slots: Iterable[int]) -> None:
        for slot in slots:
            self.slots.pop(slot, None)
        if not self.slots:
            self.trimming.completed += self.trimming.running
            self.trimming.running = 0
        self._changed()

    async def run(self) -> None:
        """Serve until cancelled."""
        while True:
            await self._wake.wait()
            self._wake = trio.Event()
            while self.slots:
                await self._empty_some()

    async def _empty_some(self) -> None:
        databases, readiness, cluster = (
            self._engine.keys.databases,
            self._engine.readiness,
            self._engine.sharding.cluster,
        )
        slots, done, until = list(self.slots), 0, trio.current_time() + REPORT_SECONDS
        while done < len(slots) and trio.current_time() < until:
            if readiness.pausing.until is not None or readiness.is_replica or (cluster and cluster.why_unconfirmed):
                await trio.sleep(PAUSED_SECONDS)
                continue
            some = [slot for slot in slots[done : done + SLOTS_TOGETHER] if slot in self.slots]
            deleted = drop_slots(self._engine.context, some, PORTION)
            self.trimming.trimmed += deleted
            if deleted < PORTION:
                done += SLOTS_TOGETHER
            await trio.lowlevel.checkpoint()
        if done:  # a slot may have been filled and lost again
            self._forget([slot for slot in slots[:done] if not databases.holds(slot)])
