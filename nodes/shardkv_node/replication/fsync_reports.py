"""Reports the end of an fsync to those who wait for it, and asks replicas for theirs (WAITAOF)."""

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from ..process import clock

if TYPE_CHECKING:
    from shardkv.engine.engine import Engine

    from ..clients.reactor import Reactor


class FsyncReports:
    """``after_round(name, work)`` runs a task after the current round."""

    def __init__(
        self, engine: Engine, reactor: Reactor, after_round: Callable[[str, Callable[[], Awaitable[None]]], None]
    ) -> None:
        self._engine = engine
        self._reactor = reactor
        self._after_round = after_round
        self._replication = engine.replication
        self._is_asking = False
        self._reported = -1  #: the last period whose fsync has been reported
        self._synced = engine.replication.propagation.synced
        self._synced.on_demand_of_replicas = self._ask_soon
        self._synced.on_progress = self._report

    def _ask_soon(self) -> None:
        """One request serves all clients of a round."""
        if not self._is_asking:
            self._is_asking = True
            self._after_round("Asking the replicas for an fsync", self._ask)

    async def _ask(self) -> None:
        self._is_asking = False
        self._replication.downstream.ask_for_fsync()
        self._replication.flush()
        self._reactor.flush_woken()

    def note_offset(self) -> None:
        """Let a replica's acknowledgements say how much of the stream is on its disk."""
        if self._replication.feed_in is not None:
            self._replication.feed_in.fsynced = self._replication.downstream.transport.aof_offset()

    def _report(self) -> None:
        """A replica tells its primary. A primary goes on with its clients, transactions and migrations."""
        replication, reactor = self._replication, self._reactor
        self.note_offset()
        is_wanted, self._reported = self._reported < self._synced.wanted, self._synced.on_disk.period
        if is_wanted and replication.linked:
            replication.acknowledge_fsync()
        elif is_wanted:
            reactor.wake_jobs()
        if replication.acks.has_waits:
            replication.acks.serve_waits()
        if reactor.transactions is not None and reactor.transactions.host.awaits_log:
            reactor.request_end_of_round()
        if not reactor.is_in_round and (reactor.has_woken or reactor.holds_replies):
            self._after_round("Sending the replies that have waited for the disk", self._send_replies)

    async def _send_replies(self) -> None:
        self._engine.time.begin(clock.unix_ms())
        self._reactor.flush_woken()
