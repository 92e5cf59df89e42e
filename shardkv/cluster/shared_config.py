"""The options and users that belong to the cluster, and not to one node's files.

Each has the value of its latest change. A change is stamped with the time, or with more than all stamps that its node
knows, so it supersedes whatever that node has seen even if clocks differ. Merging is then commutative and idempotent:
nodes that send each other their entries in any order end up equal. Every bus message carries a digest of the stamps,
and a node that hears another digest than its own sends its entries.

Passwords appear only as the hashes of a user's rules. Other secrets are never shared.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from enum import StrEnum
from typing import Final, NamedTuple, TypeAlias

FORMAT: Final = 1
DELETED: Final = ""
"""The value of a user that no node may have, whatever its files say."""
_DIGEST_SIZE: Final = 8


class Kind(StrEnum):
    """What an entry is about."""

    OPTION = "option"
    USER = "user"


class Entry(NamedTuple):
    """The latest change of an option or user. ``value``: as CONFIG GET or ACL LIST shows it; None if it was given back
    to the nodes' files. ``author`` breaks ties."""

    stamp: int
    author: str
    value: str | None


Name: TypeAlias = tuple[Kind, str]
Entries: TypeAlias = dict[Name, Entry]


class SharedConfig:
    """The entries that one node knows."""

    def __init__(self, entries: Entries | None = None) -> None:
        self.entries = entries or {}

    @property
    def digest(self) -> bytes:
        """Equal on nodes that have the same entries. It reveals nothing about their values."""
        stamps = sorted((*name, entry.stamp, entry.author) for name, entry in self.entries.items())
        return hashlib.sha256(json.dumps(stamps).encode()).digest()[:_DIGEST_SIZE] if stamps else b""

    def change(self, values: Mapping[Name, str | None], author: str, now: int) -> None:
        """Record a change that was made on this node at a Unix time in milliseconds."""
        stamp = max([now, *(entry.stamp + 1 for entry in self.entries.values())])
        self.entries |= {name: Entry(stamp, author, value) for name, value in values.items()}

    def news(self, theirs: Entries) -> Entries:
        """Those of another node's entries that supersede this node's."""
        own = self.entries
        return {name: entry for name, entry in theirs.items() if name not in own or entry[:2] > own[name][:2]}


def values_of(entries: Entries, kind: Kind) -> dict[str, str]:
    """The values that are in force, by name."""
    return {name: entry.value for (of, name), entry in entries.items() if of is kind and entry.value is not None}


def pack(entries: Entries) -> bytes:
    """The JSON document that nodes store and send."""
    rows = [{"kind": kind, "name": name, **entry._asdict()} for (kind, name), entry in sorted(entries.items())]
    return json.dumps({"format": FORMAT, "entries": rows}, indent=1).encode() + b"\n"


def unpack(packed: bytes) -> Entries:
    """The reverse of ``pack``. Raises ValueError."""
    try:
        document = json.loads(packed)
    except (ValueError, RecursionError):
        raise ValueError("it is not JSON") from None
    match document:
        case {"format": int(version), "entries": list(rows)} if version == FORMAT:
            return dict(map(_entry_of, rows))
    raise ValueError(f"it is not a shared configuration of format {FORMAT}")


def _entry_of(row: object) -> tuple[Name, Entry]:
    match row:
        case {
            "kind": "option" | "user" as kind,
            "name": str(name),
            "stamp": int(stamp),
            "author": str(author),
            "value": str() | None as value,
        }:
            return (Kind(kind), name), Entry(stamp, author, value)
    raise ValueError("it has an invalid entry")
