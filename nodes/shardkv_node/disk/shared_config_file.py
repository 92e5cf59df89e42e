"""The file beside nodes.conf in which a node keeps the cluster's options and users.

It names the node that has written it, and counts only beside a nodes.conf that lists that node. So it may be copied
within a cluster, but a host that is reused brings nothing into another one. During CLUSTER RESET it names the
node's shard instead, because the node may keep its ID.
"""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Final

from shardkv.cluster.shared.shared_config import Entries, pack, unpack
from shardkv.config.texts import read_text

from .durable_files import discard, write_atomically
from .secret_file import PRIVATE

#: In place of a node's id: the file is for the node that is going to start here.
NEXT_NODE: Final = ""


class SharedConfigFault(Exception):
    """The file cannot be used; ``str()`` is one line for the user."""


def shared_path(nodes_conf: Path) -> Path:
    """Where it is."""
    return nodes_conf.with_name(f"{nodes_conf.name}.shared")


def shard_mark(shard: str) -> str:
    """In place of a node's id: the file counts only beside a nodes.conf that lists a node of this shard."""
    return f"shard-id={shard}"


def read_shared(nodes_conf: Path, log: Callable[[str, str], None] = lambda level, text: None) -> Entries:
    """The entries beside a nodes.conf; none without a file. The file of another cluster is deleted. Raises
    SharedConfigFault: a node must not start without its passwords."""
    path = shared_path(nodes_conf)
    try:
        packed = path.read_bytes()
        entries = unpack(packed)
        writer = json.loads(packed).get("node")  # versions before 0.5.0 (9e05262b) name none
        members = nodes_conf.read_bytes() if nodes_conf.exists() else b""
    except FileNotFoundError, NotADirectoryError:
        return {}
    except (OSError, ValueError) as error:
        raise SharedConfigFault(
            f"{getattr(error, 'filename', None) or path} cannot be read: {getattr(error, 'strerror', None) or error}. "
            f"{path.name} has the cluster's options and users; copy it from another node"
        ) from None
    if writer == NEXT_NODE or (members and str(writer or "") in read_text(members)):
        return entries
    log("warning", f"{path} is deleted: it has the options and users of a cluster that this node is not a member of")
    discard(path)
    return {}


def write_shared(path: Path, entries: Entries, writer: str) -> None:
    """``writer``: the node's id. Raises OSError."""
    if entries:
        write_atomically(path, pack(entries, node=writer), PRIVATE)
    else:
        path.unlink(missing_ok=True)
