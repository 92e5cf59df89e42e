"""What the commands for atomic slot migration call in a node."""

from collections.abc import Callable

from shardkv.cluster.migration.tasks import MigrationTask, Trimming
from shardkv.engine.cluster.migration.job import SlotJob
from shardkv.state.session import Session

from .import_tasks import SlotImports
from .jobs import SlotJobs


class MigrationCommands:
    """Implements ``shardkv.state.ports.MigrationPort``, which documents the methods."""

    def __init__(self, jobs: SlotJobs, imports: SlotImports, trimming: Trimming, on_import: Callable[[], None]) -> None:
        """``on_import`` is called when this node has begun to receive slots."""
        self.trimming = trimming
        self._jobs = jobs
        self._imports = imports
        self._on_import = on_import

    def migrate_slots(self, groups: list[tuple[int, str]], name: str = "") -> None:
        self._jobs.begin(groups, name)

    def import_slots(self, slots: int, source: str) -> str:
        return self._imports.start(slots, source)

    def migration_tasks(self) -> list[MigrationTask]:
        return self._imports.tasks()

    def cancel_migration_task(self, id: str) -> bool:
        return self._imports.cancel(id)

    def slot_migrations(self) -> list[SlotJob]:
        return list(self._jobs.jobs)

    def cancel_slot_migrations(self) -> bool:
        return self._jobs.cancel()

    def begin_import(self, session: Session, name: str, source: str, slots: int) -> None:
        """Start to receive slots, as part of the task that has asked for them if there is one."""
        self._jobs.begin_import(session, self._imports.admit(name, slots), source, slots)
        self._on_import()

    def import_of(self, session: Session) -> SlotJob:
        return self._jobs.import_of(session)

    def prevent_migration_pause(self, on: bool) -> None:
        self._jobs.prevent_pause(on)

    def take_slots(self, session: Session, number: int, epoch: int) -> None:
        self._jobs.take(self._jobs.import_of(session), number, epoch)
