"""CLUSTER MIGRATION IMPORT: the target asks the owner of slots to migrate them, and asks again until it has them.

Each attempt is an ordinary migration (``jobs.py``) whose name is the task's ID.
"""

import secrets
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import trio

from shardkv.cluster.migration.tasks import NO_ROOM, MigrationTask, source_of
from shardkv.engine.cluster.migration.job import JobFault, SlotJob, ranges_word, silence_limit
from shardkv.errors import ReplyError

from ...process import clock
from ...process.tasks import start_task
from .jobs import SlotJobs
from .link import connect

if TYPE_CHECKING:
    from shardkv.config import Config

    from .host import MigrationHost

RETRY_SECONDS: Final = 1.0
_POLL_SECONDS: Final = 0.02
#: Redis's names for the states of a job.
_STATES: Final = {
    "receiving-snapshot": "accumulate-buffer",
    "snapshotting": "send-bulk-and-stream",
    "streaming": "send-stream",
    "failover-paused": "handoff",
    "failover-granted": "stream-eof",
    "success": "completed",
    "cancelled": "canceled",
}


def _task_of(job: SlotJob) -> MigrationTask:
    operation = "import" if job.operation == "IMPORT" else "migrate"
    state = _STATES.get(job.state, job.state)
    task = MigrationTask(job.name, job.slots, job.source, job.target, operation, state, job.created_ms)
    return replace(task, end_time=job.ended_ms, last_error=job.message, write_pause_ms=job.paused_ms)


class SlotImports:
    """The import tasks of this node."""

    def __init__(self, node: MigrationHost, jobs: SlotJobs, config: Config) -> None:
        self._node = node
        self._jobs = jobs
        self._config = config
        self._tasks: dict[str, MigrationTask] = {}
        self._running: dict[str, trio.CancelScope] = {}
        self.nursery: trio.Nursery

    def start(self, slots: int, source: str) -> str:
        """Start a task and return its ID. Raises ReplyError."""
        for task in self.tasks():
            if task.end_time < 0 and task.slots & slots:
                raise ReplyError(f"ERR overlapping import exists for slot range: {ranges_word(task.slots).decode()}")
        ended = [id for id in reversed(self._tasks) if id not in self._running]
        for id in ended[self._config.cluster_slot_migration_log_max_len :]:
            del self._tasks[id]
        id, me = secrets.token_hex(20), self._node.machine.view.myself
        self._tasks[id] = MigrationTask(id, slots, source, me, "import", "connecting", clock.unix_ms())
        self._running[id] = trio.CancelScope()
        start_task(self.nursery, "Asking for slots", self._import, self._tasks[id])
        return id

    def tasks(self) -> list[MigrationTask]:
        """These tasks and all other migrations, the newest first."""
        found = {job.name: _task_of(job) for job in reversed(self._jobs.jobs)} | self._tasks
        return sorted(found.values(), key=lambda task: -task.create_time)

    def cancel(self, id: str) -> bool:
        """Cancel a task or a migration, unless its slots already have their new owner."""
        cancelled = self._jobs.cancel_named(id)
        if id in self._running and not self._is_done(self._tasks[id]):
            self._end(self._tasks[id], "canceled", "Cancelled due to user request")
            return True
        return cancelled

    def admit(self, name: str, slots: int) -> str:
        """The name for a migration that a source begins. Raises ReplyError if its task was cancelled meanwhile."""
        if name in self._tasks and name not in self._running:
            raise ReplyError("ERR the import was cancelled")
        return next((id for id in self._running if self._tasks[id].slots == slots), name)

    def _is_done(self, task: MigrationTask) -> bool:
        return not task.slots & ~self._node.machine.view.me.slots

    def _end(self, task: MigrationTask, state: str, error: str = "") -> None:
        if task.id in self._running:
            task.state, task.last_error, task.end_time = state, error, clock.unix_ms()
            self._running.pop(task.id).cancel()

    async def _import(self, task: MigrationTask) -> None:
        if task.id not in self._running:
            return
        with trio.CancelScope() as self._running[task.id]:  # A task that starts again cannot reuse its scope.
            while not self._is_done(task):
                try:
                    await self._attempt(task)
                except ReplyError as error:
                    self._end(task, "canceled", error.text.removeprefix("ERR "))
                    return
                except (JobFault, OSError, trio.BrokenResourceError, trio.TooSlowError) as error:
                    await trio.lowlevel.checkpoint_if_cancelled()
                    task.state, task.last_error = "failed", str(error) or "The source did not answer"
                    await trio.sleep(RETRY_SECONDS)
                    task.retries += 1
            await self._complete(task)

    async def _complete(self, task: MigrationTask) -> None:
        """End the task once the node serves the slots, which it does only when nodes.conf has them."""
        while not self._node.persisted:  # noqa: ASYNC110  # the callback of when_persisted could outlive the task
            await trio.sleep(_POLL_SECONDS)
        self._end(task, "completed")

    async def _attempt(self, task: MigrationTask) -> None:
        """Raises ReplyError if no further attempt can succeed."""
        task.source, task.state = (
            source_of(self._node.machine.view, task.slots),
            "connecting",
        )  # it may have failed over
        former = self._jobs.named(task.id)
        with trio.fail_after(silence_limit(self._config)):
            await self._ask_source(task)
            while (job := self._jobs.named(task.id)) is None or job is former:  # noqa: ASYNC110  # jobs have no events
                await trio.sleep(_POLL_SECONDS)
        while not job.over:
            await trio.lowlevel.checkpoint_if_cancelled()
            task.state = _STATES[job.state]
            await trio.sleep(_POLL_SECONDS)
        if job.message == NO_ROOM:
            self._end(task, "failed", NO_ROOM)
        if job.state != "success":
            raise JobFault(job.message)
        await self._complete(task)
        await trio.lowlevel.checkpoint()

    async def _ask_source(self, task: MigrationTask) -> None:
        me = task.dest.encode()
        async with connect(self._node, task.source, task.id, "source", self._jobs.log) as source:
            await source.ask([b"CLUSTER", b"SYNCSLOTS", b"EXPORT", task.id.encode(), me, ranges_word(task.slots)])
