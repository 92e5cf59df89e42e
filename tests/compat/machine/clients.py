"""Tracks the state of the test clients, and skips requests that cannot be compared in that state."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from shardkv.commands import TABLE
from shardkv.declaration.flags import Flags

from .replies import WALKS

#: Lexicographic ranges are defined only if all scores are equal.
LEX: Final = frozenset({"ZRANGEBYLEX", "ZREVRANGEBYLEX", "ZLEXCOUNT", "ZREMRANGEBYLEX"})
#: Not sent inside MULTI: later replies depend on a random choice or a cursor, queued arguments have an extra reference,
#: or the command may reply twice.
ALONE: Final = WALKS | {"SPOP", "OBJECT|REFCOUNT", "CLIENT|TRACKING"}
SUBSCRIBING: Final = frozenset({"SUBSCRIBE", "UNSUBSCRIBE", "PSUBSCRIBE", "PUNSUBSCRIBE", "SSUBSCRIBE", "SUNSUBSCRIBE"})
#: Commands after which there may be keys in other databases.
SCATTERING: Final = frozenset({"SELECT", "MOVE", "SWAPDB", "COPY"})


@dataclass
class Worker:
    """What is known of one of the two clients."""

    queue: list[tuple[str, list[bytes]]] | None = None
    waiting: str = ""  #: the command it is blocked in
    waits_with: list[bytes] = field(default_factory=list)  #: and the words of that request
    subscribed: bool = False
    tracked: bool = False  #: it may receive invalidations
    elsewhere: bool = False  #: it may have selected another database

    @property
    def hears(self) -> bool:
        """Whether the client may receive pushes."""
        return self.subscribed or self.tracked

    def follow(self, name: str, words: list[bytes], reply: bytes) -> None:
        """Update the state from a request and its raw reply."""
        if may_wait(name) and not reply:
            self.waiting, self.waits_with = name, words
        if name in SUBSCRIBING:
            self.subscribed = True
        elif name == "CLIENT|TRACKING":
            self.tracked = True
        elif name == "RESET" and b"+RESET\r\n" in reply:
            self.subscribed = self.tracked = self.elsewhere = False
        elif name == "SELECT":
            self.elsewhere = True
        if name in ("EXEC", "DISCARD", "RESET") and not reply.startswith((b"-ERR", b"+QUEUED")):
            self.queue = None
        elif name == "MULTI" and reply == b"+OK\r\n":
            self.queue = []
        elif self.queue is not None and reply == b"+QUEUED\r\n":
            self.queue.append((name, words))

    def leaves_out(self, name: str, words: Sequence[bytes]) -> bool:
        """Whether a request cannot be compared where this client is now."""
        if self.waiting:
            return True
        if name == "PSUBSCRIBE" and b"*" in words:
            return True  # notifications would be mixed with its replies
        if self.queue is None:
            return False
        # redis-server 7.0 delivers a client's own messages in the middle of an EXEC reply.
        to_oneself = name in ("PUBLISH", "SPUBLISH") and self.subscribed
        return name in ALONE or name in SUBSCRIBING or to_oneself or (name == "XADD" and b"*" in words)


def may_wait(name: str) -> bool:
    """Whether this command may block."""
    command = TABLE.get(name.lower())
    return command is not None and bool(command.flags & Flags.BLOCKING)


def by_name(name: str, words: Sequence[bytes]) -> bool:
    """Whether a request uses a lexicographic range."""
    return name in LEX or (name in ("ZRANGE", "ZRANGESTORE") and b"BYLEX" in map(bytes.upper, words))


def name_of(words: Sequence[bytes]) -> str:
    """The upper-case table name of a request's command. A scan with NOVALUES gets its own name."""
    first = words[0].decode("latin-1").upper() if words else ""
    if first == "HSCAN" and b"NOVALUES" in map(bytes.upper, words):
        return "HSCAN NOVALUES"
    above = TABLE.get(first.lower())
    if above is not None and above.subcommands and len(words) > 1 and words[1].lower() in above.subcommands:
        return f"{first}|{words[1].decode().upper()}"
    return first
