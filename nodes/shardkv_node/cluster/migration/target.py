"""The target's side of atomic slot migrations. CLUSTER SYNCSLOTS stores what arrives.

The keys stay hidden until the target takes their slots, and it deletes them if the import fails. A replica that
replaces either side deletes the keys that stayed with the other.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING

from shardkv.cluster.migration.tasks import is_serving
from shardkv.cluster.orders import TakeSlots
from shardkv.cluster.topology.nodes import slots_of
from shardkv.engine.cluster.migration.job import SlotJob, silence_limit
from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.state.session import Session

if TYPE_CHECKING:
    from .host import MigrationHost


class Imports:
    """The incoming migrations. ``on_change`` is called when one has taken its slots or has ended."""

    def __init__(self, node: MigrationHost, engine: Engine, on_change: Callable[[], None]) -> None:
        self._node = node
        self._engine = engine
        self._on_change = on_change
        self._receiving: list[SlotJob] = []  #: also those that have failed, until their keys are being deleted
        self._taken: list[SlotJob] = []  #: this node has their slots, but does not serve yet

    @property
    def arriving(self) -> list[int]:
        """The slots that are being imported, or were and are still to be emptied."""
        return [slot for job in self._receiving for slot in slots_of(job.slots)]

    def begin(self, job: SlotJob) -> None:
        """Start an import. An earlier import of these slots is replaced: its source has abandoned it or has been
        replaced, and its connection's end has not been noticed yet. Raises ReplyError."""
        view, slots = self._node.machine.view, job.slots
        giver = view.nodes.get(job.source)
        if view.me.is_replica or giver is None or slots & ~giver.slots:
            raise ReplyError("ERR the sender does not own the slots, or this node can't take them")
        if any(slots >> slot & 1 for slot in view.importing):
            raise ReplyError("ERR one of these slots is in importing state here: its keys are being moved one by one")
        if slots & self._node.machine.taking:
            raise ReplyError("ERR these slots are already being migrated")
        if (reason := self._node.why_unconfirmed) and any(map(self._engine.keys.databases.holds, slots_of(slots))):
            raise ReplyError(f"TRYAGAIN this node has old keys of these slots, and may not delete them yet: {reason}")
        for former in [former for former in self._receiving if former.slots & slots]:
            self._clear_away(former, "The source restarted the migration")
        self._node.hidden.finish_dropping(slots_of(slots))
        kept = next(filter(self._engine.keys.databases.holds, slots_of(slots)), None)
        if kept is not None:
            raise ReplyError(
                f"ERR slot {kept} holds keys here that the sender may lack. Move them to it first: redis-cli --cluster"
                " fix does that"
            )
        self._receiving.append(job)
        self._engine.keys.databases.in_transit.update(slots_of(slots))

    def _stop_receiving(self, job: SlotJob) -> None:
        job.session = None
        self._receiving.remove(job)
        self._engine.keys.databases.in_transit.difference_update(slots_of(job.slots))

    def job_of(self, session: Session) -> SlotJob:
        """The import that a session has begun. Raises ReplyError."""
        for job in self._receiving:
            if job.session is session and not job.over:
                return job
        raise ReplyError("ERR no slots are being imported by this connection")

    def take(self, job: SlotJob, number: int, epoch: int) -> None:
        """Take ownership of the imported slots. Raises ReplyError."""
        reply = self._node.order(TakeSlots(job.slots, job.source, number, epoch))
        if isinstance(reply, ReplyError):
            raise reply
        job.enter("failover-granted")
        self._node.when_taken(job.slots, lambda: self._end_taking(job))

    def _end_taking(self, job: SlotJob) -> None:
        if job not in self._receiving:
            return
        if not job.slots & self._node.machine.view.me.slots:
            self._clear_away(job, "This node could not take the slots")
            return
        self._stop_receiving(job)
        self._taken.append(job)
        self._on_change()
        if self._node.persisted:
            self._finish_if_serving()
        else:
            self._node.when_persisted(self._finish_if_serving)

    def _finish_if_serving(self) -> None:
        """A node that has lost its slots again has nothing left to wait for."""
        machine = self._node.machine
        if self._taken and self._node.persisted and (is_serving(machine) or not machine.view.me.slots):
            while self._taken:
                self._taken.pop().enter("success")
            self._on_change()

    @property
    def is_running(self) -> bool:
        """Whether ``check`` has an import to check."""
        return bool(self._receiving or self._taken)

    def check(self) -> None:
        """End the imports that are complete, and those that have lost their source. Called periodically."""
        self._finish_if_serving()
        for job in list(self._receiving):
            session, source = job.session, self._node.machine.view.nodes.get(job.source)
            if session is None or job.is_granted:
                continue
            if source is None or job.slots & ~source.slots:
                job.fail("The slots are no longer the source's")
            if not session.held:  # the source notices first, so it has the time to encode a large key
                job.check_silence((session.commands, session.query_pending), 2 * silence_limit(self._engine.config))
            if session.closed or job.over:
                self._clear_away(job, "The source closed the connection")

    def _clear_away(self, job: SlotJob, reason: str) -> None:
        """Delete the keys of an import, and fail it with this reason if it is still running."""
        job.end_in_failure(reason)
        self._stop_receiving(job)
        self._node.hidden.drop(slots_of(job.slots & ~self._node.machine.view.me.slots))
        self._on_change()
