"""Slot migrations as CLUSTER MIGRATION shows them, and which imports may start."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from ...errors import ReplyError
from ..phases import Phase
from ..topology.nodes import NodeId, slots_of
from ..topology.view import ClusterView

if TYPE_CHECKING:
    from ..machine import ClusterMachine

#: Why a target gives up an import. It does not try again.
NO_ROOM: Final = "The keys of these slots do not fit into the target's maxmemory"


@dataclass(slots=True, eq=False)
class MigrationTask:
    """One migration with all its attempts. Times are Unix milliseconds, -1 until set."""

    id: str
    slots: int  #: one bit each
    source: NodeId
    dest: NodeId
    operation: str  #: import or migrate
    state: str
    create_time: int
    end_time: int = -1
    last_error: str = ""
    retries: int = 0
    write_pause_ms: int = 0


def source_of(view: ClusterView, slots: int) -> NodeId:
    """The node from which this one can import the slots. Raises ReplyError if there is none."""
    if view.me.is_replica:
        raise ReplyError("ERR slot migration not allowed on replica.")
    if any(slots >> slot & 1 for slot in (*view.importing, *view.migrating)):
        raise ReplyError("ERR all slot states must be STABLE to start a slot migration task.")
    owners: set[NodeId] = set()
    for slot in slots_of(slots):
        owner = view.owner_of(slot)
        if owner is None:
            raise ReplyError(f"ERR slot has no owner: {slot}")
        owners.add(owner.id)
    if len(owners) > 1:
        raise ReplyError("ERR slots belong to different source nodes")
    if view.myself in owners:
        raise ReplyError("ERR this node is already the owner of the slot range")
    return owners.pop()


def is_serving(machine: ClusterMachine) -> bool:
    """Whether a node answers for its slots. One that has just got its first slots may still wait for a lease."""
    return machine.standing.phase is Phase.SERVING and machine.view.state == "ok"


@dataclass(slots=True)
class Trimming:
    """Counts the deletions of the keys of slots that have left. Each call for more slots is a job."""

    count_left: Callable[[], int] = int  #: is called only on demand, because it visits every remaining slot
    running: int = 0
    trimmed: int = 0  #: the deleted keys of the running or the last jobs
    started: int = 0
    completed: int = 0
    cancelled: int = 0


def info_fields(tasks: list[MigrationTask], trimming: Trimming) -> list[tuple[str, int]]:
    """Return the fields of CLUSTER INFO about atomic migrations."""
    counts = {
        "active_tasks": sum(task.end_time < 0 for task in tasks),
        "active_trim_running": trimming.running,
        "active_trim_current_job_keys": trimming.trimmed + trimming.count_left(),
        "active_trim_current_job_trimmed": trimming.trimmed,
        "stats_active_trim_started": trimming.started,
        "stats_active_trim_completed": trimming.completed,
        "stats_active_trim_cancelled": trimming.cancelled,
    }
    return [(f"cluster_slot_migration_{name}", count) for name, count in counts.items()]
