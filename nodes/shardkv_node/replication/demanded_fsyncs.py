"""Starts the fsyncs that clients wait for in WAITAOF, and reports their ends.

Each step runs after the round that has called for it. So one fsync, and one request to the replicas, serve all clients
of that round.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

import trio

from ..process import clock

if TYPE_CHECKING:
    from shardkv.engine.engine import Engine

    from ..clients.reactor import Reactor
    from ..disk.aof_writer import AofWriter


class DemandedFsyncs:
    """``after_round(name, work)`` runs a task after the current round."""

    def __init__(
        self,
        engine: Engine,
        reactor: Reactor,
        writer: AofWriter,
        after_round: Callable[[str, Callable[[], Awaitable[None]]], None],
    ) -> None:
        self._engine = engine
        self._reactor = reactor
        self._writer = writer
        self._after_round = after_round
        self._replication = engine.replication
        self._is_syncing = self._is_asking = False
        self._reported = -1  #: the last period whose fsync has been reported
        self._synced = engine.replication.propagation.synced
        self._synced.on_demand = self._sync_soon
        self._synced.on_demand_of_replicas = self._ask_soon
        self._synced.on_progress = self._report_soon

    def _sync_soon(self) -> None:
        if not self._is_syncing and self._synced.is_in_demand:
            self._is_syncing = True
            self._after_round("Syncing the AOF for WAITAOF", self._sync)

    async def _sync(self) -> None:
        while await self._writer.sync_on_demand():
            await trio.lowlevel.checkpoint()
        self._is_syncing = False

    def _ask_soon(self) -> None:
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

    def _report_soon(self) -> None:
        self.note_offset()
        if self._replication.acks.has_waits or self._reported < self._synced.wanted:
            self._after_round("Answering WAITAOF", self._report)

    async def _report(self) -> None:
        """A primary answers its clients, and a replica tells its primary."""
        replication, on_disk = self._replication, self._synced.on_disk
        self._engine.time.begin(clock.unix_ms())
        self._reported = on_disk.period
        if replication.is_replica and replication.linked:
            replication.acknowledge(on_disk.offset)
        replication.acks.serve_waits()
        self._reactor.flush_woken()
