"""Writes a snapshot atomically to a file, or to a descriptor.

Both take the chunks of a ``shardkv.persist.rdb.writer.Snapshot`` and are independent of forks; the same functions serve
SAVE in the node itself and BGSAVE in its child.
"""

import os
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Final

from .. import platforms
from .durable_files import TempFile, write_all

#: With ``rdb-save-incremental-fsync``, the bytes written between fsyncs.
SYNC_BYTES: Final = 4 * 1024 * 1024


def temporary_path(path: Path, pid: int) -> Path:
    """The temporary file in which process ``pid`` writes ``path``."""
    return path.with_name(f"temp-{pid}.rdb")


def write_file(
    path: Path, chunks: Iterable[bytes], *, incremental: bool = True, check: Callable[[], None] = lambda: None
) -> int:
    """Atomically replace ``path`` with the chunks and return the bytes written. ``check`` is called before the rename
    and may raise. On OSError nothing is left behind.
    """
    with TempFile(temporary_path(path, os.getpid())) as file:
        size = write_descriptor(file.descriptor, chunks, sync_every=SYNC_BYTES if incremental else 0)
        file.sync()
        check()
        file.replace(path)
    return size


def write_descriptor(descriptor: int, chunks: Iterable[bytes], *, sync_every: int = 0) -> int:
    """Write the chunks to a blocking file, pipe or socket and return the bytes written. ``sync_every``: bytes between
    fsyncs (0: left to the caller). Raises OSError."""
    return max(write_chunks(descriptor, chunks, sync_every), default=0)


def write_chunks(descriptor: int, chunks: Iterable[bytes], sync_every: int) -> Iterator[int]:
    """The same in steps, after each of which it yields the bytes written so far."""
    size = unsynced = 0
    for chunk in chunks:
        write_all(descriptor, chunk)
        size += len(chunk)
        unsynced += len(chunk)
        if sync_every and unsynced >= sync_every:
            platforms.sync(descriptor)
            unsynced = 0
        yield size
