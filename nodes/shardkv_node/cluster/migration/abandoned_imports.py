"""Deletes the outdated copies that an abandoned import of a slot leaves on its target.

A MIGRATE that fails midway can leave a key on both nodes, and clients go on using that of the source. If the source
deleted it later, the next move of the slot would bring the target's copy back. So when CLUSTER SETSLOT STABLE ends an
import, the target asks the slot's owner which of the keys it still has, and deletes those. The others may be the only
copies, and stay.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

import trio

from shardkv.engine.cluster.migration.job import JobFault, silence_limit
from shardkv.engine.cluster.migration.slot_deletion import drop_keys
from shardkv.engine.engine import Engine

from ...process.tasks import start_task
from .link import MigrationLink, connect

if TYPE_CHECKING:
    from .host import MigrationHost

_KEYS_AT_ONCE: Final = 200


class AbandonedImports:
    """Those of one node. ``log(level, text)`` writes a line."""

    def __init__(self, engine: Engine, host: MigrationHost, log: Callable[[str, str], None]) -> None:
        self._engine = engine
        self._host = host
        self._log = log
        self._running: dict[int, trio.CancelScope] = {}  #: by slot
        self.nursery: trio.Nursery | None = None

    def abandon(self, slot: int) -> None:
        """This node no longer imports the slot."""
        if earlier := self._running.pop(slot, None):
            earlier.cancel()  # Keys may have moved since the source has answered it.
        if self._engine.keys.databases.holds(slot) and (source := self._source_of(slot)):
            scope = self._running[slot] = trio.CancelScope()
            start_task(self.nursery, "Checking an abandoned import", self._check, slot, source, scope, afterwards=tuple)

    def _source_of(self, slot: int) -> str | None:
        """The slot's owner, as long as this node may delete keys of it."""
        view, readiness = self._host.machine.view, self._engine.readiness
        may_write = not (readiness.is_replica or self._host.why_unconfirmed) and readiness.pausing.until is None
        owner = view.owners[slot]
        return owner if may_write and slot not in view.importing and owner != view.myself else None

    async def _check(self, slot: int, source: str, scope: trio.CancelScope) -> None:
        dropped = 0
        with scope:
            try:
                with trio.fail_after(silence_limit(self._engine.config)) as silence:
                    async with connect(self._host, source, "", "source", lambda level, text: None) as link:
                        for index, keys in self._portions(slot):
                            silence.relative_deadline = silence_limit(self._engine.config)
                            dropped += await self._drop_copies(link, slot, source, index, keys)
            except (JobFault, OSError, trio.TooSlowError, trio.BrokenResourceError) as error:
                self._log("warning", f"Slot {slot} may have keys here that its owner has too: {error or 'no answer'}")
        if dropped:
            self._log("notice", f"Deleted {dropped} keys of the abandoned import of slot {slot}. Its owner has them.")

    def _portions(self, slot: int) -> list[tuple[int, list[bytes]]]:
        held = [(each.index, list(each.values[slot])) for each in self._engine.keys.databases.opened]
        return [
            (index, keys[at : at + _KEYS_AT_ONCE]) for index, keys in held for at in range(0, len(keys), _KEYS_AT_ONCE)
        ]

    async def _drop_copies(self, link: MigrationLink, slot: int, source: str, index: int, keys: list[bytes]) -> int:
        """A source that is still moving the slot answers ASK for a key that it lacks, and a former owner MOVED."""
        await link.ask([b"SELECT", b"%d" % index])
        replies = await link.replies_to([[b"EXISTS", key] for key in keys])
        await trio.lowlevel.checkpoint_if_cancelled()
        if self._source_of(slot) != source:
            raise JobFault("the slot or this node has changed meanwhile")
        database = self._engine.keys.databases.open(index)
        copies = [
            key for key, reply in zip(keys, replies, strict=True) if reply == 1 and database.view(key) is not None
        ]
        drop_keys(self._engine.context, database, copies)
        self._host.flush_woken()
        return len(copies)
