"""Decides which of a cluster node's files are kept before a full sync, and for how long (``disk/replaced_data.py``)."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from shardkv.commands.server.info.memory import in_use
from shardkv.engine.engine import Engine
from shardkv.replication.history import ANCESTOR_FIELD

from ..disk.replaced_data import ReplacedData
from ..disk.snapshots import number
from ..process import clock
from ..process.periodic import repeat

if TYPE_CHECKING:
    from ..disk.aof import AppendOnly

_LOOK_SECONDS: Final = 1.0
_NO_SPACE: Final = (os.strerror(errno.ENOSPC), os.strerror(errno.EDQUOT))


class Retention:
    """Connects the replaced data to the node."""

    def __init__(self, engine: Engine, append_only: AppendOnly, log: Callable[[str, str], None]) -> None:
        self._engine = engine
        self._append_only = append_only
        self._replaced = ReplacedData(engine.config, log)
        engine.replication.replaced_data = self._replaced.folders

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
        self._replaced.keep(files, clock.unix_ms() / 1000, unsaved)

    def _is_contained_in(self, remarks: Mapping[bytes, bytes]) -> bool:
        """Whether the snapshot's history includes this node's last write."""
        history = self._engine.replication.history
        ancestor, _, end = remarks.get(ANCESTOR_FIELD, b"").partition(b":")
        ends = {ancestor: end, remarks.get(b"repl-id"): remarks.get(b"repl-offset")}
        return history.known and 0 < history.written <= (number(ends.get(history.id.encode())) or 0)

    async def run(self) -> None:
        """Delete the files when they are due, until cancelled."""
        await repeat(_LOOK_SECONDS, self._drop_due)

    def _drop_due(self) -> None:
        """A full sync needs room for a snapshot and for a new AOF, and each can be as large as the data."""
        if self._replaced.folders:
            needed, fault = 2 * in_use(self._engine.context)[0], self._engine.readiness.disk_fault or ""
            self._replaced.drop_due(clock.unix_ms() / 1000, needed, is_disk_full=fault.endswith(_NO_SPACE))
