"""A ``shardkv-node`` whose AOF a test can stall and break.

While its folder has the file ``stalled``, no sync ends. With ``unsyncable`` syncs fail, and with ``full`` appends do.
Each sync first adds a byte to the file ``syncs``.
"""

import errno
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from shardkv_node.disk import sync_thread

from tests.support.processes import Node


class StallingNode(Node):
    """A node with ``appendfsync always`` on such a disk."""

    patch = f"import sys; sys.path.append({str(Path(__file__).parents[2])!r}); import {__name__} as n; n.patch_disk()"

    def __init__(self, **options) -> None:
        super().__init__(**{"save": "", "appendonly": "yes", "appendfsync": "always"} | options)

    @contextmanager
    def disk(self, state: str) -> Iterator[None]:
        """Let the disk be stalled, unsyncable or full during the block."""
        (self.folder / state).touch()
        try:
            yield
        finally:
            (self.folder / state).unlink()

    @property
    def syncs(self) -> int:
        """How many syncs have begun."""
        return (self.folder / "syncs").stat().st_size if (self.folder / "syncs").exists() else 0


def patch_disk() -> None:
    """Runs in the node's process."""
    run_job, write = sync_thread.SyncThread.run, os.write

    def run_slowly(thread, job):
        with Path("syncs").open("ab") as syncs:
            syncs.write(b".")
        while Path("stalled").exists():
            time.sleep(0.005)
        return sync_thread.Result(errno.EIO, 0.0) if Path("unsyncable").exists() else run_job(thread, job)

    def append(descriptor, data):
        if Path("full").exists() and os.readlink(f"/proc/self/fd/{descriptor}").endswith(".aof"):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return write(descriptor, data)

    sync_thread.is_compiled, sync_thread.SyncThread.run, os.write = lambda *_: False, run_slowly, append
