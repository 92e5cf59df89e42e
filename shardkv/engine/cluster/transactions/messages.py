"""What nodes say to each other about transactions. Each message is a msgpack array that begins with its kind.

Messages are the arguments of the command ``_TXN``, whose reply has an answer for each. That command never waits: what
takes time is answered with QUEUED, and later with a *notice*, a push on the same connection.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, NamedTuple, TypeAlias

Message: TypeAlias = Sequence[Any]
Answer: TypeAlias = Sequence[Any]
Words: TypeAlias = list[bytes]
#: A watched key, its database, and the node and the connection that watch it.
Watch: TypeAlias = tuple[bytes, int, str, int]

# ---- messages; the method of the same name describes the fields
LOCK: Final = 0  #: ``Participant.lock``
RUN: Final = 1  #: ``Participant.run``
RELEASE: Final = 2  #: ``Participant.release``
KNOWN: Final = 3  #: ``Machine._known``
WOUND: Final = 4  #: ``Machine._wound``
WAIT: Final = 5  #: ``Waiters.wait``
UNWAIT: Final = 6  #: ``Waiters.unwait``
SUBMIT: Final = 7  #: ``Machine._submit``
CANCEL: Final = 8  #: ``Machine._cancel``
KILL: Final = 9  #: ``Machine._kill``
MARK: Final = 10  #: ``Machine._mark``
LISTEN: Final = 11  #: ``Relay.listen``
TRACK: Final = 12  #: ``Relay.track``
SCANS: Final = 13  #: ``Scans.describe``
ADJUST: Final = 14  #: ``Relay.adjust``

# ---- answers
DONE: Final = 0
QUEUED: Final = 1  #: a notice follows; for a lock, with the transactions that hold it and their homes
BUSY: Final = 2  #: locked by another transaction
LATER: Final = 3  #: this node cannot serve it now, or was not reached
ASK: Final = 4  #: the keys that follow belong to the target of their slot's migration
CHANGED: Final = 5  #: a watched key has changed
LOST: Final = 6  #: the locks are gone, or the step differs from the one that was logged
OUTDATED: Final = 7  #: the node runs a release without transactions
REFUSED: Final = 8  #: the node does not let this one in; an error reply follows
UNKNOWN: Final = 9  #: the connection was lost after the message had been sent
SILENT: Final = 10  #: the node that follows has not answered in time

# ---- notices, each with the token of the task that waits for it
GRANTED: Final = 0
WOKEN: Final = 1
FINISHED: Final = 2

#: The limits of one transaction: its keys, the bytes of its requests, and those of the values that one command copies.
KEYS_MAX: Final = 100_000
BYTES_MAX: Final = 64 * 1024 * 1024


class Source(NamedTuple):
    """The code of a script, or of a function's library."""

    name: str  #: the SHA-1, or the function's name
    code: bytes
    flags: int  #: ``ScriptFlags``


class Request(NamedTuple):
    """All that a node needs to coordinate a client's request."""

    #: for each command: its name in the command table, its database, its words, and the ``Source`` of a script
    commands: list[tuple[str, int, Words, Any]]
    keys: list[bytes]  #: declared or watched
    resp3: bool
    user: bytes | None  #: the name and the rules of a restricted user
    is_exec: bool
    writes: bool  #: it may write, or relies on its locks in another way, so that they are logged
    whole: bool  #: it works on the whole keyspace
    watches: list[Watch]
    timeout: int | None  #: of a blocking command, in milliseconds; 0: none


class Lock(NamedTuple):
    """The fields of LOCK."""

    id: bytes
    home: int
    keys: list[bytes]
    whole: bool
    logged: bool
    anchor: int  #: the slot that has to be the anchor, or -1
    ticket: int  #: 0: do not queue; otherwise it is repeated in the notice
    on_demand: bool  #: the transaction is running already
    asking: bool  #: keys of importing slots are accepted
    watches: Sequence[Watch]
    waiter: bytes  #: the token of a blocking command


class Grant(NamedTuple):
    """The fields of DONE as the answer to LOCK."""

    anchor: int
    grant: int
    refusal: bytes  #: the error for writes, if the shard refuses them
    starved: bool  #: the shard is out of memory
    absent: list[bytes]  #: for a blocking command: the keys that do not exist
    reserved: list[bytes]  #: and those that are reserved for a client that has waited longer
    slots: bytes  #: with a lock on the whole shard: its slots


#: A command's name or one of those below, its database, whether the reply is RESP3, its words, and further data.
Step: TypeAlias = tuple[str, int, bool, Words, Any]
EXPORT: Final = " export"  #: the words are keys; the reply has a copy of each
MERGE: Final = " merge"  #: run the commands in the data beside copies of other shards' keys
INSTALL: Final = " install"  #: store the copies that MERGE has changed
GATHER: Final = " gather"  #: run the command that the data name, with the shards' replies to its requests so far
