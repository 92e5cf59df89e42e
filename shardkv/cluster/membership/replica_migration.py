"""Replica migration: a primary that has lost its last replica gets one from a primary with several.

Each replica evaluates Redis's rule once a second, and migrates if all of these hold:

- A primary with slots once had replicas, and has had no working one for ``ORPHANED``.
- No primary has more working replicas than ours, which has at least two and keeps ``cluster-migration-barrier`` without
  us.
- Our id is the smallest among the replicas of primaries with that many.

With quorum durability, the last condition counts only the replicas that their in-sync set can spare. So a shard keeps
a replica that has every acknowledged write and can take over.
"""

from typing import TYPE_CHECKING

from ..quorum.selection import can_spare
from ..timing import HOUSEKEEPING, ORPHANED
from ..topology.nodes import FAIL, FAILING, HANDSHAKE, MIGRATE_TO, Node, NodeId

if TYPE_CHECKING:
    from ..core import Core


def adopt(core: Core) -> None:
    """Migrate to an orphaned primary if the rule selects this replica."""
    if core.now < core.adopt_due:
        return
    core.adopt_due = core.now + HOUSEKEEPING
    view = core.view
    me = view.me
    if me.primary is None or not core.settings.allow_replica_migration or core.manual.until is not None:
        return
    working = _working_replicas(core)
    orphan = _longest_orphaned(core, working)
    if orphan is None or view.state != "ok":
        return
    most = max(len(replicas) for replicas in working.values())
    ours = working.get(me.primary, [])
    if most < 2 or len(ours) < most or len(ours) <= core.settings.migration_barrier:
        return
    richest = [(view.nodes[primary], replicas) for primary, replicas in working.items() if len(replicas) == most]
    spare = (node for primary, replicas in richest for node in replicas if can_spare(core, primary, replicas, node))
    if me.id != min(spare, default=None):
        return
    core.log("notice", f"Migrating to orphaned master {orphan}")
    core.follow(orphan)


def _working_replicas(core: Core) -> dict[NodeId, list[NodeId]]:
    """The replicas in working order of every primary that has not failed."""
    nodes = core.view.nodes
    working: dict[NodeId, list[NodeId]] = {
        node.id: [] for node in nodes.values() if node.is_primary and not node.flags & (FAIL | HANDSHAKE)
    }
    for node in nodes.values():
        if node.primary in working and not node.flags & FAILING:
            working[node.primary].append(node.id)
    return working


def _longest_orphaned(core: Core, working: dict[NodeId, list[NodeId]]) -> NodeId | None:
    """A primary that has been orphaned for long enough. Also records when each became orphaned."""
    found: tuple[float, NodeId] | None = None
    for primary, replicas in working.items():
        peer = core.peers.get(primary)
        if peer is None:
            continue
        if replicas or not _wants_replicas(core.view.nodes[primary]):
            peer.orphaned_at = 0.0
        elif not peer.orphaned_at:
            peer.orphaned_at = core.now
        elif core.now >= peer.orphaned_at + ORPHANED and (found is None or peer.orphaned_at < found[0]):
            found = (peer.orphaned_at, primary)
    return found[1] if found is not None else None


def _wants_replicas(primary: Node) -> bool:
    return bool(primary.slots and primary.flags & MIGRATE_TO)
