"""Creates the AOF's journal and prepares its writes (``shardkv.persist.aof.journal``)."""

import mmap
import os
import secrets
import shutil
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from shardkv.persist.aof import journal
from shardkv.persist.aof.journal import BLOCK, OVERLAP

from .. import platforms
from .aof_files import AofFolder
from .background import start_thread
from .durable_files import Disk, discard, sync_folder
from .found_journal import journal_path
from .sync_thread import Job

#: The largest record. For more, two further writes of the device cost less than writing all of it twice.
RECORD_MOST: Final = 512 * 1024
#: The journal's size, unless that is more than its share of the free space. It must hold a record.
SIZE_MOST: Final = 16 * 1024 * 1024
SHARE_OF_FREE_SPACE: Final = 1 / 16
#: A node creates a journal after so many fsyncs that clients have waited for. After a failure it waits twice as long.
SYNCS_BEFORE: Final = 32


class Journal:
    """``folder`` returns the AOF's files. ``buffer`` has what the last job writes."""

    def __init__(self, folder: Callable[[], AofFolder], disk: Disk, log: Callable[[str, str], None]) -> None:
        self.buffer = mmap.mmap(-1, RECORD_MOST)  # Direct I/O needs aligned memory.
        self.is_needed = False  #: it has bytes that the AOF's fsyncs have not covered
        self.has_records = False
        self._folder = folder
        self._disk = disk
        self._log = log
        self._path = Path()
        self._creation: Future[tuple[int, int]] | None = None
        self._descriptor, self._size = -1, 0
        self._is_broken = False
        self._syncs, self._syncs_before = 0, SYNCS_BEFORE
        self._seed, self._name = 0, b""
        self._at = 0  #: where the next record goes
        self._end = 0  #: the position in the AOF's file up to which it has the bytes

    @property
    def is_open(self) -> bool:
        """Whether this node has the journal's file."""
        return self._descriptor >= 0 or self._creation is not None

    # ---- jobs

    def copy_of(self, descriptor: int, synced: int, size: int) -> Job | None:
        """The job that secures the bytes of the AOF's current file between these sizes. None if the AOF must be synced
        instead. That is so at the beginning of a file, which gives a reader nothing to recognize it by."""
        if self._descriptor < 0:
            self._create_if_due()
            return None
        if self._is_broken or not synced:
            return None
        if not self.is_needed:
            current = self._folder().manifest.current
            assert current is not None
            self._seed, self._name = secrets.randbits(64), os.fsencode(current.name)
            self._at, self._end = 0, max(0, synced - OVERLAP)
        length = size - self._end
        if length + BLOCK > min(RECORD_MOST, self._size - self._at):
            return None
        try:
            data = os.pread(descriptor, length, self._end)
        except OSError:
            return None
        if len(data) < length:
            return None
        record = journal.record(self._seed, self._name, synced, self._end, data)
        self.buffer[: len(record)] = record
        job = Job(self._descriptor, journal.whole_blocks(len(record)), self._at)
        self._at, self._end = self._at + job.size, size
        self.is_needed = self.has_records = True
        return job

    def has_bytes_up_to(self, size: int) -> bool:
        """Whether the jobs so far have secured the current file up to this size."""
        return self.is_needed and not self._is_broken and self._end == size

    def emptying(self) -> Job:
        """The job that invalidates all records, once they are not needed."""
        self.buffer[:BLOCK] = bytes(BLOCK)
        self.has_records = False
        return Job(self._descriptor, BLOCK, 0)

    def failed(self, reason: str) -> None:
        """A job has failed. The file is deleted after the AOF's next fsync."""
        self._log("warning", f"Writing {self._path} has failed, so the AOF is synced instead: {reason}")
        self._is_broken = self.is_needed = True
        self._syncs_before *= 2

    def covered(self) -> None:
        """The AOF has all bytes on disk that the journal has."""
        self.is_needed = False
        if self._is_broken:
            self.close()

    # ---- the file

    def _create_if_due(self) -> None:
        if self._creation is not None:
            if self._creation.done():
                self._take_file()
            return
        self._syncs += 1
        if self._syncs >= self._syncs_before:
            folder = self._folder()
            self._syncs, self._path = 0, journal_path(folder.folder, folder.manifest.name)
            self._creation = start_thread(partial(self._create, self._path))

    def _create(self, path: Path) -> tuple[int, int]:
        """Return the descriptor and the size of a new journal, or -1 and 0 where none would help. Raises OSError."""
        room = int(shutil.disk_usage(path.parent).free * SHARE_OF_FREE_SPACE)
        size = min(SIZE_MOST, room - room % RECORD_MOST)
        if not size or not platforms.overwrites_in_place(path.parent):
            return -1, 0
        descriptor = -1
        try:
            descriptor = self._disk.open_journal(path)
            with mmap.mmap(-1, RECORD_MOST) as zeros:
                for offset in range(0, size, RECORD_MOST):
                    self._disk.write_at(descriptor, zeros, RECORD_MOST, offset)
            self._disk.sync(descriptor)
            sync_folder(path.parent)
        except OSError:
            self._disk.close(descriptor)
            with suppress(OSError):
                path.unlink()
            raise
        return descriptor, size

    def _take_file(self) -> None:
        creation, self._creation = self._creation, None
        assert creation is not None
        try:
            self._descriptor, self._size = creation.result()
        except OSError as error:
            self._log("notice", f"{self._path} cannot be created, so the AOF is synced instead: {error.strerror}")
        if self._descriptor < 0:
            self._syncs_before *= 2

    def close(self) -> None:
        """Delete the file, unless it is needed. No job may be running."""
        if self._creation is not None:
            self._take_file()
        if self._descriptor >= 0:
            self._disk.close(self._descriptor)
            if not self.is_needed:
                discard(self._path)
        self._descriptor, self._is_broken, self.is_needed, self.has_records = -1, False, False, False
