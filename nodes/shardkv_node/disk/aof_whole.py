"""Keeps the note beside the AOF that says whether it is whole (``shardkv.persist.aof.whole``).

A thread writes a note, because nothing relies on it until the next start. A note that stops being true is deleted
before the node acknowledges another write.
"""

import os
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from shardkv.persist.aof.whole import MOST_COPIES, SUFFIX, WholeNote

from .. import platforms
from .background import start_thread
from .durable_files import TempFile, delete, sync_folder

if TYPE_CHECKING:
    from shardkv.engine.engine import Engine

    from .aof_files import AofFolder


class WholeAof:
    """The note of one engine's AOF. Only a cluster node with ``durability quorum`` has one."""

    def __init__(self, engine: Engine, folder: Callable[[], AofFolder], log: Callable[[str, str], None]) -> None:
        self._engine = engine
        self._folder = folder
        self._log = log
        self._note: WholeNote | None = None  #: the last that this process has begun to write
        self._writing: Future[None] | None = None
        self._synced_from: int | None = None  #: the period since which each write is synced before it is acknowledged
        self._is_closed = False

    @property
    def _path(self) -> Path:
        folder = self._folder()
        return folder.path(folder.manifest.name + SUFFIX)

    def found_copies(self, *, is_intact: bool) -> tuple[str, ...]:
        """The earlier copies of which the AOF has every acknowledged write. Call this when it is loaded. One that was
        damaged may look intact at the next start, so its note is deleted."""
        if not is_intact:
            self.withdraw(durably=True)
            return ()
        try:
            note = WholeNote.unpack(self._path.read_bytes(), self._path.stat().st_ino)
        except OSError:
            return ()
        return note.copies if note is not None and note.holds(platforms.boot_id(), self._folder().total_size) else ()

    def update(self) -> None:
        """Follow the state of the AOF and the options."""
        if self._is_closed or (note := self._true_note()) == self._note:
            return
        if self._note is not None and (note is None or note.boot is not None):
            # A power cut must not bring back a note that outlasts it, unless its copy acknowledges nothing more.
            self.withdraw(durably=self._note.boot is None and self._engine.replication.copy_id in self._note.copies)
        if note is not None and (self._writing is None or self._writing.done()):
            self._begin_writing(note)

    def _true_note(self) -> WholeNote | None:
        """Without ``durability quorum``, a write may be acknowledged before it is appended."""
        config, state, replication = self._engine.config, self._engine.readiness.aof, self._engine.replication
        synced = replication.propagation.synced
        has_all = state.enabled and not (state.awaiting_base or state.write_fault or state.sync_fault or synced.has_gap)
        is_whole = has_all and config.cluster_enabled and config.durability == "quorum"
        if not (is_whole and synced.holds) or config.no_appendfsync_on_rewrite:
            self._synced_from = None
        elif self._synced_from is None:
            self._synced_from = synced.period
        if not is_whole:
            return None
        is_synced = self._synced_from is not None and synced.on_disk.period >= self._synced_from
        copies = (*replication.earlier_copies, replication.copy_id)[-MOST_COPIES:]
        return WholeNote(copies, None if is_synced else platforms.boot_id())

    def withdraw(self, *, durably: bool = False) -> None:
        """Delete the note, also that of an earlier process."""
        self._await_writing()
        self._note = None
        if not os.path.exists(self._path):
            return
        try:
            delete(self._path)
            if durably:
                sync_folder(self._path.parent)
        except OSError as error:
            self._log("warning", f"Could not delete {self._path}: {error.strerror}. Delete it before the next start.")

    def close(self, sync: Callable[[], bool]) -> None:
        """Note a clean stop. ``sync`` brings the whole AOF to the disk, and returns whether that has succeeded."""
        if self._true_note() is not None and sync() and (note := self._true_note()) is not None:
            self._begin_writing(WholeNote(note.copies, size=self._folder().total_size))
            self._is_closed = True
        self._await_writing()

    def _begin_writing(self, note: WholeNote) -> None:
        self._await_writing()
        self._note, self._writing = note, start_thread(partial(_write, self._path, note))

    def _await_writing(self) -> None:
        writing, self._writing = self._writing, None
        if writing is not None and isinstance(error := writing.exception(), OSError):
            self._log("warning", f"Could not write {self._path}: {error.strerror}")


def _write(path: Path, note: WholeNote) -> None:
    with TempFile(path.with_name(f"{path.name}.tmp")) as file:
        file.write(note.packed(os.fstat(file.descriptor).st_ino))
        file.sync()
        file.replace(path)
