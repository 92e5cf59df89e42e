"""Hides the keys that a node holds without owning their slots, and has the obsolete ones deleted.

Such keys are arriving by a migration, are left from a lost slot, or came from a primary that had them for one of these
reasons. Scans and key counts leave them out, and the machine records their slots as strays.
"""

from collections.abc import Callable, Iterable
from itertools import filterfalse

from shardkv.cluster.events import Emptied, Event, KeysLeft, Strayed
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.topology.nodes import bitmap_of, slots_of
from shardkv.cluster.topology.view import ClusterView
from shardkv.engine.engine import Engine

from .slot_deletion import SlotDeleter


class HiddenSlots:
    """Keeps the engine's hidden slots and the machine's strays equal."""

    def __init__(
        self,
        engine: Engine,
        machine: ClusterMachine,
        submit: Callable[[Event], object],
        arriving: Callable[[], Iterable[int]],
    ) -> None:
        """``submit`` gives an event to the machine, and ``arriving`` returns the slots of the running imports."""
        self._engine = engine
        self._machine = machine
        self._submit = submit
        self._arriving = arriving
        self._deleter = SlotDeleter(engine, self.update)
        self.trimming = self._deleter.trimming
        self._inherited = 0  #: the machine's ``inherited_strays`` at the last update

    async def run(self) -> None:
        """Delete keys in the background until cancelled."""
        await self._deleter.run()

    def update(self) -> None:
        """Work out again which slots are hidden, and tell the machine if they have changed."""
        hidden = self._engine.sharding.hidden
        hidden.clear()
        self._inherited = self._machine.inherited_strays
        hidden.update(dict.fromkeys((*self._arriving(), *slots_of(self._inherited), *self._deleter.slots)))
        strays = bitmap_of(hidden)
        if strays != self._machine.view.strays:
            self._submit(Strayed(strays))

    def apply_view(self, view: ClusterView) -> None:
        """Finish the deletion of slots that this node gets back. A replica leaves all deletions to its primary."""
        if self._machine.inherited_strays != self._inherited:
            self.update()
        if view.me.is_replica:
            self._deleter.cancel_all()
        elif self._deleter.slots:
            self._deleter.finish([*slots_of(view.me.slots), *view.importing])

    def drop(self, slots: tuple[int, ...]) -> None:
        """Delete the keys of these slots in the background, if this node is a primary."""
        if self._machine.view.me.is_primary:
            self._deleter.begin(slots)
        self.update()

    def finish_dropping(self, slots: tuple[int, ...]) -> None:
        """Finish deleting the old keys of slots that are about to be reused."""
        if inherited := self._machine.inherited_strays & bitmap_of(slots):
            self._deleter.begin(slots_of(inherited))
            self._submit(Emptied(inherited))
        self._deleter.finish(slots)

    def report_emptied(self) -> None:
        """Tell the machine which of the inherited strays the primary has finished deleting."""
        if leftover := self._machine.leftover_strays:
            empty = filterfalse(self._engine.keys.databases.holds, slots_of(leftover))
            if slots := bitmap_of(empty):
                self._submit(Emptied(slots))
                self.update()

    def report_visible_keys(self, slots: int) -> None:
        """Tell the machine which of these slots of other nodes hold keys that are not hidden."""
        databases, hidden = self._engine.keys.databases, self._engine.sharding.hidden
        if any(database.live for database in databases.opened):
            filled = bitmap_of(slot for slot in slots_of(slots) if slot not in hidden and databases.holds(slot))
            if filled:
                self._submit(KeysLeft(filled))
