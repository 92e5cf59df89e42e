"""How far replicas and logs are, and the clients that wait for it (WAIT, WAITAOF)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from ...cluster.in_sync import Copy
from ...commands import TABLE
from ...replication.stream import GETACK
from ..statistics.stats import Stats

if TYPE_CHECKING:
    from ..observers.blocking import Waiting
    from ..session import Session
    from .replication import Replication

_REPLCONF: Final = TABLE["replconf"]


class Acknowledgements:
    """What one primary has heard of its replicas, as its clients ask for it."""

    __slots__ = ("_asked", "_replication", "_stats", "_waiting", "_waits")

    def __init__(self, waiting: Waiting, replication: Replication, stats: Stats) -> None:
        self._stats = stats
        self._waiting = waiting
        self._replication = replication
        self._asked = False  #: since something has gone out
        self._waits: dict[Session, tuple[int, int, int]] = {}  #: who waits: for which offset, how many, how many logs

    def begin_round(self) -> None:
        """Something new has gone out: replicas may be asked again."""
        self._asked = False

    def forget(self, session: Session) -> None:
        """A client is gone."""
        self._waits.pop(session, None)

    def forget_all(self) -> None:
        """All waits have been ended."""
        self._waits.clear()

    def take(self, session: Session, requests: list[list[bytes]], at: int) -> int:
        """Hear the acknowledgements among what a replica has sent, from ``at`` on, until there is something else; how
        far that was. A replica says hardly anything else, and that often."""
        start = at
        for words in requests[at:]:
            match words:
                case [b"REPLCONF", b"ACK", offset]:
                    logged = b"0"
                case [b"REPLCONF", b"ACK", offset, b"FACK", logged]:
                    pass
                case _:
                    break
            if not (offset.isdigit() and logged.isdigit()):
                break
            self.acknowledged(session, int(offset), int(logged))
            at += 1
        if at > start:
            self._stats.by_command[_REPLCONF.name].calls += at - start
            session.commands += at - start
            session.last_command = _REPLCONF.name
        return at

    def acknowledged(self, session: Session, offset: int, log_offset: int) -> None:
        """REPLCONF ACK of a replica."""
        replica = session.replica
        if replica is None or replica.phase is None:
            return
        if self._replication.primary.acknowledged(replica, offset, log_offset, self._replication.now):
            self._replication.syncs.start(replica)
        if replica.copy is not None:
            self._replication.confirmed(session, Copy(*replica.copy), offset)
        self._replication.count_near()
        if self._waits:
            self.serve_waits()
        if self._replication.failover.waiting:
            self._replication.failover.look(self._replication.now)

    def wait(self, session: Session, count: int, logs: int) -> None:
        """A client waits for replicas (``logs`` -1) or for logs from now on: ask them how far they are."""
        self._waits[session] = (session.written, count, logs)
        self.ask()

    def ask(self) -> None:
        """REPLCONF GETACK to all, once for all that was written before it."""
        if self._asked and not self._replication.history.stream.pieces:
            return
        if self._replication.primary.replicas and self._replication.address is None:
            self._replication.feed_raw(GETACK)
            self._replication.flush()
            self._asked = True

    def reached(self, session: Session) -> int:
        """How many replicas have all that a client has written."""
        return self._replication.primary.reached(session.written)

    def logged(self, session: Session) -> tuple[int, int]:
        """In how many logs all that a client has written is safe: this node's (0 or 1), and replicas'."""
        here = self._replication.transport.logged_offset()
        return int(here is not None and here >= session.written), self._replication.primary.logged(session.written)

    def serve_waits(self) -> None:
        """End the waits whose replicas or logs are far enough."""
        for session, (_, count, logs) in list(self._waits.items()):
            blocked = session.blocked
            if blocked is None:
                del self._waits[session]
                continue
            reply: Any
            if logs < 0:
                reply = self.reached(session)
                enough = reply >= count
            else:
                here, there = self.logged(session)
                reply, enough = [here, there], here >= logs and there >= count
            blocked.on_timeout = reply
            if enough:
                del self._waits[session]
                self._waiting.end(session, reply)
