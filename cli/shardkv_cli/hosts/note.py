"""What an interrupted ``add-host`` or ``remove-host`` leaves on this machine for its next run.

The cluster itself shows which steps remain, but the node that the command names may have left it. The number of
replicas counts only for a cluster that has stored none (``intentions.py``).
"""

import json
import os
from contextlib import suppress
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

from shardkv_node.disk.durable_files import write_atomically

from ..address import Address, parse_address
from ..render import show
from ..state_folder import state_folder


@dataclass(frozen=True, slots=True)
class Note:
    """The replicas of each shard, and the address and id of a node that stays."""

    replicas: int
    contact: Address
    contact_id: str


def _path(command: str) -> Path:
    """Raises RuntimeError for a user without a home directory."""
    return state_folder() / f"hosts-{sha256(os.fsencode(command)).hexdigest()[:16]}.json"


def read_note(command: str) -> Note | None:
    """The note of an unfinished run of this command, if there is a valid one."""
    try:
        fields = json.loads(_path(command).read_bytes())
        return Note(max(0, int(fields["replicas"])), parse_address(str(fields["contact"])), str(fields["id"]))
    except OSError, RuntimeError, ValueError, KeyError, TypeError:
        return None


def write_note(command: str, note: Note) -> None:
    """Save a note, or else tell the user what the next run would need."""
    fields = {"command": command, "replicas": note.replicas, "contact": str(note.contact), "id": note.contact_id}
    try:
        path = _path(command)
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(path, json.dumps(fields).encode())
    except (OSError, RuntimeError) as error:
        advice = f"run it again at {note.contact} with --replicas {note.replicas}"
        show(f"Warning: {error}. If this is interrupted, {advice}.", err=True)


def remove_note(command: str) -> None:
    with suppress(OSError, RuntimeError):
        _path(command).unlink()
