"""What nodes say to each other about transactions. ``wire`` encodes it, by the order of the fields.

Messages are the arguments of the command ``_TXN``, whose reply has an answer for each. That command never waits: what
takes time is answered with ``Queued``, and later with a *notice*, a push on the same connection.

The first release with transactions refuses a message that has more fields than it knows. So what has to be said to
its nodes cannot grow; anything new is a new class.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, Final, NamedTuple, TypeAlias
from zlib import crc32

from ....keyspace.slots import SLOT_COUNT

Words: TypeAlias = list[bytes]
#: A watched key, its database, and the node and the connection that watch it.
Watch: TypeAlias = tuple[bytes, int, str, int]
#: What a node listens to at others: one of the kinds in ``shard_events``, and a name.
Interest: TypeAlias = tuple[int, bytes]

#: The limits of one transaction: its keys, the bytes of its requests, and those of the values that one command copies.
KEYS_MAX: Final = 1_000_000
BYTES_MAX: Final = 64 * 1024 * 1024

#: A shard does not log the replies of steps from this number on. Earlier releases do, which is harmless.
UNLOGGED_STEPS: Final = 1 << 40

#: A command's name or one of those below, its database, whether the reply is RESP3, its words, and further data.
Step: TypeAlias = tuple[str, int, bool, Words, Any]
EXPORT: Final = " export"  #: the words are keys; the reply has a copy of each
MERGE: Final = " merge"  #: run the commands in the data beside copies of other shards' keys
INSTALL: Final = " install"  #: store the copies that MERGE has changed
GATHER: Final = " gather"  #: run the command that the data name, with the shards' replies to its requests so far
INPUT: Final = " input"  #: the reply is the data; it runs only at home


class Source(NamedTuple):
    """The code of a script, or of a function's library."""

    name: str  #: the SHA-1, or the function's name
    code: bytes
    flags: int  #: ``ScriptFlags``


#: A command of a request: its name in the command table, its database, its words, and its script.
Invocation: TypeAlias = tuple[str, int, Words, Source | None]


class Request(NamedTuple):
    """All that a node needs to coordinate a client's request."""

    commands: list[Invocation]
    keys: list[bytes]  #: declared or watched
    resp3: bool
    user: bytes | None  #: the name and the rules of a restricted user
    is_exec: bool
    writes: bool  #: it may write, or relies on its locks in another way, so that they are logged
    whole: bool  #: it works on the whole keyspace
    watches: list[Watch]
    timeout: int | None  #: of a blocking command, in milliseconds; 0: none


class End(IntEnum):
    """How a request has ended."""

    DONE = 0
    LATER = 3  #: nothing has happened, and another attempt may succeed
    OUTDATED = 7  #: nothing has happened: a shard runs a release without transactions
    UNKNOWN = 9


class Outcome(NamedTuple):
    """The result of a request."""

    kind: End
    replies: list[bytes] | None = None  #: one for each command, or None if ``reply`` is for the request as a whole
    reply: bytes = b""
    written: tuple[int, ...] = ()  #: a slot of each shard that it may have written to


class Grant(NamedTuple):
    """A shard's locks for one transaction."""

    anchor: int
    grant: int
    refusal: bytes  #: the error for writes, if the shard refuses them
    starved: bool  #: the shard is out of memory
    absent: list[bytes]  #: for a blocking command: the keys that do not exist
    reserved: list[bytes]  #: and those that are reserved for a client that has waited longer
    slots: bytes  #: with a lock on the whole shard: its slots


def checksum_of(words: Words) -> int:
    """By this a shard tells that a repeated step is the one that it has logged."""
    return crc32(b"\0".join(words))


def check_slot(slot: int, least: int = 0) -> None:
    """Raise ValueError unless this is a slot."""
    if not least <= slot < SLOT_COUNT:
        raise ValueError(f"{slot} is no slot")


# ---- messages


@dataclass(slots=True)
class Lock:
    """Lock keys for a transaction, or add them to its locks."""

    id: bytes
    home: int
    keys: list[bytes]
    whole: bool
    logged: bool
    anchor: int = -1  #: the slot that has to be the anchor
    ticket: int = 0  #: 0: do not queue; otherwise it is repeated in the notice
    on_demand: bool = False  #: the transaction is running already
    asking: bool = False  #: keys of importing slots are accepted
    watches: list[Watch] = field(default_factory=list)
    waiter: bytes = b""  #: the token of a blocking command

    def __post_init__(self) -> None:
        check_slot(self.home)
        check_slot(self.anchor, -1)


@dataclass(slots=True)
class LockSlot(Lock):
    """Also keep other transactions out of the home slot. A node says this only to itself."""


@dataclass(slots=True)
class Run:
    """Run numbered steps at the transaction's time, each at most once."""

    id: bytes
    anchor: int
    grant: int
    now: int
    user: bytes | None
    steps: list[tuple[int, Step]]

    def __post_init__(self) -> None:
        check_slot(self.anchor)


@dataclass(slots=True)
class Release:
    """Release a transaction's locks, and drop its place in the queue."""

    id: bytes


@dataclass(slots=True)
class Known:
    """May a transaction of this home still need its locks?"""

    id: bytes
    home: int

    def __post_init__(self) -> None:
        check_slot(self.home)


@dataclass(slots=True)
class Wound:
    """Other transactions wait for this one, directly or not."""

    id: bytes
    waiting: list[bytes]


@dataclass(slots=True)
class Wait:
    """Begin to wait for keys, or go on in the same place. They are still locked by the attempt that found nothing."""

    token: bytes
    db: int
    keys: list[bytes]
    command: str
    missed: bool  #: it has left a key alone that was reserved for another client


@dataclass(slots=True)
class Unwait:
    """Stop waiting."""

    token: bytes


@dataclass(slots=True)
class Submit:
    """Coordinate the request of another node's client. Its outcome is a notice."""

    token: bytes
    request: Request


@dataclass(slots=True)
class Cancel:
    """The client of a submitted request has left, or was unblocked."""

    token: bytes
    error: bool


@dataclass(slots=True)
class Kill:
    """Stop the scripts that have run for longer than ``busy-reply-threshold``. Were there any?"""


@dataclass(slots=True)
class Mark:
    """Make the next WAIT on this connection cover all writes so far."""


@dataclass(slots=True)
class Listen:
    """Replace what a connection listens to."""

    interests: list[Interest]


@dataclass(slots=True)
class Adjust:
    """Add channels and patterns to those of a connection, or remove them."""

    interests: list[Interest]
    adds: bool


@dataclass(slots=True)
class Track:
    """Send a connection the next invalidation of these keys."""

    keys: list[bytes]


@dataclass(slots=True)
class AboutScans:
    """One of the questions in ``scans``, about a client or about the iterations with a signature."""

    question: int
    about: bytes


Message: TypeAlias = (
    Lock | Run | Release | Known | Wound | Wait | Unwait | Submit | Cancel | Kill | Mark | Listen | Adjust | Track
    | AboutScans
)  # fmt: skip


# ---- answers


@dataclass(slots=True)
class Done:
    """The message has had its effect."""


@dataclass(slots=True)
class Locked:
    """``Done`` for ``Lock``."""

    grant: Grant


@dataclass(slots=True)
class Ran:
    """``Done`` for ``Run``."""

    replies: list[bytes]


@dataclass(slots=True)
class Truth:
    """``Done`` for a question."""

    yes: bool


@dataclass(slots=True)
class Queued:
    """A notice follows."""

    holders: list[tuple[bytes, int]] = field(default_factory=list)  #: of the locks: transactions and their homes


@dataclass(slots=True)
class Busy:
    """Another transaction has locked the keys."""


@dataclass(slots=True)
class Later:
    """The node cannot serve it now, or was not reached."""


@dataclass(slots=True)
class Ask:
    """Keys belong to the target of their slot's migration."""

    targets: list[tuple[bytes, str]]


@dataclass(slots=True)
class Changed:
    """A watched key has changed."""


@dataclass(slots=True)
class Lost:
    """The locks are gone, or the step differs from the one that was logged."""


# The remaining answers are never sent: they stand for what has become of a message.


@dataclass(slots=True)
class Unsupported:
    """The node runs a release without transactions."""


@dataclass(slots=True)
class Refused:
    """The node does not let this one in."""

    reply: bytes


@dataclass(slots=True)
class Unknown:
    """The connection was lost after the message had been sent."""


@dataclass(slots=True)
class Silent:
    """The node has not answered in time."""

    node: str | None


Answer: TypeAlias = (
    Done
    | Locked
    | Ran
    | Truth
    | Queued
    | Busy
    | Later
    | Ask
    | Changed
    | Lost
    | Unsupported
    | Refused
    | Unknown
    | Silent
)
DONE: Final = Done()
LATER: Final = Later()
YES: Final = Truth(True)
NO: Final = Truth(False)


# ---- notices


@dataclass(slots=True)
class Granted:
    """The answer to a ``Lock`` that was queued."""

    id: bytes
    ticket: int
    answer: Answer


@dataclass(slots=True)
class Woken:
    """A blocking command has to try again."""

    token: bytes


@dataclass(slots=True)
class Finished:
    """A submitted request has ended."""

    token: bytes
    outcome: Outcome


Notice: TypeAlias = Granted | Woken | Finished
