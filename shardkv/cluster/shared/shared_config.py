"""Holds the options and users that belong to the whole cluster, and not to one node's files.

Each option or user has the value of its latest change. A node stamps a change with the current time. If it already
knows a later stamp, it uses a number above that, so a change supersedes everything that the node has seen even if
clocks differ. Nodes can therefore send each other their entries in any order, and repeatedly, and still end up equal.
Every bus message carries a digest of the stamps. A node that receives a digest other than its own sends its entries.

Passwords appear only as the hashes in a user's rules, and other secrets are never shared. A user's passwords have a
stamp of their own. So a node that has missed a change of password cannot undo it by changing another rule of that user.

A deleted user keeps an entry, so that no node brings it back. When there are many of these, and every node has
confirmed that it has the same entries, the older ones are dropped. The entry ``CONFIRMED`` takes their place. It says
that no change of a user up to its stamp is missing, so a user with such a change and without an entry has been deleted.
"""

import hashlib
import json
from collections.abc import Collection, Iterable, Mapping
from enum import StrEnum
from typing import Final, NamedTuple

FORMAT: Final = 1
DELETED: Final = ""
"""The value of a user that has been deleted. No node may have that user, even if its files define it."""
_DIGEST_SIZE: Final = 8
DELETIONS_KEPT: Final = 25
"""When twice as many deleted users could be dropped, all but so many are."""


class Kind(StrEnum):
    """Whether an entry is an option or a user."""

    OPTION = "option"
    USER = "user"


class Entry(NamedTuple):
    """The latest change of an option or a user.

    ``value`` is what CONFIG GET or ACL LIST shows, or None if the nodes' own files decide again. ``author`` breaks ties
    between equal stamps. If this change has left a user's passwords alone, ``passwords_stamp`` says when they were last
    changed, and is 0 if they come from a node's files.
    """

    stamp: int
    author: str
    value: str | None
    passwords_stamp: int | None = None

    @property
    def passwords_since(self) -> int:
        """The stamp of the last change of a user's passwords."""
        return self.stamp if self.passwords_stamp is None else self.passwords_stamp


type Name = tuple[Kind, str]
type Entries = dict[Name, Entry]

CONFIRMED: Final[Name] = (Kind.OPTION, "")
"""This entry has no value. Its ``author`` lists the nodes whose changes it covers, because it must say nothing
about the users of another cluster that is joined to this one."""
LAST_BACKUP: Final[Name] = (Kind.OPTION, "last backup")
"""This entry has no value either, so a node that does not know it only stores it and passes it on. Its ``author`` ends
with the Unix time of the backup. The stamp would not do, because one wrong clock can put all later stamps ahead."""


class SharedConfig:
    """The entries that one node knows."""

    def __init__(self, entries: Entries | None = None) -> None:
        self.entries = entries or {}
        self.left_over: set[Name] = set()  #: of a cluster that the node has left; in force until it restarts

    @property
    def digest(self) -> bytes:
        """A digest that is equal on nodes with the same entries. It reveals nothing about their values."""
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

    @property
    def last_backup(self) -> int:
        """The Unix time of the cluster's last good backup, or 0."""
        entry = self.entries.get(LAST_BACKUP)
        seconds = entry.author.rpartition(" ")[2] if entry else ""
        return int(seconds) if seconds.isdecimal() and len(seconds) < 20 else 0

    def mark_backup(self, author: str, now: int) -> None:
        """Record that a backup was completed at a Unix time in milliseconds."""
        self.change({LAST_BACKUP: None}, f"{author} {now // 1000}", now)

    def news(self, theirs: Entries) -> Entries:
        """Return those of another node's entries that supersede this node's."""
        own = self.entries
        later = {name: entry for name, entry in theirs.items() if name not in own or entry[:2] > own[name][:2]}
        dropped = dropped_by(own, later)
        return {name: _with_latest_passwords(later[name], own.get(name)) for name in later if name not in dropped}

    def merge(self, theirs: Entries) -> None:
        """Take over another node's news, and drop the deleted users that it has dropped."""
        self.entries |= self.news(theirs)
        for name in dropped_by(theirs, self.entries):
            del self.entries[name]

    def drop_deletions(self, confirmed: Entries, nodes: Iterable[str], in_files: Collection[str]) -> bool:
        """Drop the entries of long deleted users if there are many, and return whether there were.

        Each of the cluster's ``nodes`` has had exactly the entries ``confirmed``, so any other change has a later
        stamp. The users ``in_files`` keep their entries, because some node would define them again at its next start.
        """
        deletions = sorted(
            (entry.stamp, name)
            for name, entry in confirmed.items()
            if name[0] is Kind.USER and entry.value == DELETED and name[1] not in in_files
            if self.entries.get(name) == entry
        )
        if len(deletions) < 2 * DELETIONS_KEPT or self.entries.get(CONFIRMED) != confirmed.get(CONFIRMED):
            return False
        stamp = max(entry.stamp for entry in confirmed.values())
        authors = {*nodes, *(_node_of(entry) for name, entry in confirmed.items() if name[0] is Kind.USER)}
        self.entries[CONFIRMED] = Entry(stamp, " ".join(sorted(authors)), None)
        for _, name in deletions[:-DELETIONS_KEPT]:
            del self.entries[name]
        return True

    def leave(self) -> None:
        """Forget the entries, because this node has left its cluster."""
        self.left_over |= {name for name, entry in self.entries.items() if entry.value}
        self.entries.clear()


def dropped_by(complete: Entries, others: Entries) -> set[Name]:
    """Return the users of ``others`` whose deletion the node with the entries ``complete`` has already dropped."""
    if CONFIRMED not in complete:
        return set()
    stamp, nodes = complete[CONFIRMED].stamp, complete[CONFIRMED].author.split()
    missing = (name for name in others.keys() - complete.keys() if name[0] is Kind.USER)
    return {name for name in missing if others[name].stamp <= stamp and _node_of(others[name]) in nodes}


def _node_of(entry: Entry) -> str:
    return entry.author.partition("+")[0]


def passwords_in(rules: str) -> set[str]:
    """The words of a user's rules that say which passwords it has."""
    return {word for word in rules.split(" ") if word == "nopass" or word.startswith("#")}


def _with_latest_passwords(later: Entry, earlier: Entry | None) -> Entry:
    """Return the later of two entries. If its author had missed a change of passwords or a deletion, return a new entry
    that includes that change."""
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
    except ValueError, RecursionError:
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
