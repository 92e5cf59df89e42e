"""Carries the slot state between the cluster machine and the data's history (``migration/succession.py``)."""

from typing import TYPE_CHECKING

from ....cluster.failover.position import Position
from ....cluster.machine import ClusterMachine
from ....cluster.migration.slot_state import SlotState
from ....cluster.topology.nodes import FAILING

if TYPE_CHECKING:
    from ...engine import Engine


class SlotStateStream:
    """Writes a primary's states, and tells how far the data has come."""

    def __init__(self, engine: Engine, machine: ClusterMachine) -> None:
        self._engine = engine
        self._machine = machine
        self._last: SlotState | None = None
        self._replicated: SlotState | None = None
        self._offset = 0  #: of the end of that state in the stream
        self._period = -1  #: of that state in the AOF
        self.replicated_offset = 0  #: of the end of ``replicated`` in the stream

    def write(self) -> None:
        """Propagate the machine's state if it is new, once the node has its data and no longer replicates."""
        state, replication = self._machine.slot_state, self._engine.replication
        if state is self._last or state is None or replication.is_replica or not replication.restored:
            return
        if state != self._engine.sharding.slot_state:
            self._engine.sharding.slot_state = state
            if replication.propagation.sinks:
                words = state.replicated()
                for sink in replication.propagation.sinks:
                    sink(None, words)
        replication.history.written = replication.history.written or 1
        self._last, self._offset = state, replication.history.offset
        replication.flush()
        self._period = replication.propagation.synced.watch()
        if self._machine.awaits_replicated_state:
            replication.downstream.ask()

    @property
    def replicated(self) -> SlotState | None:
        """See ``Progress.replicated``."""
        if self._replicated is not self._last and self._is_acknowledged():
            self._replicated, self.replicated_offset = self._last, self._offset
        return self._replicated

    def _is_acknowledged(self) -> bool:
        replication, view = self._engine.replication, self._machine.view
        if self._period > replication.propagation.synced.safe:
            return False
        if replication.quorum_acks.waits:
            return replication.quorum_acks.secure(self._offset)
        working = sum(not node.flags & FAILING for node in view.replicas_of(view.myself))
        return replication.primary.reached(self._offset) >= min(working, replication.primary.reached(0))

    def position(self, *, loading: bool) -> Position:
        """Data that another shard has written has no position in this one."""
        replication, state = self._engine.replication, self._engine.sharding.slot_state
        if loading or self._engine.readiness.loading:
            return Position(loading=True)
        written = replication.written()
        if not written or (state is not None and not state.is_of(self._machine.view.me.shard_id)):
            return Position()
        epoch, term = (0, 0) if state is None else (state.epoch, state.term)
        return Position(epoch, written, live=replication.silence is not None, term=term)
