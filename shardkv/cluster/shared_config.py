"""The options and users that belong to the cluster, and not to one node's files.

Each has the value of its latest change. A change is stamped with the time, or with more than all stamps that its node
knows, so it supersedes whatever that node has seen even if clocks differ. Merging is then commutative and idempotent:
nodes that send each other their entries in any order end up equal. Every bus message carries a digest of the stamps,
and a node that hears another digest than its own sends its entries.

Passwords appear only as the hashes of a user's rules. Other secrets are never shared. A user's passwords are those of
the latest change *of them*, so a node that has missed one cannot undo it by changing something else.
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
    to the nodes' files. ``author`` breaks ties. ``passwords_stamp``: when a user's passwords were last changed, if not
    by this change; 0 for those of a node's files."""

    stamp: int
    author: str
    value: str | None
    passwords_stamp: int | None = None

    @property
    def passwords_since(self) -> int:
        """The stamp of the last change of a user's passwords."""
        return self.stamp if self.passwords_stamp is None else self.passwords_stamp


Name: TypeAlias = tuple[Kind, str]
Entries: TypeAlias = dict[Name, Entry]


class SharedConfig:
    """The entries that one node knows."""

    def __init__(self, entries: Entries | None = None) -> None:
        self.entries = entries or {}
        self.left_over: set[Name] = set()  #: of a cluster that the node has left; in force until it restarts

    @property
    def digest(self) -> bytes:
        """Equal on nodes that have the same entries. It reveals nothing about their values."""
        stamps = sorted((*name, entry.stamp, entry.author) for name, entry in self.entries.items())
        return hashlib.sha256(json.dumps(stamps).encode()).digest()[:_DIGEST_SIZE] if stamps else b""

    def change(
        self, values: Mapping[Name, str | None], author: str, now: int, before: Mapping[Name, str | None] | None = None
    ) -> None:
        """Record a change that was made on this node at a Unix time in milliseconds. ``before``: the users as this node
        had them."""
        stamp = max([now, *(entry.stamp + 1 for entry in self.entries.values())])
        for name, value in values.items():
            last = self.entries.get(name)
            if last is None or last.value is None:
                last = Entry(0, author, (before or {}).get(name))
            same = name[0] is Kind.USER and value and last.value and passwords_in(value) == passwords_in(last.value)
            self.entries[name] = Entry(stamp, author, value, last.passwords_since if same else None)

    def news(self, theirs: Entries) -> Entries:
        """What supersedes this node's entries, given another node's."""
        own = self.entries
        later = {name: entry for name, entry in theirs.items() if name not in own or entry[:2] > own[name][:2]}
        return {name: _with_latest_passwords(entry, own.get(name)) for name, entry in later.items()}

    def leave(self) -> None:
        """The node has left its cluster."""
        self.left_over |= {name for name, entry in self.entries.items() if entry.value}
        self.entries.clear()


def passwords_in(rules: str) -> set[str]:
    """The words of a user's rules that say which passwords it has."""
    return {word for word in rules.split(" ") if word == "nopass" or word.startswith("#")}


def _with_latest_passwords(later: Entry, earlier: Entry | None) -> Entry:
    """The later entry; or one that supersedes it, if its author had missed a change of passwords or a deletion."""
    if earlier is None or earlier.value is None or not later.value or later.passwords_since >= earlier.passwords_since:
        return later
    stale = passwords_in(later.value)
    rules = [*(word for word in later.value.split(" ") if word not in stale), *sorted(passwords_in(earlier.value))]
    since = earlier.passwords_since
    return Entry(later.stamp, f"{later.author}+{since}", earlier.value and " ".join(rules), since)


def values_of(entries: Entries, kind: Kind) -> dict[str, str]:
    """The values that are in force, by name."""
    return {name: entry.value for (of, name), entry in entries.items() if of is kind and entry.value is not None}


def pack(entries: Entries, **more: str) -> bytes:
    """The JSON document that nodes store and send, with further fields."""
    rows = [{"kind": kind, "name": name, **entry._asdict()} for (kind, name), entry in sorted(entries.items())]
    return json.dumps({"format": FORMAT, **more, "entries": rows}, indent=1).encode() + b"\n"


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
            **more,
        } if isinstance(since := more.get("passwords_stamp"), int | None):
            return (Kind(kind), name), Entry(stamp, author, value, since)
    raise ValueError("it has an invalid entry")
