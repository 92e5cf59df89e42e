"""Runs the outgoing side of an atomic slot migration: it carries out the steps of ``Export``, which has the rules."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any

import trio

from shardkv.cluster.orders import AdminCommand
from shardkv.cluster.shared.definitions import Definitions, Kind
from shardkv.cluster.topology.nodes import slots_of
from shardkv.engine.cluster.migration.export import WITHDRAWN, ErrorReply, Export, Overdue, Send, Sleep, Step, Steps
from shardkv.engine.cluster.migration.job import JobFault, SlotJob
from shardkv.engine.cluster.migration.outgoing_slots import OutgoingSlots
from shardkv.engine.engine import Engine
from shardkv.persist.rdb.faults import SaveError
from shardkv.state.sharding.definitions import definitions_of
from shardkv.state.sharding.locks import Claim

from .link import MigrationLink, connect

if TYPE_CHECKING:
    from shardkv.cluster.machine import ClusterMachine
    from shardkv.config import Config

    from .host import MigrationHost


class NodeSource:
    """This node as the ``Source`` of its exports. That protocol documents the methods."""

    def __init__(self, node: MigrationHost, engine: Engine) -> None:
        self._node = node
        self._engine = engine
        self.is_held = False

    @property
    def machine(self) -> ClusterMachine:
        return self._node.machine

    @property
    def config(self) -> Config:
        return self._engine.config

    @property
    def persisted(self) -> bool:
        return self._node.persisted

    @property
    def is_failing_over(self) -> bool:
        return self._engine.readiness.pausing.until is not None

    @property
    def modules(self) -> list[str]:
        return self._engine.modules.added

    def order(self, order: AdminCommand) -> Any:
        return self._node.order(order)

    def follow(self, slots: int) -> OutgoingSlots:
        return OutgoingSlots(self._engine.context, slots)

    def libraries(self) -> bytes:
        """See ``Source``."""
        entries = definitions_of(self._engine.context).entries
        libraries = {name: entry for name, entry in entries.items() if name[0] is Kind.LIBRARY and entry.requests}
        return Definitions(libraries).packed() if libraries else b""

    @contextmanager
    def claim(self, slots: int) -> Iterator[Callable[[], bool]]:
        """See ``Source``."""
        locks, claim = self._engine.sharding.locks, Claim({}, slots)
        locks.enqueue(claim)
        try:
            yield lambda: bool(locks.obstacles(claim))
        finally:
            locks.withdraw(claim)

    @contextmanager
    def pause(self, slots: int) -> Iterator[None]:
        """The pause also holds writes that could reach the slots without naming a key: those without keys, and those
        of added modules. Reads wait only while the slots are in doubt."""
        engine, numbers = self._engine, slots_of(slots)
        engine.sharding.migrating_keys.shut(numbers)
        engine.keys.databases.in_transit.update(numbers)
        try:
            yield
        finally:
            engine.keys.databases.in_transit.difference_update(numbers)
            engine.sharding.migrating_keys.open(numbers)
            self._node.flush_woken()

    def watch_writes(self) -> Callable[[], bool]:
        """See ``Source``."""
        replication = self._engine.replication
        replication.flush()
        acks, synced = replication.quorum_acks, replication.propagation.synced
        offset, period = acks.written, synced.watch()
        return lambda: period <= synced.safe and acks.secure(offset)


class ExportDriver:
    """Gives one ``Export`` its connection and its time."""

    def __init__(self, node: MigrationHost, source: NodeSource, job: SlotJob) -> None:
        self._node = node
        self._export = Export(source, job)
        self._link: MigrationLink | None = None
        self._scope = trio.CancelScope()
        job.interrupt = self._scope.cancel
        self.job = job

    async def run(self) -> None:
        """Return when the job is over."""
        job, reason = self.job, WITHDRAWN
        with self._scope:
            try:
                async with connect(self._node, job.target, job.name, "target", job.log) as self._link:
                    await self._drive(self._export.transfer())
            except JobFault as fault:
                reason = str(fault)
            except SaveError as error:
                reason = error.reason
            except (OSError, ValueError, trio.BrokenResourceError, trio.TooSlowError) as error:
                reason = f"Connection to the target: {str(error) or type(error).__name__}"
            await self._drive(self._export.conclude(reason))

    def check_link(self) -> None:
        """Called periodically."""
        if self._link is None:
            self._export.check_link(0, None)
        else:
            self._export.check_link(sum(self._link.unanswered), self._link.progress)

    async def _drive(self, steps: Steps[None]) -> None:
        resume: Callable[[], Step] = partial(next, steps)
        with closing(steps):
            while True:
                try:
                    step = resume()
                except StopIteration:
                    return
                resume = partial(steps.throw, Overdue())
                with trio.move_on_after(self._export.seconds_left):
                    try:
                        resume = partial(steps.send, await self._carry_out(step))
                    except ErrorReply as error:
                        resume = partial(steps.throw, error)

    async def _carry_out(self, step: Step) -> Any:
        if isinstance(step, Sleep):
            return await trio.sleep(step.seconds)
        assert self._link is not None
        return await (self._link.send(*step.requests) if isinstance(step, Send) else self._link.settle())
