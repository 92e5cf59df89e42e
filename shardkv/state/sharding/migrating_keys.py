"""Keys that MIGRATE is transferring.

Redis blocks during MIGRATE, but shardkv serves other clients. Migrating keys can be read; writes to them would be lost,
and are postponed until the transfer ends. Their slots are marked as not served, so other slots skip this check.
The same holds for the slots of an atomic migration during their handover. While the target may have taken them, they
are *sealed*: reads wait too, until the handover is overdue.

Some writes change keys that they do not name. While such a key may be leaving, the transfer is *guarded*, and a gate
postpones those writes too (``Routes.may_reach_migrating``).
"""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from ...cluster.topology.nodes import bitmap_of, ranges_of
from ...keyspace.slots import SLOT_COUNT, key_slot
from ...observation.latency import HANDOVER_WAIT
from ..session import Session
from ..wake_up import WakeUp
from ..world import World

if TYPE_CHECKING:
    from ...keyspace.database import Database


class MigratingKeys:
    """The migrating keys, and the clients whose writes wait for them."""

    __slots__ = (
        "_changed",
        "_guards",
        "_held",
        "_migrate_waits",
        "_moving",
        "_paused",
        "_routed",
        "_served",
        "_shut",
        "_slots",
        "_wake_up",
        "_world",
        "overdue",
        "pauses",
        "sealed",
        "transfers",
    )

    def __init__(self, world: World, wake_up: WakeUp, served: bytearray, changed: Callable[[], None]) -> None:
        self._world = world
        self._wake_up = wake_up
        self._served = served
        self._changed = changed
        self._moving: list[tuple[Database, frozenset[bytes]]] = []  #: the database and the keys of each MIGRATE
        self._guards = 0  #: how many of them are guarded
        self._slots: dict[int, int] = {}
        # Bitmaps of slots, since writes wait while thousands of slots are added to them or removed.
        self._paused = self.sealed = self.overdue = 0
        self._shut = 0  #: paused or sealed
        self._held: dict[Session, None] = {}
        self._routed = bytes(b"\x01" * SLOT_COUNT)
        self._migrate_waits = False
        self.pauses: dict[bytes, int] = {}  #: until when each cluster-wide read holds MIGRATE back (Unix milliseconds)
        self.transfers = 0  #: how often MIGRATE has sent keys

    def __len__(self) -> int:
        return len(self._moving) + bool(self._shut)

    def route(self, served: bytes) -> None:
        """Set the slots that this node serves (1 by slot). Passing the same object again does nothing."""
        if served is self._routed:
            return
        self._routed = served
        self._update_served()

    def _update_served(self) -> None:
        self._served[:] = self._routed
        for slot in self._slots:
            self._served[slot] = 0
        for first, last in ranges_of(self._shut):
            self._served[first : last + 1] = bytes(last + 1 - first)

    def begin(self, database: Database, keys: Sequence[bytes], *, guarded: bool = False) -> None:
        """Postpone writes to these keys."""
        self._guards += guarded
        self._moving.append((database, frozenset(keys)))
        for slot in set(map(key_slot, keys)):
            self._slots[slot] = self._slots.get(slot, 0) + 1
            self._served[slot] = 0
        self._changed()

    def end(self, database: Database, keys: Sequence[bytes], *, guarded: bool = False) -> None:
        """Resume writes to these keys after the transfer has succeeded or failed."""
        self._guards -= guarded
        self._moving.remove((database, frozenset(keys)))
        for slot in set(map(key_slot, keys)):
            self._slots[slot] -= 1
            if not self._slots[slot]:
                del self._slots[slot]
                self._served[slot] = 0 if self._shut >> slot & 1 else self._routed[slot]
        self._changed()
        self._release()

    def shut(self, slots: Sequence[int]) -> None:
        """Postpone writes to these slots, for the handover of an atomic migration."""
        self._restrict(self._paused | bitmap_of(slots), self.sealed)

    def open(self, slots: Sequence[int]) -> None:
        """Resume writes to these slots."""
        self._restrict(self._paused & ~bitmap_of(slots), self.sealed)

    def seal(self, slots: int, overdue: int) -> None:
        """Postpone all requests for this bitmap of slots, instead of those that were sealed before. The requests that
        wait for the ``overdue`` ones among them run again, and are refused."""
        if slots != self.sealed:
            self._restrict(self._paused, slots)
        if overdue != self.overdue:
            self.overdue = overdue
            self._release()

    def _restrict(self, paused: int, sealed: int) -> None:
        is_relaxed = self._paused & ~paused or self.sealed & ~sealed
        self._paused, self.sealed, self._shut = paused, sealed, paused | sealed
        self._update_served()
        self._changed()
        if is_relaxed:
            self._release()

    @property
    def guarded(self) -> bool:
        """Whether writes to keys that a request does not name must wait."""
        return bool(self._guards or self._shut)

    def in_slot(self, slot: int) -> bool:
        """Whether keys of this slot are leaving."""
        return slot in self._slots or bool(self._shut >> slot & 1)

    @property
    def in_transit(self) -> bool:
        """Whether a MIGRATE awaits its target's reply."""
        return bool(self._moving)

    def pause(self, reader: bytes, until: int) -> bool:
        """Hold MIGRATE back for a cluster-wide read. Returns False if a waiting one has to run first."""
        if self._migrate_waits and reader not in self.pauses:
            return False
        self.pauses[reader] = until
        self._wake_up.no_later_than(until)
        return True

    def resume(self, reader: bytes) -> None:
        """End a pause."""
        if self.pauses.pop(reader, None) is not None and not self.pauses:
            self._release()

    def time_out(self, now: int) -> None:
        """End the pauses whose time is over."""
        for reader in [reader for reader, until in self.pauses.items() if until <= now]:
            self.resume(reader)

    def _release(self) -> None:
        self._migrate_waits = False
        held, self._held = self._held, {}
        for session in held:
            session.postponed = False
            session.refresh()
            self._world.wake(session)

    def touched_by(self, session: Session, keys: Sequence[bytes], *, in_any_database: bool = False) -> bool:
        """Whether one of these keys is migrating, or its slot is being handed over."""
        if any((in_any_database or db is session.db) and not moving.isdisjoint(keys) for db, moving in self._moving):
            return True
        return bool(self._shut) and any(self._shut >> key_slot(key) & 1 for key in keys)

    def hold(self, session: Session, words: list[bytes], *, migrate: bool = False) -> None:
        """Postpone a request. It is the client's first to run afterwards."""
        self._migrate_waits |= migrate
        session.postpone(words, HANDOVER_WAIT)
        self._held[session] = None

    def forget(self, session: Session) -> None:
        """Drop a disconnected client."""
        self._held.pop(session, None)
