"""Queueing and running transactions (MULTI, EXEC, WATCH)."""

from itertools import islice
from typing import TYPE_CHECKING, Any

from ...errors import ReplyError
from ...resp.encoder import LARGE, QUEUED_BYTES, respond
from ...resp.replies import Encoded, EncodedParts, NullArray
from ..dispatch import Commands
from ..keys.databases import Databases
from ..observers.watch import Watches, has_expired
from ..ports import NestedCalls
from ..sharding.sharding import Sharding
from ..statistics.instruments import Instruments
from .access_control import Access
from .limits import ClientLimits

if TYPE_CHECKING:
    from collections.abc import Iterable

    from ...declaration.parsing import Body
    from ...declaration.spec import Command
    from ..session import Session


def separate_replies(replies: list[bytes | EncodedParts]) -> list[Encoded | EncodedParts]:
    """The reply to a large EXEC. Its elements stay apart, so that COMMANDLOG can measure each."""
    return [Encoded(reply) if isinstance(reply, bytes) else reply for reply in replies]


class QueuedFailure(ReplyError):
    """The error of a command inside a transaction, with that command's words."""

    def __init__(self, text: str, words: list[bytes]) -> None:
        super().__init__(text)
        self.words = words


def queued_failures(
    queue: list[tuple[Command, list[bytes]]], replies: list[bytes | EncodedParts]
) -> list[QueuedFailure]:
    """The errors among the replies of a transaction."""
    return [
        QueuedFailure(reply[1:-2].decode(errors="replace"), queue[index][1])
        for index, reply in enumerate(replies)
        if isinstance(reply, bytes) and reply.startswith(b"-")
    ]


class Transactions:
    """Implements MULTI, EXEC and WATCH on one node. Each session holds its own queue and watched keys."""

    __slots__ = ("_access", "_commands", "_databases", "_inside", "_instruments", "_limits", "_sharding", "_watches")

    def __init__(
        self,
        sharding: Sharding,
        databases: Databases,
        instruments: Instruments,
        limits: ClientLimits,
        access: Access,
        watches: Watches,
        commands: Commands,
    ) -> None:
        self._sharding = sharding
        self._databases = databases
        self._instruments = instruments
        self._limits = limits
        self._access = access
        self._watches = watches
        self._commands = commands
        self._inside: NestedCalls | None = None  #: created at the first EXEC, if there is a fast path

    def watch(self, session: Session, keys: Iterable[bytes]) -> None:
        """Watch keys of the session's database until EXEC, DISCARD or UNWATCH."""
        self._watches.add(session, keys)
        if session.names_bytes:
            self._limits.weigh(session)

    def unwatch(self, session: Session) -> None:
        """Remove a session's watches."""
        if session.watching:
            had_counted_bytes = session.names_bytes
            self._watches.remove(session)
            if had_counted_bytes:
                self._limits.weigh(session)
        session.watch_broken = False
        self._sharding.unwatch(session)

    def enqueue(self, session: Session, requests: list[list[bytes]], at: int) -> int:
        """On a node that skips checks, queue requests from index ``at`` that need no gates. Returns the next index."""
        queue = session.queue
        if queue is None or session.queue_broken or session.watch_broken:
            return at
        if session.restricted or not session.queues_on_fast_path:
            return at
        look_up, routes = self._commands.look_up, self._commands.routes if self._sharding.routing else None
        start, size = at, 0
        for words in islice(requests, at, None):
            command = look_up(words)
            if command is None or not command.queueable or not command.fewest <= len(words) <= command.most:
                break
            if routes is not None and command.routed and not routes.stays(session, command, words):
                break
            queue.append((command, words))
            size += sum(map(len, words))
            at += 1
        if at > start:
            session.last_command = queue[-1][0].name
            session.queue_bytes += size
            session.out.append(QUEUED_BYTES * (at - start))
            self._limits.bound_input(session)
        return at

    def execute(self, session: Session) -> Any:
        """Run the queued commands for EXEC. Returns their replies, or a null array if a watched key has changed. Raises
        ReplyError."""
        queue = session.queue
        if queue is None:
            raise ReplyError("ERR EXEC without MULTI")
        had_errors, watch_broken = session.queue_broken, self.is_watch_broken(session)
        self.end(session)
        if had_errors:
            raise ReplyError("EXECABORT Transaction discarded because of previous errors.")
        if watch_broken:
            return NullArray
        if self._inside is None:
            self._inside = self._commands.nested_calls()
        if self._inside is not None:
            replies = self._inside.execute(session, queue, self.run_queued)
        else:
            replies = [self.run_queued(session, command, words) for command, words in queue]
        if session.is_primary:  # A primary gets no replies, but errors show that the data have diverged.
            return queued_failures(queue, replies)
        joined = [reply for reply in replies if isinstance(reply, bytes)]
        if len(joined) < len(replies) or sum(map(len, joined)) >= self._instruments.large_reply:
            return separate_replies(replies)
        return Encoded(b"*%d\r\n%b" % (len(replies), b"".join(joined)))

    def run_queued(
        self, session: Session, command: Command, words: list[bytes], run: Body | None = None
    ) -> bytes | EncodedParts:
        """Run one queued command if it is still permitted. Returns its reply in the client's current protocol,
        and in parts if it has a string that is too large to copy."""
        reply = self._access.refuse_queued(session, command, words) or self._commands.call_inside(command, words, run)
        parts: list[bytes] = []
        respond(parts, reply, session.resp3)
        return EncodedParts(parts) if len(parts) > 1 and max(map(len, parts)) > LARGE else b"".join(parts)

    def end(self, session: Session) -> None:
        """Leave MULTI and remove the watches."""
        session.queue = None
        session.queue_broken = False
        session.queue_bytes = 0
        self.unwatch(session)
        session.asking = False
        session.refresh()

    def is_watch_broken(self, session: Session) -> bool:
        """Whether a watched key was touched, or has expired since WATCH."""
        if session.watch_broken or not session.watching:
            return session.watch_broken
        return any(
            not had_expired and has_expired(self._databases.open(index), key)
            for (index, key), had_expired in session.watching.items()
        )
