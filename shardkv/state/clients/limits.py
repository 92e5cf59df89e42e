"""Limits on client memory: output buffers, query buffers and ``maxmemory-clients``.

The node calls ``weigh`` whenever a buffer changes. All sizes are bytes.
"""

from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, Final

from ...observation.recent_maximum import RecentMaximum
from ..session import SESSION_BYTES
from .output_memory import OutputMemory

if TYPE_CHECKING:
    from ...config import Config
    from ..batch_time import BatchTime
    from ..session import Session
    from ..statistics.stats import Stats
    from ..world import World

#: The overhead of a queued request, and of each argument.
REQUEST_BYTES: Final = 90
WORD_BYTES: Final = 40
#: What a request in MULTI takes in addition. It is counted once the queue has so many requests, or bytes of arguments.
_QUEUED_BYTES: Final = 64
_LONG_QUEUE: Final = 32
_LONG_QUEUE_BYTES: Final = 1024
#: The query buffer limit before authentication.
_STRANGER_BYTES: Final = 2**20
#: The effective minimum of ``maxmemory-clients``.
_LEAST: Final = 128 * 1024


class ClientLimits:
    """The limits of one engine's clients."""

    __slots__ = (
        "_config",
        "_largest_input",
        "_largest_output",
        "_queues",
        "_sessions",
        "_stats",
        "_time",
        "_weights",
        "_world",
        "output",
        "total",
    )

    def __init__(
        self, config: Config, world: World, time: BatchTime, stats: Stats, sessions: dict[int, Session]
    ) -> None:
        self._config = config
        self._world = world
        self._time = time
        self._stats = stats
        self._sessions = sessions
        self._weights: dict[Session, int] = {}  #: only clients with non-empty buffers
        #: for the clients with a long queue in MULTI: the queue's id, how many requests are counted, and their overhead
        self._queues: dict[Session, tuple[int, int, int]] = {}
        self.total = 0  #: of all buffers, as if clients shared no output
        self.output = OutputMemory()
        self._largest_input, self._largest_output = RecentMaximum(), RecentMaximum()

    # ---- one client

    def output_exceeded(self, session: Session, now: float) -> bool:
        """Whether unread output is at the hard limit of the client's class, or has been at the soft one for too long;
        ``now`` in seconds."""
        hard, soft, seconds = self._output_limits(session)
        if hard and session.unsent >= hard:
            return True
        if not soft or session.unsent < soft:
            session.soft_limit_since = None
            return False
        if session.soft_limit_since is None:
            session.soft_limit_since = now
        return now - session.soft_limit_since > seconds

    def _output_limits(self, session: Session) -> tuple[int, int, int]:
        """Hard and soft limit of the client's class, and for how many seconds it may be at the soft one."""
        kind = "normal" if session.kind == "master" else session.kind
        if kind == "normal" and session.unlimited:
            return 0, 0, 0
        hard, soft, seconds = self._config.client_output_buffer_limit[kind]
        if hard and kind == "replica":
            hard = max(hard, self._config.repl_backlog_size)  # a partial resynchronization must fit
        return hard, soft, seconds

    def admits(self, session: Session, size: int) -> bool:
        """Whether this much more output stays below the hard limit. If not, the client is closed. Replicas are checked
        only on unsent output."""
        hard = self._output_limits(session)[0]
        if not hard or session.unsent + size < hard or session.kind == "replica":
            return True
        self.cut_off(session)
        return False

    def cut_off(self, session: Session) -> None:
        """Close a client that exceeds its output buffer limit."""
        self._stats.output_limit_disconnections += 1
        self._world.log(
            "warning",
            f"Client id={session.id} addr={session.address} scheduled to be closed ASAP "
            "for overcoming of output buffer limits.",
        )
        self._world.close(session)

    def input_exceeded(self, session: Session) -> bool:
        """Whether a client's incomplete, waiting and queued requests exceed the query buffer limit."""
        held = session.query_pending + session.waiting_bytes + session.queue_bytes
        if held <= _STRANGER_BYTES:  # also the option's minimum
            return False
        too_much = held > self._config.client_query_buffer_limit and not session.unlimited
        return not session.is_primary and (too_much or not session.authenticated)

    @staticmethod
    def hold(session: Session, requests: Iterable[list[bytes]]) -> None:
        """Account for requests added to ``session.waiting``."""
        session.waiting_bytes += sum(
            REQUEST_BYTES + sum(map(len, words)) + WORD_BYTES * len(words) for words in requests
        )

    def bound_input(self, session: Session) -> bool:
        """Close a client that exceeds the query buffer limit. Returns whether it is closed."""
        self.weigh(session)
        if session.closed or not self.input_exceeded(session):
            return session.closed
        self._stats.query_limit_disconnections += 1
        self._world.log(
            "warning", f"Closing client that reached max query buffer length: id={session.id} addr={session.address}"
        )
        self._world.close(session)
        return True

    # ---- all clients

    def weigh(self, session: Session) -> None:
        """Update the total after a client's buffers have changed."""
        if session.closed:
            return
        weight = session.unsent + session.query_pending + session.waiting_bytes + session.queue_bytes
        weight += session.names_bytes
        if session.queue_bytes >= _LONG_QUEUE or self._queues:
            weight += self._queue_overhead(session)
        self.total += weight - self._weights.get(session, 0)
        if weight:
            self._weights[session] = weight
            session.notable.add(session)
            self._note_buffers(session)
        else:
            self._weights.pop(session, None)

    def _note_buffers(self, session: Session) -> None:
        if session.query_pending:
            self.note_input(session.query_pending)
        if session.unsent:
            self._largest_output.note(session.unsent, self._time.now // 1000)

    def note_input(self, size: int) -> None:
        """A client's query buffer holds this much, if only for a moment."""
        self._largest_input.note(size, self._time.now // 1000)

    def largest_buffers(self, notable: Collection[Session]) -> tuple[int, int]:
        """The largest query buffer and the largest output buffer of the last seconds. ``notable``: the clients that
        have a buffer now."""
        now = self._time.now // 1000
        return (
            max([self._largest_input.at(now), *(session.query_pending for session in notable)]),
            max([self._largest_output.at(now), *(session.unsent for session in notable)]),
        )

    def _queue_overhead(self, session: Session) -> int:
        """What the objects of the requests in MULTI take beside the bytes of their arguments."""
        queue = session.queue
        known, counted, size = self._queues.pop(session, (0, 0, 0))
        if queue is None or (len(queue) < _LONG_QUEUE and session.queue_bytes < _LONG_QUEUE_BYTES):
            return 0
        if known != id(queue) or counted > len(queue):
            counted = size = 0
        size += sum(_QUEUED_BYTES + REQUEST_BYTES + WORD_BYTES * len(words) for _, words in queue[counted:])
        self._queues[session] = id(queue), len(queue), size
        return size

    def _weigh_queues(self) -> None:
        """EXEC and DISCARD do not call ``weigh``, which would cost every transaction time."""
        for session in list(self._queues):
            self.weigh(session)

    def memory(self) -> int:
        """The memory of the buffers of all clients but replicas. Output that they share counts once."""
        self._weigh_queues()
        weights = self._weights.items()
        input_bytes = sum(max(0, weight - session.unsent) for session, weight in weights if not session.is_replica)
        return input_bytes + self.output.measure()

    def forget(self, session: Session) -> None:
        """Drop a disconnected client."""
        self._note_buffers(session)
        self.total -= self._weights.pop(session, 0)
        self._queues.pop(session, None)

    @property
    def most(self) -> int:
        """The limit for all clients together, or 0 for none."""
        limit = self._config.maxmemory_clients
        if limit < 0:
            limit = self._config.maxmemory * -limit // 100
        return max(limit, _LEAST) if limit else 0

    def evicted(self) -> Session | None:
        """The largest evictable client if the limit is exceeded, or None."""
        self._weigh_queues()
        most = self.most
        excess = self.total + SESSION_BYTES * len(self._sessions) - most
        if not most or excess <= 0:
            return None
        if excess <= sum(weight for session, weight in self._weights.items() if not _counts(session)):
            return None
        candidates = [session for session in self._sessions.values() if _may_be_evicted(session)]
        return max(candidates, key=lambda session: self._weights.get(session, 0), default=None)

    def evict(self) -> None:
        """Close the largest clients while all together take too much memory (``maxmemory-clients``)."""
        while (session := self.evicted()) is not None:
            self._stats.evicted_clients += 1
            self._world.log("notice", f"Evicting client: id={session.id} addr={session.address}")
            self._world.close(session)


def _counts(session: Session) -> bool:
    """Whether ``maxmemory-clients`` applies: not to replicas and other nodes."""
    return not session.unlimited and session.kind in ("normal", "pubsub")


def _may_be_evicted(session: Session) -> bool:
    return _counts(session) and not (session.no_evict or session.closed)
