"""The file beside nodes.conf in which a node keeps the cluster's options and users."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from shardkv.cluster.shared_config import Entries, pack, unpack

from .durable_files import write_atomically

#: It holds the hashes of passwords.
_MODE: Final = 0o600


class SharedConfigFault(Exception):
    """The file cannot be used; ``str()`` is one line for the user."""


def shared_path(nodes_conf: Path) -> Path:
    """Where it is."""
    return nodes_conf.with_name(f"{nodes_conf.name}.shared")


def read_shared(path: Path) -> Entries:
    """The entries; none without a file. Raises SharedConfigFault: a node must not start without its passwords."""
    try:
        return unpack(path.read_bytes())
    except (FileNotFoundError, NotADirectoryError):
        return {}
    except (OSError, ValueError) as error:
        raise SharedConfigFault(
            f"{path} cannot be read: {getattr(error, 'strerror', None) or error}. It has the cluster's options and "
            "users; copy it from another node"
        ) from None


def write_shared(path: Path, entries: Entries) -> None:
    """Raises OSError."""
    if entries:
        write_atomically(path, pack(entries), _MODE)
    else:
        path.unlink(missing_ok=True)
