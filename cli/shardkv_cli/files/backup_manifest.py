"""Reads ``nodes.json``, the manifest of a backup.

It lists the cluster's nodes as ``redis-cli --cluster backup`` does. Since 0.4.0 a node also has ``saved_slots``, and
since 0.9.0 a saved primary has ``snapshot``, with the fields of ``Summary``.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from ..cluster.view import SLOTS
from ..exits import Failure

LAYOUT: Final = "nodes.json"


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


def read_manifest(folder: Path) -> list[Entry] | None:
    """An entry for each primary, or None if the folder has no manifest. Raises Failure."""
    path = folder / LAYOUT
    try:
        entries = [_entry(node) for node in json.loads(path.read_bytes()) if not node.get("replicate")]
        if not entries or any("/" in entry.name for entry in entries):
            raise ValueError
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Failure(f"{path}: {error.strerror}") from error
    except (ValueError, TypeError, KeyError, AttributeError, RecursionError):
        raise Failure(f"{path} is damaged") from None
    if any(entry.summary for entry in entries):
        return [entry for entry in entries if entry.is_required]
    return entries


def _entry(node: dict[str, Any]) -> Entry:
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
