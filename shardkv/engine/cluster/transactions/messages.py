"""The messages of transactions across shards. ``wire`` encodes their fields by position.

Messages are the arguments of the command ``_TXN``, whose reply has an answer for each. That command never waits: what
takes time is answered with ``Queued``, and later with a *notice*, a push on the same connection.

A message may grow only at its end, because a node ignores the fields that it does not know.
"""

from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, Final, NamedTuple
from zlib import crc32

from ....keyspace.slots import SLOT_COUNT

type Words = list[bytes]
#: A watched key, its database, and the node and the connection that watch it.
type Watch = tuple[bytes, int, str, int]
#: A subscription of one node at another: one of the kinds in ``shard_events``, and a name.
type Interest = tuple[int, bytes]

#: The most keys of one transaction.
KEYS_MAX: Final = 1_000_000
#: The most bytes of a transaction's arguments, and of the values that one command copies between shards.
BYTES_MAX: Final = 64 * 1024 * 1024

#: A shard does not log the replies of steps from this number on.
UNLOGGED_STEPS: Final = 1 << 40

#: A step has a name, a database, whether its reply is RESP3, words, and further data. The name is that of a command, or
#: one of the special names that begin with a space.
type Step = tuple[str, int, bool, Words, Any]
EXPORT: Final = " export"  #: return a copy of each key in the step's words
MERGE: Final = " merge"  #: run the commands in the step's data, with copies of other shards' keys
INSTALL: Final = " install"  #: store the copies that MERGE has changed
GATHER: Final = " gather"  #: run a module's command, given the shards' replies to its requests so far
INPUT: Final = " input"  #: return the step's data, so that the home logs it


class Source(NamedTuple):
    """The code of a script, or of a function's library."""

    name: str  #: the SHA-1, or the function's name
    code: bytes
    flags: int  #: the bits of ``ScriptFlags``


#: A command of a request: its name in the command table, its database, its words, and its script.
type Invocation = tuple[str, int, Words, Source | None]


class Request(NamedTuple):
    """All that a node needs to coordinate a client's request."""

    commands: list[Invocation]
    keys: list[bytes]  #: the declared and the watched keys
    resp3: bool
    user: bytes | None  #: the name and the rules of a restricted user
    is_exec: bool
    writes: bool  #: the locks are logged, because the request may write or has watched keys
    whole: bool  #: the request works on the whole keyspace
    watches: list[Watch]
    timeout: int | None  #: the milliseconds of a blocking command, 0 for no limit; None for any other request


class End(IntEnum):
    """How a request has ended."""

    DONE = 0
    LATER = 3  #: nothing has happened, and another attempt may succeed
    UNKNOWN = 9  #: the request may or may not have been applied


class Outcome(NamedTuple):
    """The result of a request."""

    kind: End
    replies: list[bytes] | None = None  #: one for each command, or None if ``reply`` is for the request as a whole
    reply: bytes = b""
    written: tuple[int, ...] = ()  #: a slot of each shard that the request may have written to


class Grant(NamedTuple):
    """A shard's locks for one transaction."""

    anchor: int
    grant: int  #: a random number that each step must present
    refusal: bytes  #: the error for writes, if the shard refuses them
    starved: bool  #: the shard is out of memory
    absent: list[bytes]  #: for a blocking command: the keys that do not exist
    reserved: list[bytes]  #: for a blocking command: the keys that are reserved for a client that has waited longer
    slots: bytes  #: the bitmap of the shard's slots, if the whole shard is locked


def checksum_of(words: Words) -> int:
    """The checksum by which a shard verifies that a repeated step is the one that it has logged."""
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
    ticket: int = 0  #: the number to repeat in ``Granted`` if the request has to queue; 0 forbids queueing
    on_demand: bool = False  #: the transaction is running already
    asking: bool = False  #: keys of importing slots are accepted
    watches: list[Watch] = field(default_factory=list)
    waiter: bytes = b""  #: the token of a blocking command

    def __post_init__(self) -> None:
        check_slot(self.home)
        check_slot(self.anchor, -1)


@dataclass(slots=True)
class LockSlot(Lock):
    """A ``Lock`` that also keeps other transactions out of the home slot. A node sends it only to itself."""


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
    """Ask the owner of a transaction's home whether the transaction may still need its locks."""

    id: bytes
    home: int

    def __post_init__(self) -> None:
        check_slot(self.home)


@dataclass(slots=True)
class Wound:
    """Tell a transaction that others wait for it, directly or not, so that it gives way if it can."""

    id: bytes
    waiting: list[bytes]


@dataclass(slots=True)
class Wait:
    """Queue a blocking command for keys, or keep its place in the queue. The attempt that found nothing still holds the
    keys' locks."""

    token: bytes
    db: int
    keys: list[bytes]
    command: str
    missed: bool  #: the attempt has skipped a key that was reserved for another client


@dataclass(slots=True)
class Unwait:
    """Remove a blocking command from the queues of its keys."""

    token: bytes


@dataclass(slots=True)
class Submit:
    """Coordinate the request of another node's client, and send the outcome in a ``Finished``."""

    token: bytes
    request: Request


@dataclass(slots=True)
class Cancel:
    """Cancel a submitted request, because its client has left or was unblocked."""

    token: bytes
    error: bool


@dataclass(slots=True)
class Kill:
    """Stop the scripts that have run for longer than ``busy-reply-threshold``, and answer whether there were any."""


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


type Message = (
    Lock | Run | Release | Known | Wound | Wait | Unwait | Submit | Cancel | Kill | Mark | Listen | Adjust | Track
    | AboutScans
)  # fmt: skip


# ---- answers


@dataclass(slots=True)
class Done:
    """The message has had its effect."""


@dataclass(slots=True)
class Locked:
    """The keys of a ``Lock`` are locked."""

    grant: Grant


@dataclass(slots=True)
class Ran:
    """The steps of a ``Run`` have run, with these replies."""

    replies: list[bytes]


@dataclass(slots=True)
class Truth:
    """The answer to a message that asks a yes-or-no question."""

    yes: bool


@dataclass(slots=True)
class Queued:
    """The message was accepted, and a notice will bring its result."""

    #: The ID and home of each transaction that holds a wanted lock.
    holders: list[tuple[bytes, int]] = field(default_factory=list)


@dataclass(slots=True)
class Busy:
    """Another transaction has locked the keys."""


@dataclass(slots=True)
class Later:
    """The node cannot serve the message now, or was not reached."""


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


# The remaining answers are never sent: the sender of a message makes them up when it gets no real answer.


@dataclass(slots=True)
class Refused:
    """The other node denies this node access, with this error."""

    reply: bytes


@dataclass(slots=True)
class Unknown:
    """The connection was lost after the message had been sent."""


@dataclass(slots=True)
class Silent:
    """The node has not answered in time."""

    node: str | None


type Answer = Done | Locked | Ran | Truth | Queued | Busy | Later | Ask | Changed | Lost | Refused | Unknown | Silent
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


type Notice = Granted | Woken | Finished
