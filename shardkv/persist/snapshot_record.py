"""The record that a node keeps beside its AOF, which tells the next start whether the snapshot or the AOF is later.

File times cannot tell that, because ``touch``, ``chown`` and copying change them. So the record names the snapshot by
a fingerprint, and says where the AOF ended when that was saved. While a snapshot is being replaced, it names both.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import NamedTuple


class Relation(StrEnum):
    """What a snapshot had, compared with the AOF of that moment."""

    SAME = "same"
    EARLIER = "earlier"  #: the AOF has all of its writes, and may have more
    LATER = "later"  #: it has writes that the AOF lacks
    UNRELATED = "unrelated"  #: the node has neither loaded nor written it, and has gone on with the AOF


class AofEnd(NamedTuple):
    """The last file of an AOF and its size. An AOF without files ends at an empty name."""

    file: str
    size: int


class Entry(NamedTuple):
    """A snapshot's relation to the AOF that had this end."""

    relation: Relation
    end: AofEnd


@dataclass(frozen=True, slots=True)
class SnapshotRecord:
    """``dbfilename`` tells whose AOF it is, because nodes can share a folder."""

    dbfilename: str
    is_aof_on: bool = False  #: false once the user has switched it off, and if only BGREWRITEAOF has written it
    entries: Mapping[str, Entry] = field(default_factory=dict)  #: by the fingerprint of the snapshot

    def with_entry(self, fingerprint: str, entry: Entry) -> SnapshotRecord:
        """With this snapshot too."""
        return replace(self, entries={**self.entries, fingerprint: entry})

    def with_only(self, fingerprint: str, entry: Entry) -> SnapshotRecord:
        """With this snapshot alone, so that an earlier one counts as a backup if it is put in place again."""
        return replace(self, entries={fingerprint: entry})

    def packed(self) -> bytes:
        """The content of its file."""
        snapshots = {name: [relation, *end] for name, (relation, end) in self.entries.items()}
        content = {"dbfilename": self.dbfilename, "appendonly": self.is_aof_on, "snapshots": snapshots}
        return json.dumps(content).encode() + b"\n"

    @classmethod
    def unpack(cls, data: bytes) -> SnapshotRecord | None:
        """None if the file is damaged."""
        try:
            content = json.loads(data)
            entries = {
                name: Entry(Relation(relation), AofEnd(str(file), int(size)))
                for name, (relation, file, size) in content["snapshots"].items()
            }
            return cls(str(content["dbfilename"]), bool(content["appendonly"]), entries)
        except ValueError, TypeError, KeyError, AttributeError:
            return None
