"""Reads ``nodes.json``, the manifest of a backup.

It lists the cluster's nodes as ``redis-cli --cluster backup`` does. Since 0.4.0 a node also has ``saved_slots``, and
since 0.9.0 a saved primary has ``snapshot``, with the fields of ``Summary``. Since 0.10.0 it also has ``shard``.
If the backup has the file ``CONFIGURATION``, the first node has that file's SHA-256 as ``shared_config``.

A new backup replaces an earlier one at the moment when its manifest gets the name ``nodes.json.new``. Until that file
has become ``nodes.json``, some files of the new backup may still have the suffix ``.part``.
"""

import json
import os
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from ..exits import Failure
from ..slots import SLOTS, show_ranges, to_ranges

LAYOUT: Final = "nodes.json"
NEW_LAYOUT: Final = f"{LAYOUT}.new"
PART: Final = ".part"
CONFIGURATION: Final = "shared-config.json"
CONFIGURATION_FIELD: Final = "shared_config"


@dataclass(frozen=True, slots=True)
class Summary:
    """What identifies a snapshot. ``keys`` counts those in its saved slots."""

    size: int
    sha256: str
    keys: int


@dataclass(frozen=True, slots=True)
class Entry:
    """What is known about a snapshot before it is read."""

    name: str
    slots: frozenset[int] = frozenset()  #: those that its node owned
    saved_slots: frozenset[int] | None = None  #: those whose keys are restored; None for all
    summary: Summary | None = None

    @property
    def is_required(self) -> bool:
        """Whether the backup is incomplete without it. A primary without slots may not have been saved."""
        return bool(self.slots or self.saved_slots or self.summary)


def name_of(host: object, port: object, node: object) -> str:
    """The name of a primary's snapshot."""
    return f"redis-node-{host}-{port}-{node}.rdb"


def manifest_in(folder: Path) -> Path:
    """The manifest of the backup that a folder holds."""
    return folder / (NEW_LAYOUT if os.path.exists(folder / NEW_LAYOUT) else LAYOUT)


def read_manifest(folder: Path) -> list[Entry] | None:
    """An entry for each primary, or None if the folder has no manifest. Raises Failure."""
    path = manifest_in(folder)
    try:
        entries = [entry_of(node) for node in json.loads(path.read_bytes()) if not node.get("replicate")]
        if not entries or any("/" in entry.name for entry in entries):
            raise ValueError
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Failure(f"{path}: {error.strerror}") from error
    except ValueError, TypeError, KeyError, AttributeError, RecursionError:
        raise Failure(f"{path} is damaged") from None
    if any(entry.summary for entry in entries):
        entries = [entry for entry in entries if entry.is_required]
    if path.name == NEW_LAYOUT:
        return [replace(each, name=each.name + PART * (folder / (each.name + PART)).exists()) for each in entries]
    return entries


def configuration_checksum(folder: Path) -> str | None:
    """The SHA-256 of a backup's ``CONFIGURATION``, or None if it has none or no valid manifest."""
    with suppress(OSError, ValueError, TypeError, RecursionError):
        nodes = json.loads(manifest_in(folder).read_bytes())
        return next((str(node[CONFIGURATION_FIELD]) for node in nodes if CONFIGURATION_FIELD in node), None)
    return None


def former_files(folder: Path) -> list[str]:
    """The files that a folder's ``nodes.json`` lists. Raises Failure if that file is not a backup's."""
    try:
        nodes: list[dict[str, object]] = json.loads((folder / LAYOUT).read_bytes())
        if not isinstance(nodes, list):
            raise TypeError
        names = [name_of(node["host"], node["port"], node["name"]) for node in nodes]
        names += [CONFIGURATION] * any(CONFIGURATION_FIELD in node for node in nodes)
    except FileNotFoundError:
        return []
    except OSError as error:
        raise Failure(f"{folder / LAYOUT}: {error.strerror}") from error
    except ValueError, TypeError, KeyError:
        raise Failure(f"{folder / LAYOUT} does not belong to a backup; choose another folder") from None
    return [name for name in names if "/" not in name and (folder / name).exists()]


def covered_slots(entries: Iterable[Entry]) -> frozenset[int]:
    """The slots that had an owner when a backup was made."""
    return frozenset().union(*(entry.slots for entry in entries))


def lacking_slots(entries: Iterable[Entry]) -> str:
    """A warning if a backup does not cover all slots, and otherwise an empty string."""
    if not (lacking := set(range(SLOTS)) - covered_slots(entries)):
        return ""
    return f"the backup has no keys of {len(lacking)} slots that had no owner: {show_ranges(to_ranges(lacking)):.100}"


def entry_of(node: Mapping[str, Any]) -> Entry:
    """The entry for a primary in a manifest."""
    return Entry(
        name_of(node["host"], node["port"], node["name"]),
        _slots(node["slots"]),
        _slots(node["saved_slots"]) if "saved_slots" in node else None,
        Summary(*(node["snapshot"][field] for field in ("size", "sha256", "keys"))) if "snapshot" in node else None,
    )


def _slots(ranges: Iterable[list[int]]) -> frozenset[int]:
    slots: set[int] = set()
    for first, last in ranges:
        if not 0 <= first <= last < SLOTS:
            raise ValueError
        slots.update(range(first, last + 1))
    return frozenset(slots)


def saved_slots(folder: Path) -> dict[str, frozenset[int]]:
    """The slots whose keys count, by the name of the snapshot. Backups by redis-cli or versions before 0.4.0 list none.
    Raises Failure."""
    return {entry.name: entry.saved_slots for entry in read_manifest(folder) or () if entry.saved_slots is not None}
