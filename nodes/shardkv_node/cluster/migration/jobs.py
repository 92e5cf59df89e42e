"""Starts, lists and cancels a node's atomic slot migrations. ``source.py`` and ``target.py`` run them."""

import secrets
from collections.abc import Callable
from typing import TYPE_CHECKING

import trio

from shardkv.engine.cluster.migration.export import TOO_FAST
from shardkv.engine.cluster.migration.job import SlotJob
from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.keyspace.database import Database
from shardkv.state.session import Session

from ...process import clock
from ...process.tasks import start_task
from .source import ExportDriver, NodeSource
from .target import Imports

if TYPE_CHECKING:
    from .host import MigrationHost


class SlotJobs:
    """All migrations of this node, in both directions."""

    def __init__(self, node: MigrationHost, engine: Engine, log: Callable[[str, str], None]) -> None:
        self._node = node
        self._engine = engine
        self.log = log
        self.jobs: list[SlotJob] = []  #: the newest first
        self._source = NodeSource(node, engine)
        self._imports = Imports(node, engine, self._update_node)
        self._exports: list[ExportDriver] = []  #: those that are running
        self._orders, self._ordered = trio.open_memory_channel[ExportDriver](1 << 14)
        engine.keys.on_replaced = self._fail_all

    async def run(self) -> None:
        """Serve until cancelled."""
        async with trio.open_nursery() as nursery:
            async for export in self._ordered:
                start_task(nursery, "Exporting slots", self._run_export, export, vital=True)

    async def _run_export(self, export: ExportDriver) -> None:
        await export.run()
        self._exports.remove(export)
        self._update_node()

    @property
    def is_running(self) -> bool:
        """Whether ``check_links`` has a migration to check."""
        return bool(self._exports) or self._imports.is_running

    def check_links(self) -> None:
        """Check the connections of the running migrations. Called periodically."""
        self._imports.check()
        for export in self._exports:
            export.check_link()

    def _new_job(self, operation: str, slots: int, source: str, target: str, state: str, name: str) -> SlotJob:
        return SlotJob(name or secrets.token_hex(20), operation, slots, source, target, state, self.log, clock)

    def _add(self, job: SlotJob) -> None:
        self.jobs.insert(0, job)
        ended = [known for known in self.jobs if known.over]
        for forgotten in ended[self._engine.config.cluster_slot_migration_log_max_len :]:
            self.jobs.remove(forgotten)
        self._update_node()

    def _update_node(self) -> None:
        """Follow the engine's writes while an export is running. The fast path only propagates its writes, and
        changes to keys that a request does not name are only reported, so both are needed."""
        self._engine.replication.propagation.set_migration_sink(self._note_write if self._exports else None)
        self._engine.observers.report_to_migration(self._note_change if self._exports else None)
        self._node.hidden.update()
        self._engine.sharding.move_slots(any(not job.over for job in self.jobs))

    def _is_moving(self, slots: int, *operations: str) -> bool:
        """A job whose slots have changed their owner only waits to report that, so it does not count."""
        running = (job for job in self.jobs if not job.over and not job.is_granted and job.operation in operations)
        return bool(slots & self._node.machine.view.doubted) or any(job.slots & slots for job in running)

    # ---- for commands

    def begin(self, groups: list[tuple[int, str]], name: str = "") -> None:
        """CLUSTER MIGRATESLOTS. Raises ReplyError before anything has begun."""
        view = self._node.machine.view
        for slots, target in groups:
            node = view.nodes.get(target)
            if len(target) != 40:
                raise ReplyError(f"ERR Invalid node name: {target}")
            if node is None:
                raise ReplyError(f"ERR Unknown node name: {target}")
            if target == view.myself:
                raise ReplyError("ERR Target node can not be this node.")
            if node.is_replica:
                raise ReplyError("ERR Target node is not a master")
            if view.me.is_replica or slots & ~view.me.slots:
                raise ReplyError("ERR Slots are not served by this node.")
            if any(slots >> slot & 1 for slot in view.migrating):
                raise ReplyError("ERR One of these slots is in migrating state: its keys are being moved one by one.")
            if self._is_moving(slots, "EXPORT", "IMPORT"):
                raise ReplyError("ERR I am already migrating slots in one of these ranges.")
        for slots, target in groups:
            job = self._new_job("EXPORT", slots, view.myself, target, "connecting", name)
            self._exports.append(ExportDriver(self._node, self._source, job))
            self._orders.send_nowait(self._exports[-1])
            self._add(job)

    def prevent_pause(self, on: bool) -> None:
        """Hold migrations after their snapshot, or let them finish."""
        self._source.is_held = on

    def named(self, name: str) -> SlotJob | None:
        """The latest migration of this name."""
        return next((job for job in self.jobs if job.name == name), None)

    def cancel_named(self, name: str) -> bool:
        """Cancel one migration, in either direction. False if it has ended, or the target is taking the slots."""
        job = self.named(name)
        if job is None or job.over or job.is_granted:
            return False
        job.enter("cancelled", "Cancelled by the operator")
        job.interrupt()
        return True

    def cancel(self) -> bool:
        """CLUSTER CANCELSLOTMIGRATIONS."""
        going_on = [job for job in self.jobs if not job.over and job.operation == "EXPORT"]
        for job in going_on:
            self.cancel_named(job.name)
        self._update_node()
        return bool(going_on)

    # ---- imports

    def begin_import(self, session: Session, name: str, source: str, slots: int) -> None:
        """Start to receive slots. Raises ReplyError."""
        if self._is_moving(slots, "EXPORT"):
            raise ReplyError("ERR these slots are already being migrated")
        job = self._new_job("IMPORT", slots, source, self._node.machine.view.myself, "receiving-snapshot", name)
        job.session = session
        self._imports.begin(job)
        self._add(job)

    @property
    def arriving(self) -> list[int]:
        """See ``Imports``, as for the next two."""
        return self._imports.arriving

    def import_of(self, session: Session) -> SlotJob:
        return self._imports.job_of(session)

    def take(self, job: SlotJob, number: int, epoch: int) -> None:
        self._imports.take(job, number, epoch)

    def fail_imports(self, message: str) -> None:
        """End the running imports."""
        for job in self.jobs:
            if job.operation == "IMPORT":
                job.fail(message)

    # ---- changes during a migration

    def _note_change(self, database: Database, key: bytes) -> None:
        for export in self._exports:
            if (outgoing := export.job.outgoing) is not None:
                outgoing.note_change(database, key)

    def _note_write(self, database: Database | None, words: list[bytes]) -> None:
        if database is None:
            return
        limit, _, _ = self._engine.config.client_output_buffer_limit.get("replica", (0, 0, 0))
        for export in self._exports:
            if (outgoing := export.job.outgoing) is not None:
                outgoing.note_write(database, words)
                if 0 < limit < outgoing.memory:
                    export.job.fail(f"{TOO_FAST}: their writes exceed the client-output-buffer-limit of replicas")

    def _fail_all(self, cause: str) -> None:
        for job in self.jobs:
            job.fail(f"{cause} during the migration")
