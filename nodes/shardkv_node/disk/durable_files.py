"""Crash-safe file operations.

To replace a file, a temporary one is written next to it, fsynced and renamed, and then the directory is fsynced. After
any crash or error the file has either the old or the new content. The caller gets one OSError. Cleanup never raises,
since a disk that fails writes may also fail deletions.
"""

import errno
import fcntl
import mmap
import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from .. import platforms
from .background import start_thread

#: Errors of file systems without directory fsync, such as some shared ones. Renames there are durable without it.
_NO_FOLDER_SYNC: Final = (errno.EINVAL, errno.EBADF, errno.ENOTSUP)
#: The blocks of a file of at least this size are freed by a thread.
_LARGE_FILE_BYTES: Final = 1 << 20

_undeleted: set[Path] = set()
"""Temporary files whose deletion failed."""


class Unsynced(OSError):
    """A file was replaced but the directory fsync failed, so a power cut may undo the rename."""


class TempFile:
    """A temporary file that replaces another once it is complete. After its ``with`` block the temporary name is
    gone."""

    def __init__(self, path: Path, mode: int = 0o644) -> None:
        """Create the file, or truncate a leftover one. Raises OSError."""
        self.path = path
        self.descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, mode)
        self._open = self._there = True
        _undeleted.discard(path)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.discard()

    def write(self, data: bytes) -> None:
        """Write all of it. Raises OSError."""
        write_all(self.descriptor, data)

    def sync(self) -> None:
        """Fsync the file. Raises OSError."""
        platforms.sync(self.descriptor)

    def rename(self, target: Path) -> None:
        """Rename the fsynced file to ``target`` without waiting for the disk. A power cut can undo that until the
        folder is synced. Raises OSError."""
        self.close()
        with _freeing_in_background(target):
            os.replace(self.path, target)
        self._there = False

    def replace(self, target: Path) -> None:
        """Durably rename the fsynced file to ``target``. Raises OSError, or ``Unsynced`` if the rename itself
        succeeded."""
        self.close()
        os.replace(self.path, target)
        self._there = False
        try:
            sync_folder(target.parent)
        except OSError as error:
            raise Unsynced(error.errno, error.strerror) from error

    def close(self) -> None:
        """Close the file without deleting it."""
        if self._open:
            self._open = False
            close(self.descriptor)

    def discard(self) -> None:
        """Delete the file unless it has been renamed."""
        self.close()
        if self._there:
            self._there = False
            discard(self.path)
        elif _undeleted:
            delete_leftovers()


def write_atomically(path: Path, data: bytes, mode: int | None = None) -> None:
    """Replace ``path`` by ``data``: after a power cut it holds the old content or the new, never a part. The umask
    does not apply to a given mode. Raises OSError."""
    with TempFile(path.with_name(f"{path.name}.tmp-{os.getpid()}-{secrets.token_hex(4)}"), mode or 0o644) as file:
        if mode is not None and mode & 0o077:
            os.fchmod(file.descriptor, mode)
        file.write(data)
        file.sync()
        file.replace(path)


def write_all(descriptor: int, data: bytes) -> None:
    """Write all data to a blocking file, pipe or socket. Raises OSError."""
    view = memoryview(data)
    while view:
        view = view[os.write(descriptor, view) :]


def close(descriptor: int) -> None:
    """Close a descriptor and ignore errors. The preceding fsync has already reported write failures."""
    try:
        os.close(descriptor)
    except OSError:
        pass


@contextmanager
def _freeing_in_background(path: Path) -> Iterator[None]:
    """Keep a large file open while it loses its name, and then close it in a thread. It is the last close that frees
    the blocks, which can take seconds."""
    descriptor = None
    with suppress(OSError):
        if path.stat().st_size >= _LARGE_FILE_BYTES:
            descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        yield
    finally:
        if descriptor is not None:
            start_thread(partial(close, descriptor))


def delete(path: Path) -> None:
    """Delete a file, if it is there, in a time that does not depend on its size. Raises OSError."""
    with _freeing_in_background(path):
        path.unlink(missing_ok=True)


def discard(path: Path) -> None:
    """Delete a temporary file if it exists. Never raises: a failed deletion is retried after the next file is
    written."""
    _undeleted.add(path)
    delete_leftovers()


def delete_leftovers() -> None:
    """Try again to delete what could not be discarded."""
    for path in list(_undeleted):
        try:
            delete(path)
        except OSError:
            continue
        _undeleted.discard(path)


def sync_folder(folder: Path) -> None:
    """Make a rename in ``folder`` durable, where folders can be synced. Raises OSError."""
    handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        platforms.sync(handle)
    except OSError as error:
        if error.errno not in _NO_FOLDER_SYNC:
            raise
    finally:
        close(handle)


class Disk:
    """The AOF's file operations, in one class so that tests can inject failures. All but ``close`` and ``discard`` may
    raise OSError."""

    def open_to_append(self, path: Path) -> int:
        """Open a file for appending, creating it if needed."""
        return os.open(path, os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o644)

    def write(self, descriptor: int, data: bytes) -> int:
        """Write as much as possible and return the number of bytes."""
        return os.write(descriptor, data)

    def open_journal(self, path: Path) -> int:
        """Create a file whose writes return when they are on disk. They must be whole blocks."""
        return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC | platforms.WRITE_THROUGH, 0o644)

    def write_at(self, descriptor: int, buffer: mmap.mmap, size: int, offset: int) -> None:
        """Write the beginning of a buffer."""
        with memoryview(buffer)[:size] as data:
            if os.pwrite(descriptor, data, offset) < size:
                raise OSError(errno.EIO, os.strerror(errno.EIO))

    def size(self, descriptor: int) -> int:
        """How many bytes a file has."""
        return os.fstat(descriptor).st_size

    def sync(self, descriptor: int) -> None:
        """Fsync a file."""
        platforms.sync(descriptor)

    def close(self, descriptor: int) -> None:
        """Close a descriptor."""
        close(descriptor)

    def cut(self, descriptor: int, size: int) -> None:
        """Truncate an open file to ``size``."""
        os.ftruncate(descriptor, size)

    def truncate(self, path: Path, size: int) -> None:
        """Truncate a file durably."""
        descriptor = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
        try:
            os.ftruncate(descriptor, size)
            platforms.sync(descriptor)
        finally:
            close(descriptor)

    def make_folder(self, path: Path) -> None:
        """Make a folder if it is not there."""
        if not path.is_dir():
            path.mkdir(mode=0o755)
            sync_folder(path.parent)

    def rename(self, old: Path, new: Path) -> None:
        """Rename a file durably."""
        os.replace(old, new)
        sync_folder(new.parent)
        if old.parent != new.parent:
            sync_folder(old.parent)

    def delete(self, path: Path) -> None:
        """Delete a file, if it is there."""
        delete(path)

    def replace(self, path: Path, data: bytes) -> None:
        """Replace a file's content atomically."""
        write_atomically(path, data)

    def lock(self, path: Path) -> FileLock:
        """Lock a name. Raises BlockingIOError if another process has locked it."""
        return FileLock(path)


def lock_path(path: Path) -> Path:
    """The file that a ``FileLock`` of this path locks."""
    return path.with_name(path.name + ".lock")


class FileLock:
    """An exclusive lock beside a file, so that two nodes cannot share a nodes.conf, a snapshot or an AOF.

    The lock is on a file of its own since the guarded one is replaced by renames.
    """

    __slots__ = ("_handle",)

    def __init__(self, path: Path, holder: str = "") -> None:
        """``holder`` is what ``holder_of`` tells others. Raises BlockingIOError if another process holds it."""
        self._handle = os.open(lock_path(path), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
        try:
            fcntl.flock(self._handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            close(self._handle)
            raise
        if holder:
            with suppress(OSError):  # The lock also holds on a full disk.
                os.ftruncate(self._handle, os.write(self._handle, os.fsencode(holder)))

    @staticmethod
    def holder_of(path: Path) -> str:
        """What the last holder has called itself; empty if it has not."""
        with suppress(OSError):
            return os.fsdecode(lock_path(path).read_bytes())
        return ""

    @staticmethod
    def is_held(path: Path) -> bool:
        """Whether a process holds the lock. This creates no file."""
        with suppress(OSError), lock_path(path).open("rb") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                return True
        return False

    def release(self) -> None:
        """Release the lock."""
        close(self._handle)
