"""Reads configuration files, for a node and for the launcher."""

from glob import glob
from pathlib import Path
from typing import Final

#: The file in a launcher's folder that has the secret which it has made up for its nodes.
SECRET_FILE: Final = "cluster-secret"


def read_files(pattern: str) -> list[tuple[str, str]]:
    """The files that a name or glob stands for, with their texts. Raises OSError; a glob may match nothing."""
    from shardkv.config.texts import read_text  # a node sets its signal handlers before it imports the library

    names = sorted(glob(pattern)) if any(mark in pattern for mark in "*?[") else [pattern]
    return [(name, read_text(Path(name).read_bytes())) for name in names]
