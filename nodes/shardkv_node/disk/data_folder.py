"""Finds out whether a node can write to a folder, before it has anything to save there."""

import os
import tempfile
from pathlib import Path


def why_unwritable(folder: Path) -> str:
    """A sentence with the reason and the remedy; empty if the node can create a file there."""
    try:
        tempfile.TemporaryFile(dir=folder).close()
    except OSError as error:
        return (
            f"The node runs as user {os.geteuid()} and cannot write to {folder}: {error.strerror}. "
            "It cannot save its data there. Make the folder writable for that user, or set 'dir' to another one."
        )
    return ""
