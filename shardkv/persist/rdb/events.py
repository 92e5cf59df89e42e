"""What a reader finds in an RDB file, in the order of the file."""

from dataclasses import dataclass
from typing import Any

#: A key: name, value, expiry (Unix milliseconds), seconds idle, access frequency; each of the last three may be None. A
#: plain tuple, because there are millions of them.
type Key = tuple[bytes, Any, int | None, int | None, int | None]


class BlessedKey(tuple[bytes, Any, int | None, int | None, int | None]):
    """A ``Key`` that must not be evicted."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class Opened:
    """The file's version, in Redis's or Valkey's numbering."""

    version: int
    valkey: bool


@dataclass(frozen=True, slots=True)
class Aux:
    """An AUX field. Unknown names are ignored."""

    name: bytes
    text: bytes


@dataclass(frozen=True, slots=True)
class Select:
    """The keys that follow are in this database."""

    index: int


@dataclass(frozen=True, slots=True)
class Resize:
    """How many keys the database has, and how many that expire."""

    keys: int
    expiring: int


@dataclass(frozen=True, slots=True)
class SlotSize:
    """The next slot's numbers of keys and of keys with an expiry (Redis 7.4 in cluster mode)."""

    slot: int
    keys: int
    expiring: int


@dataclass(frozen=True, slots=True)
class Library:
    """The source of a library of functions."""

    code: bytes


@dataclass(frozen=True, slots=True)
class ModuleAux:
    """Data of a module that belong to no key. ``blank``: all ``fields`` are zero or empty."""

    name: str
    version: int
    fields: bytes
    blank: bool


@dataclass(frozen=True, slots=True)
class Repaired:
    """The previous key was inconsistent, and its valid part was loaded."""

    key: bytes
    reason: str


@dataclass(frozen=True, slots=True)
class Write:
    """A command to run in the selected database, before the keys that follow are loaded (Valkey 9.2)."""

    words: list[bytes]


@dataclass(frozen=True, slots=True)
class Ended:
    """The end of the file. ``checked``: it had a valid checksum."""

    checked: bool


type Event = Key | Opened | Aux | Select | Resize | SlotSize | Library | ModuleAux | Repaired | Write | Ended
