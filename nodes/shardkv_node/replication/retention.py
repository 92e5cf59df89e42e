"""Decides which of a node's files are kept before a full sync or a reset, and for how long.

``disk/replaced_data.py`` and ``disk/aof_history.py`` keep them.
"""

import errno
import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from shardkv.cluster.migration import slot_state
from shardkv.config.derivation import has_options_of_cache
from shardkv.engine.engine import Engine
from shardkv.persist.aof.history import NO_LIMIT
from shardkv.replication.history import ANCESTOR_FIELD
from shardkv.values.corruption import Malformed

from ..disk.background import POLL_SECONDS
from ..disk.loading import number
from ..process import clock
from ..process.periodic import HAS_WORK, Rest, poll

if TYPE_CHECKING:
    from ..disk.aof import AppendOnly
    from ..disk.saving_child import Children
    from ..disk.snapshots import Snapshots

#: While there are folders, the node looks so often that a snapshot cannot fill the disk between two looks.
_LOOK_SECONDS: Final = 0.05
_NO_SPACE: Final = (os.strerror(errno.ENOSPC), os.strerror(errno.EDQUOT))


class Retention:
    """Connects the replaced data to the node."""

    def __init__(self, engine: Engine, snapshots: Snapshots, append_only: AppendOnly, children: Children) -> None:
        self._engine = engine
        self._snapshots = snapshots
        self._append_only = append_only
        self._children = children
        self._replaced = snapshots.files.replaced
        self._history = append_only.history
        self._has_kept = trio.Event()
        self._replaced.on_kept = self._history.on_kept = self._wake
        engine.replication.replaced_data = self._needed_folders

    def _wake(self) -> None:
        self._has_kept.set()

    def _needed_folders(self) -> list[Path]:
        """A surplus folder may have the only copy of its keys once its shard is down."""
        cluster, surplus = self._engine.sharding.cluster, self._replaced.surplus
        nodes = cluster.view.nodes.values() if cluster is not None and surplus else ()
        down = {node.shard_id for node in nodes if node.slots and node.failing}
        return [folder for folder in self._replaced.folders if folder not in surplus or surplus[folder] in down]

    def save_what_is_replaced(self, remarks: Mapping[bytes, bytes]) -> Iterator[float]:
        """Save the data that are only in memory, if a snapshot with these AUX fields may lack some of them. Yields the
        seconds to sleep while a child is working."""
        config, state = self._engine.config, self._append_only.state
        has_aof = state.enabled and not state.awaiting_base
        if has_aof or not config.save or not self._may_lose_data(remarks) or self._surplus_shard():
            return
        while self._children.running is not None:
            yield POLL_SECONDS
        if self._snapshots.files.has_unsaved_changes:
            with suppress(OSError):  # The log has the reason, and the last snapshot is kept instead.
                self._snapshots.save_in_background()
        while self._children.running is not None:
            yield POLL_SECONDS

    def before_full_sync(self, remarks: Mapping[bytes, bytes]) -> None:
        """A snapshot with these AUX fields is about to replace the data."""
        engine = self._engine
        self._history.before_full_sync(self._last_kept_offset(remarks))
        if not self._may_lose_data(remarks):
            return
        files, unsaved = self._append_only.current_files(), 0
        if not files:
            files = self._snapshots.stored_files()
            unsaved = engine.keys.databases.changes - engine.readiness.snapshots.saved_changes
        self._replaced.keep(files, clock.unix_ms() / 1000, unsaved, surplus_of=self._surplus_shard())

    def _may_lose_data(self, remarks: Mapping[bytes, bytes]) -> bool:
        engine, config = self._engine, self._engine.config
        is_cache = not config.cluster_enabled and has_options_of_cache(config)
        has_keys = any(database.size for database in engine.keys.databases.opened)
        return has_keys and not is_cache and not self._is_contained_in(remarks)

    def _surplus_shard(self) -> str:
        """The shard whose data the node has, if that does not need them."""
        cluster, state = self._engine.sharding.cluster, self._engine.sharding.slot_state
        return state.shard if cluster is not None and state is not None and cluster.machine.is_surplus(state) else ""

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

    def _is_contained_in(self, remarks: Mapping[bytes, bytes]) -> bool:
        """Whether the snapshot's history includes this node's last write."""
        history = self._engine.replication.history
        shared_end = _end_of(history.id, remarks)
        return history.known and shared_end is not None and (history.written or history.offset) <= shared_end

    def _last_kept_offset(self, remarks: Mapping[bytes, bytes]) -> int:
        """Up to which replication offset the shard has kept this node's writes; -1 if the snapshot does not tell. A
        standalone node has no shard that could have discarded any."""
        history = self._engine.replication.history
        if not self._engine.config.cluster_enabled or self._surplus_shard():
            return NO_LIMIT
        if self._is_contained_in(remarks) or self._has_term_of(remarks):
            return NO_LIMIT
        if history.known and (end := _end_of(history.id, remarks)) is not None:
            return end
        end = _end_of(history.id2, remarks) if history.second_offset > 0 else None
        return -1 if end is None else min(end, history.second_offset - 1)

    def _has_term_of(self, remarks: Mapping[bytes, bytes]) -> bool:
        """Whether there has been no failover between the node's data and the snapshot."""
        own = self._engine.sharding.slot_state
        with suppress(Malformed, KeyError):
            return own is not None and own.has_term_of(slot_state.SlotState.unpack(remarks[slot_state.FIELD]))
        return False

    async def run(self) -> None:
        """Delete the files when they are due, until cancelled."""
        while True:
            await poll(_LOOK_SECONDS, self._drop_due, self._rest)
            await self._has_kept.wait()
            self._has_kept = trio.Event()

    def _rest(self) -> Rest:
        return HAS_WORK if self._children.running is not None else Rest(every=1.0, under_requests=0.0)

    def _drop_due(self) -> bool:
        """Return whether the last folder is gone."""
        now, is_full = clock.unix_ms() / 1000, (self._engine.readiness.disk_fault or "").endswith(_NO_SPACE)
        if not self._history.drop_due(now, is_disk_full=is_full):
            self._replaced.drop_due(now, is_disk_full=is_full)
        return not (self._replaced.folders or self._history.kept)


def _end_of(replication_id: str, remarks: Mapping[bytes, bytes]) -> int | None:
    """Up to which offset a snapshot with these AUX fields has the stream of that ID, if it tells."""
    ancestor, _, end = remarks.get(ANCESTOR_FIELD, b"").partition(b":")
    ends = {ancestor: end, remarks.get(b"repl-id"): remarks.get(b"repl-offset")}
    return number(ends.get(replication_id.encode()))
