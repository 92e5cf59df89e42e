"""Carries out CLUSTER RESET on a node's data and files.

The new nodes.conf decides whether the reset has happened, so the steps have this order:

1. The snapshot and the AOF are kept aside and deleted. After a crash, the node is a member that needs a full sync.
2. The file with the cluster's options and users is tied to the old nodes.conf.
3. nodes.conf is replaced. After a crash, the node starts alone, without keys and without the cluster's users.
4. The node drops its keys, writes new files, and deletes the file of step 2.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING

from shardkv.cluster.admin.administration import check_reset
from shardkv.cluster.orders import ResetNode
from shardkv.errors import ReplyError
from shardkv.resp.replies import Reply

if TYPE_CHECKING:
    from shardkv.engine.engine import Engine

    from ..disk.aof import AppendOnly
    from ..disk.snapshots import Snapshots
    from ..replication.retention import Retention
    from .config_sync import ConfigSync


class NodeReset:
    """Takes those steps."""

    def __init__(
        self, engine: Engine, shared: ConfigSync, snapshots: Snapshots, append_only: AppendOnly, retention: Retention
    ) -> None:
        self._engine = engine
        self._shared = shared
        self._snapshots = snapshots
        self._append_only = append_only
        self._retention = retention

    def perform(self, order: ResetNode, reset_view: Callable[[ResetNode], Reply]) -> Reply:
        """Return the reply to CLUSTER RESET. ``reset_view`` gives the order to the machine, and writes nodes.conf."""
        cluster = self._engine.sharding.cluster
        assert cluster is not None
        try:
            check_reset(cluster.machine.view, order)
            had_snapshot = self._delete_files()
        except ReplyError as refusal:
            return refusal
        except OSError as error:
            where = f" ({error.filename})" if error.filename else ""
            return ReplyError(f"ERR CLUSTER RESET can't empty this node's files: {error.strerror or error}{where}")
        self._shared.tie_to_shard()
        was_replica = cluster.machine.view.me.is_replica
        reply = reset_view(order)
        self._drop_data(was_replica=was_replica)
        if had_snapshot:
            self._snapshots.save_if_possible()  # It has the functions and the indexes, which a reset leaves.
        self._append_only.begin_anew()
        if cluster.persisted:
            self._shared.forget()
        else:
            cluster.when_persisted(self._shared.forget)
        return reply

    def _delete_files(self) -> bool:
        """Return whether there was a snapshot. Both kinds of files go, whatever the options are now, because the node
        starts with other options once it has forgotten those of its cluster. Raises OSError."""
        self._engine.replication.flush()
        snapshots = self._snapshots.stored_files()
        with self._append_only.stored_files() as aof:
            self._retention.before_reset(snapshots, aof)
            self._append_only.delete_files()
        self._snapshots.delete_file()
        return bool(snapshots)

    def _drop_data(self, *, was_replica: bool) -> None:
        engine = self._engine
        if engine.replication.is_replica:  # nodes.conf cannot be written yet, but no further key may arrive.
            engine.replication.promote()
        engine.replication.flush()
        engine.replication.mark_diverged()
        engine.replication.downstream.listen()
        if was_replica:
            engine.keys.empty()  # Its keys were another node's.
        engine.sharding.revisions.clear()  # They mean nothing in another cluster.
        engine.sharding.ledger.replace()
