"""MULTI's end: what EXEC runs, when it does not, and the watches that decide."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Any

from ...cluster.proxy.plans import OF_ALL_SHARDS
from ...engine.lane import make_inside
from ...errors import ReplyError
from ...resp.encoder import QUEUED_BYTES, encode
from ...resp.replies import Encoded, NullArray
from ..observers.watch import has_expired

if TYPE_CHECKING:
    from collections.abc import Iterable

    from ...declaration.spec import Command
    from ...engine.engine import Engine
    from ...engine.lane.inside import Inside
    from ..session import Session


class Transactions:
    """The transactions of one engine's sessions; each holds its own queue and what it watches."""

    __slots__ = ("_engine", "_inside")

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._inside: Inside | None = None  #: the queue's way to the compiled data plane

    def watch(self, session: Session, keys: Iterable[bytes]) -> None:
        """Watch keys of the session's database until EXEC, DISCARD or UNWATCH."""
        self._engine.watches.add(session, keys)
        if session.names_bytes:
            self._engine.limits.weigh(session)
        self._engine.refresh_calm()

    def unwatch(self, session: Session) -> None:
        """Forget what a session watches."""
        if session.watching:
            weighed = session.names_bytes
            self._engine.watches.remove(session)
            if weighed:
                self._engine.limits.weigh(session)
            self._engine.refresh_calm()
        session.watch_broken = False
        if self._engine.proxy is not None:
            self._engine.proxy.unwatch(session)

    def enqueue(self, session: Session, requests: list[list[bytes]], at: int) -> int:
        """Queue requests from ``at`` on to which no gate could object, on a calm node; how far that goes."""
        queue = session.queue
        if queue is None or session.queue_broken or session.watch_broken or not session.plain_but_for_queue:
            return at
        engine = self._engine
        look_up, routes = engine.look_up, engine.routes if engine.routing else None
        start, size = at, 0
        for words in islice(requests, at, None):
            command = look_up(words)
            if command is None or not command.queueable or not command.fewest <= len(words) <= command.most:
                break
            if (
                routes is not None
                and (command.keys or command.name in OF_ALL_SHARDS)
                and routes.refusal(session, command, words) is not None
            ):
                break
            queue.append((command, words))
            size += sum(map(len, words))
            at += 1
        if at > start:
            session.last_command = queue[-1][0].name
            session.queue_bytes += size
            session.out.append(QUEUED_BYTES * (at - start))
            engine.limits.bound_input(session)
        return at

    def execute(self, session: Session) -> Any:
        """EXEC: run the queue as one; the replies, or a null array if a watch is broken. Raises ReplyError."""
        queue = session.queue
        if queue is None:
            raise ReplyError("ERR EXEC without MULTI")
        engine = self._engine
        spoilt, broken = session.queue_broken, self.is_watch_broken(session)
        self.end(session)
        if spoilt:
            raise ReplyError("EXECABORT Transaction discarded because of previous errors.")
        if broken:
            return NullArray
        if self._inside is None:
            self._inside = make_inside(engine)
        if self._inside is not None:
            replies = self._inside.execute(session, queue, self._carry_out)
        else:
            replies = [self._carry_out(session, command, words) for command, words in queue]
        if session.is_primary:  # nobody reads them, but errors are a matter between the two
            return [ReplyError(reply[1:-2].decode(errors="replace")) for reply in replies if reply.startswith(b"-")]
        if sum(map(len, replies)) >= engine.observer.large_reply:
            return list(map(Encoded, replies))  # the observer looks at each
        return Encoded(b"*%d\r\n%b" % (len(replies), b"".join(replies)))

    def _carry_out(self, session: Session, command: Command, words: list[bytes]) -> bytes:
        """One of the queue, unless the right to it has gone since; its reply in the protocol that is spoken then."""
        engine = self._engine
        reply = engine.access.refuse_queued(session, command, words) or engine.call_inside(command, words)
        return encode(reply, session.resp3)

    def end(self, session: Session) -> None:
        """Leave MULTI and forget the watches."""
        session.queue = None
        session.queue_broken = False
        session.queue_bytes = 0
        self.unwatch(session)
        session.asking = False
        session.refresh()

    def is_watch_broken(self, session: Session) -> bool:
        """Whether a watched key was touched, or has expired since WATCH."""
        return session.watch_broken or any(
            not had_expired and has_expired(self._engine.databases.open(index), key)
            for (index, key), had_expired in session.watching.items()
        )
