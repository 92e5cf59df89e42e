"""Decides which of a cluster node's files are kept before a full sync or a reset, and for how long.

``disk/replaced_data.py`` keeps them.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from shardkv.engine.engine import Engine
from shardkv.replication.history import ANCESTOR_FIELD

from ..disk.replaced_data import ReplacedData
from ..disk.snapshots import number
from ..process import clock
from ..process.periodic import HAS_WORK, Rest, poll

if TYPE_CHECKING:
    from ..disk.aof import AppendOnly

#: While there are folders, the node looks so often that a snapshot cannot fill the disk between two looks.
_LOOK_SECONDS: Final = 0.05
_NO_SPACE: Final = (os.strerror(errno.ENOSPC), os.strerror(errno.EDQUOT))


class Retention:
    """Connects the replaced data to the node."""

    def __init__(self, engine: Engine, append_only: AppendOnly, log: Callable[[str, str], None]) -> None:
        self._engine = engine
        self._append_only = append_only
        self._replaced = ReplacedData(engine.config, log)
        self._has_kept = trio.Event()
        engine.replication.replaced_data = self._needed_folders

    def _needed_folders(self) -> list[Path]:
        """A surplus folder may have the only copy of its keys once its shard is down."""
        cluster, surplus = self._engine.sharding.cluster, self._replaced.surplus
        nodes = cluster.view.nodes.values() if cluster is not None and surplus else ()
        down = {node.shard_id for node in nodes if node.slots and node.failing}
        return [folder for folder in self._replaced.folders if folder not in surplus or surplus[folder] in down]

    def before_full_sync(self, remarks: Mapping[bytes, bytes]) -> None:
        """A snapshot with these AUX fields is about to replace the data."""
        engine = self._engine
        has_keys = any(database.size for database in engine.keys.databases.opened)
        if not has_keys or self._is_contained_in(remarks):
            return
        files, unsaved = self._append_only.current_files(), 0
        if not files:
            snapshot = Path(engine.config.dir, engine.config.dbfilename)
            files = [snapshot] * os.path.isfile(snapshot)
            unsaved = engine.keys.databases.changes - engine.readiness.snapshots.saved_changes
        cluster, state = engine.sharding.cluster, engine.sharding.slot_state
        shard = state.shard if cluster is not None and state is not None and cluster.machine.is_surplus(state) else ""
        self._replaced.keep(files, clock.unix_ms() / 1000, unsaved, surplus_of=shard)
        self._has_kept.set()

    def before_reset(self, snapshots: list[Path], aof: list[Path]) -> None:
        """CLUSTER RESET is about to delete these files. Even those of a node without keys may have some, for example a
        snapshot that it has never loaded, or an AOF that ends with FLUSHALL."""
        engine, cluster = self._engine, self._engine.sharding.cluster
        assert cluster is not None
        view, is_aof_current = cluster.machine.view, bool(self._append_only.current_files())
        has_keys = any(database.size for database in engine.keys.databases.opened)
        unsaved = 0 if is_aof_current else engine.keys.databases.changes - engine.readiness.snapshots.saved_changes
        is_surplus = not has_keys or (engine.replication.linked and not view.my_shard_primary.failing)
        shard = view.me.shard_id if is_surplus else ""
        self._replaced.keep(snapshots + aof, clock.unix_ms() / 1000, unsaved, surplus_of=shard, action="reset")
        self._has_kept.set()

    def _is_contained_in(self, remarks: Mapping[bytes, bytes]) -> bool:
        """Whether the snapshot's history includes this node's last write."""
        history = self._engine.replication.history
        ancestor, _, end = remarks.get(ANCESTOR_FIELD, b"").partition(b":")
        ends = {ancestor: end, remarks.get(b"repl-id"): remarks.get(b"repl-offset")}
        return history.known and 0 < history.written <= (number(ends.get(history.id.encode())) or 0)

    async def run(self) -> None:
        """Delete the files when they are due, until cancelled."""
        while True:
            await poll(_LOOK_SECONDS, self._drop_due, self._rest)
            await self._has_kept.wait()
            self._has_kept = trio.Event()

    def _rest(self) -> Rest:
        is_saving = self._append_only.writer.child_is_working()
        return HAS_WORK if is_saving else Rest(every=1.0, under_requests=0.0)

    def _drop_due(self) -> bool:
        """Return whether the last folder is gone."""
        fault = self._engine.readiness.disk_fault or ""
        self._replaced.drop_due(clock.unix_ms() / 1000, is_disk_full=fault.endswith(_NO_SPACE))
        return not self._replaced.folders
