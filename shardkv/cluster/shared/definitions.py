"""Reconciles the definitions that every shard must hold: search indexes with their synonyms, aliases, dictionaries and
function libraries.

A change is sent to all primaries. Each primary counts how often each name has changed, and that count is the name's
*revision*. A shard that has missed or lost a change therefore has a lower revision than the others, and no clock is
needed to see that. The revision of a dropped name is kept, so that an older copy cannot bring it back.

FLUSHALL removes the search definitions of one shard, but does not raise their revisions. They still belong to the
cluster as long as another shard has them. The exception is a shard that was loaded from a snapshot older than the
flush: its definitions do not count, because that shard may have been flushed too.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, NamedTuple

from msgpack import packb, unpackb

from ...values.corruption import Malformed


class Kind(StrEnum):
    """The kinds of definitions, in the order in which they can be created."""

    INDEX = "index"
    ALIAS = "alias"
    DICTIONARY = "dictionary"
    LIBRARY = "function library"


type Name = tuple[Kind, bytes]
type Request = tuple[bytes, ...]


class Entry(NamedTuple):
    """The revision of one name on one node, and the requests that create it there."""

    revision: int = 0
    requests: tuple[Request, ...] = ()  #: they create it; none if it does not exist
    flushed_at: int = 0  #: Unix milliseconds, if FLUSHALL has removed it from this node since the revision


type Entries = dict[Name, Entry]
UNKNOWN: Final = Entry()


@dataclass(frozen=True, slots=True)
class Definitions:
    """The definitions of one shard."""

    entries: Entries
    #: when its snapshot was written, if it has started from one and not compared with the other shards yet
    saved_at: int | None = None

    def packed(self) -> bytes:
        """The form in which nodes exchange and store them."""
        data: bytes = packb([self.saved_at, [(*name, *entry) for name, entry in self.entries.items()]])
        return data

    @classmethod
    def unpack(cls, data: bytes) -> Definitions:
        """The reverse of ``packed``. Raises Malformed."""
        try:
            saved_at, rows, *_ = unpackb(data)
            entries = {
                (Kind(kind), _bytes(name)): Entry(_count(revision), tuple(map(_request, requests)), _count(flushed_at))
                for kind, name, revision, requests, flushed_at, *_ in rows
            }
            return cls(entries, None if saved_at is None else _count(saved_at))
        except ValueError, TypeError:
            raise Malformed("invalid definitions") from None


def unpack_requests(data: bytes) -> list[Request]:
    """The reply to ``_FT.DEFINITIONS``. Raises Malformed."""
    try:
        return list(map(_request, unpackb(data)))
    except ValueError, TypeError:
        raise Malformed("invalid definitions") from None


def _bytes(word: bytes) -> bytes:
    return bytes(memoryview(word))


def _count(number: int) -> int:
    if type(number) is not int or not 0 <= number < 1 << 62:
        raise ValueError(number)
    return number


def _request(words: Iterable[bytes]) -> Request:
    command, first, *rest = map(_bytes, words)
    return command, first, *rest


def reconciled(shards: Sequence[Definitions]) -> Entries:
    """The cluster's definitions, from those of its shards."""
    found = {name: _newest(name, shards) for name in dict.fromkeys(name for s in shards for name in s.entries)}
    for name, entry in found.items():
        if name[0] is Kind.ALIAS and entry.requests:
            index = found.get((Kind.INDEX, entry.requests[0][-1]), UNKNOWN)
            found[name] = entry if index.requests else Entry(entry.revision, (), index.flushed_at)
    return found


def _newest(name: Name, shards: Sequence[Definitions]) -> Entry:
    """Choose the entry with the highest revision. If several have it, a dropped entry wins, then one that no flush has
    removed, and then the one that most shards have."""
    copies = [(shard.entries[name], shard.saved_at) for shard in shards if name in shard.entries]
    revision = max(entry.revision for entry, _ in copies)
    copies = [(entry, saved_at) for entry, saved_at in copies if entry.revision == revision]
    if any(entry == Entry(revision) for entry, _ in copies):
        return Entry(revision)
    flushed_at = max(entry.flushed_at for entry, _ in copies)
    held = [entry for entry, saved_at in copies if entry.requests and (saved_at is None or saved_at >= flushed_at)]
    if not held:
        return Entry(revision, (), flushed_at)
    shares = Counter(entry.requests for entry in held)
    return max(held, key=lambda entry: (not entry.flushed_at, shares[entry.requests], entry))


def changes(own: Mapping[Name, Entry], wanted: Mapping[Name, Entry]) -> Entries:
    """Return the wanted entries that a shard lacks, or has with another revision or content."""
    return {name: entry for name, entry in wanted.items() if entry[:2] != own.get(name, UNKNOWN)[:2]}
