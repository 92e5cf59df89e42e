"""Decides whether a later backup is a substitute for an earlier one. ``backup`` deletes an earlier one only then.

A backup that is kept because keys have gone gets the file ``WHY_KEPT``. Keys that keep coming and going, as those of a
queue do, would fill the disk with such backups. So one of them is deleted once ``REPEATS`` later ones have taken its
place. All other kept backups stay until the user deletes them.
"""

import json
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, Final, NamedTuple

from shardkv_node.disk.durable_files import write_atomically

from shardkv.keyspace.slots import key_slot

from ..exits import Failure
from ..slots import show_ranges, to_ranges
from .backup_manifest import Entry, covered_slots, manifest_in, read_manifest
from .snapshot_contents import Contents, keys_of, size_and_checksum

WHY_KEPT: Final = "why-kept.txt"
REPEATS: Final = 2


@dataclass(frozen=True)
class Backup:
    """A backup's snapshots. ``ids`` are those of its nodes and shards. The methods raise Failure if they must read a
    snapshot, and cannot."""

    folder: Path
    entries: Sequence[Entry]
    ids: frozenset[str]

    def is_of_same_cluster(self, other: Backup) -> bool:
        return not self.ids.isdisjoint(other.ids)

    def keys_in(self, slots: frozenset[int]) -> int:
        """How many keys it has in these slots. The manifest tells that unless slots have moved."""
        entries = [entry for entry in self.entries if not entry.slots.isdisjoint(slots)]
        if all(entry.summary and entry.slots <= slots for entry in entries):
            return sum(entry.summary.keys for entry in entries if entry.summary)
        return sum(self._keys_by_slot[slot] for slot in slots)

    @cached_property
    def _keys_by_slot(self) -> Counter[int]:
        files = (keys_of(self.folder / each.name, each.saved_slots, Contents()) for each in self.entries if each.slots)
        return Counter(key_slot(key) for portions in files for _, keys in portions for key in keys)

    def require_intact(self) -> None:
        """Raises Failure unless all its snapshots are intact."""
        for entry in self.entries:
            if not entry.summary:
                self.keys_in(entry.slots)  # Without a checksum, only decoding tells.
            elif size_and_checksum(self.folder / entry.name) != (entry.summary.size, entry.summary.sha256):
                raise Failure(f"{entry.name} is damaged")


def ids_in(nodes: Iterable[Mapping[str, Any]]) -> frozenset[str]:
    """The IDs of the nodes and shards in a manifest. A shard keeps its ID when all its nodes are replaced."""
    return frozenset(str(node[field]) for node in nodes for field in ("name", "shard") if node.get(field))


def backup_in(folder: Path) -> Backup:
    """Raises Failure unless the folder has a valid manifest, and OSError."""
    if (entries := read_manifest(folder)) is None:
        raise Failure("it has no manifest")
    return Backup(folder, entries, ids_in(json.loads(manifest_in(folder).read_bytes())))


class Loss(NamedTuple):
    """What has happened between two backups, as a clause."""

    text: str
    may_recur: bool = False


def loss_between(earlier: Backup, later: Backup) -> Loss | None:
    """Why the later backup of a cluster is no substitute for the earlier one. Each shard counts by itself, because one
    alone may have been flushed or given up. Raises Failure."""
    if lacking := covered_slots(earlier.entries) - covered_slots(later.entries):
        return Loss(f"the slots {_shown(lacking)} lost their owner")
    for slots in (entry.slots for entry in earlier.entries if entry.slots):
        if (before := earlier.keys_in(slots)) and 2 * (after := later.keys_in(slots)) <= before:
            return Loss(f"the keys fell from {before} to {after} in the slots {_shown(slots)}", may_recur=True)
    return None


def _shown(slots: frozenset[int]) -> str:
    return f"{show_ranges(to_ranges(slots)):.100}"


def note_loss(kept: Path, loss: Loss) -> None:
    """Record why the backup in this folder is kept, if later ones may take its place. Raises OSError."""
    if loss.may_recur:
        text = (
            f"This is the last backup from before {loss.text}.\n"
            f"It is deleted once the keys have come back and gone again {REPEATS} times, and those backups are kept.\n"
            "Delete this file to keep the backup for good.\n"
        )
        write_atomically(kept / WHY_KEPT, text.encode())


def superseded(kept: Iterable[Path], new: Backup) -> list[Path]:
    """Those kept backups of the new one's cluster whose place later ones have taken. Raises OSError."""
    backups = []
    for folder in sorted((each for each in kept if (each / WHY_KEPT).exists()), key=_made_at):
        with suppress(Failure):
            if (backup := backup_in(folder)).is_of_same_cluster(new):
                backups.append(backup)
    return [
        earlier.folder
        for at, earlier in enumerate(backups[:-REPEATS])
        if sum(_stands_for(later, earlier) for later in backups[at + 1 :]) >= REPEATS
    ]


def _made_at(folder: Path) -> tuple[int, Path]:
    return (folder / WHY_KEPT).stat().st_mtime_ns, folder


def _stands_for(later: Backup, earlier: Backup) -> bool:
    with suppress(Failure):
        if loss_between(earlier, later) is None:
            later.require_intact()
            return True
    return False
