"""Checks at the start that a node can write the files that it is configured to keep."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable
from pathlib import Path

from shardkv.config import Config


def warn_if_unwritable(config: Config, log: Callable[[str, str], None]) -> None:
    """Otherwise the first sign would be a failed snapshot or AOF rewrite, perhaps only at shutdown. The node starts all
    the same, as Redis does: it may be meant to serve a snapshot from a read-only folder."""
    folder, aof_folder = Path(config.dir), Path(config.dir, config.appenddirname)
    needed = [folder] if config.save or config.appendonly else []
    if config.appendonly and os.path.isdir(aof_folder):
        needed.append(aof_folder)
    for place in needed:
        try:
            tempfile.TemporaryFile(dir=place).close()
        except OSError as error:
            log(
                "warning",
                f"WARNING The node runs as user {os.geteuid()} and cannot write to {place}: {error.strerror}. "
                "It cannot save its data there. Make the folder writable for that user, or set 'dir' to another one.",
            )
            return
