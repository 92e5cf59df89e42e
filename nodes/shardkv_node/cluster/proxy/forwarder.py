"""Runs the plans of ``cluster-proxy``. ``shardkv.cluster.proxy`` decides what is sent to which node.

A request that no node can serve, during a migration or failover, is retried for up to two node timeouts plus ten
seconds. A write that a failed node may have executed is not resent; the client is disconnected, as if it had been
connected to that node.

A plan may stand for several requests of a pipeline, so an error for one of its remote requests goes to the plan, never
straight to the client.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from shardkv.cluster.proxy.remote_requests import Pause, Plan, RemoteRequest, Verdict, is_refusal, judge, node_named

from ...process.tasks import contained, start_task
from .links import Delivery, Link, LinkProtocol
from .pool import Pool

if TYPE_CHECKING:
    from shardkv.cluster.topology.nodes import Node, NodeId
    from shardkv.cluster.topology.view import ClusterView
    from shardkv.config import Config
    from shardkv.state.session import Session
    from shardkv.state.statistics.stats import Stats

    from ...clients.reactor import Reactor
    from ..dialling import Dialler

#: Seconds between retries of waiting requests.
LOOK_SECONDS: Final = 0.02
#: The most unsent bytes per link. Further requests wait here.
BACKLOG_MAX: Final = 64 * 1024 * 1024
#: Seconds allowed for elections, however short the node timeout is.
ELECTIONS_SECONDS: Final = 10.0
#: Redirections that are followed at once; then the cluster gets time to agree.
AT_ONCE: Final = 3
_UNBLOCKED: Final = b"-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"
_DOWN: Final = b"-CLUSTERDOWN The cluster is down\r\n"
#: What stands for requests that are encoded already, by whether they are repeatable.
_ENCODED: Final = (RemoteRequest(()), RemoteRequest((), repeatable=True))


@dataclass(slots=True, eq=False)
class _Job:
    """One client request. ``done`` gets the reply, or None if the outcome is unknown."""

    plan: Plan
    session: Session
    protocol: LinkProtocol
    done: Callable[[bytes | None], None]
    replies: list[bytes] = field(default_factory=list)
    open: int = 0
    over: bool = False
    alone: bool = False  #: the client has disconnected: only ``owed`` requests are sent
    until: float | None = None  #: the deadline for pauses
    waits_at: Link | None = None  #: its own connection
    nothing: bytes = b""  #: while it is blocked on this node: the reply if it is unblocked
    unblocked: bytes = b""  #: the option of CLIENT UNBLOCK, once it has got one

    def sender_of(self, place: int) -> Session:
        """Return the client, which is the same for all requests."""
        return self.session


@dataclass(slots=True, eq=False, kw_only=True)
class _PendingRequest(Delivery):
    """One of a job's remote requests."""

    job: _Job
    place: int  #: the index of its reply in the step
    redirected: int = 0
    private: bool = False  #: its keys are locked, so it waits on the client's own connection
    until: float | None = None  #: the deadline for retries
    refusal: bytes = _DOWN


class RequestForwarder:
    """Runs the plans of all clients."""

    def __init__(
        self,
        reactor: Reactor,
        config: Config,
        stats: Stats,
        views: Callable[[], ClusterView],
        dialler: Dialler,
        log: Callable[[str, str], None],
    ) -> None:
        self.watching: dict[Session, dict[NodeId, list[tuple[int, bytes]]]] = {}  #: see ``ForwarderPort``
        self._reactor = reactor
        reactor.send_forwarded = self._flush
        self._config = config
        self._stats = stats
        self._views = views
        self.pool = Pool(reactor, views, dialler, self.watching)
        self._log = log
        self._jobs: dict[Session, _Job] = {}
        self._later: list[tuple[float, _Job, Callable[[], None]]] = []
        self._given: dict[Link, None] = {}  #: links with data to send
        self._wake = trio.Event()

    # ---- for the engine

    def carry(self, session: Session, plan: Plan, done: Callable[[bytes | None], None]) -> None:
        """Run a plan for a client. ``done`` is called once, unless the client disconnects first."""
        job = self._jobs[session] = _Job(plan, session, LinkProtocol(session.resp3, session.db.index), done)
        self._advance(job, None)
        self._reactor.note_forwarded(session)

    def has_room(self, node: Node, resp3: bool, database: int) -> bool:
        """See ``ForwarderPort``."""
        return not node.failing and self.pool.shared(node, LinkProtocol(resp3, database)).backlog <= BACKLOG_MAX

    def carry_encoded(
        self,
        node: Node,
        resp3: bool,
        database: int,
        requests: list[bytes],
        repeatable: bool,
        sender_of: Callable[[int], Session],
        returned: Callable[[list[bytes], bool], list[Session]],
    ) -> None:
        """See ``ForwarderPort``."""
        link = self.pool.shared(node, LinkProtocol(resp3, database))
        link.give_encoded(
            Delivery(_ENCODED[repeatable], partial(self._returned_encoded, returned), sender_of), requests
        )
        link.used = trio.current_time()
        link.flush()

    def _returned_encoded(
        self, returned: Callable[[list[bytes], bool], list[Session]], sent: Delivery, replies: list[bytes] | None
    ) -> None:
        self._reactor.send_at_once(returned(sent.replies, sent.left))

    def disconnect(self, session: Session) -> None:
        """Cancel a disconnected client's waits on other nodes."""
        job = self._jobs.pop(session, None)
        if job is not None:
            job.alone = True
        self.watching.pop(session, None)
        self.pool.disconnect(session)

    def forget(self, session: Session, node: NodeId) -> None:
        """Clear a client's WATCH state on a node."""
        link = self.pool.kept(session, node)
        if link is not None:
            link.tell((b"UNWATCH",))

    def remembers(self, session: Session, node: NodeId) -> int:
        """The ID of a client's dedicated connection to a node, or 0 if it is closed."""
        link = self.pool.kept(session, node)
        return 0 if link is None else int(link.client_id or 0)

    def unblock(self, session: Session, *, error: bool) -> bool:
        """Unblock a client on the node where it is blocked. False if it is not blocked."""
        job = self._jobs.get(session)
        if job is None or not (job.nothing or job.waits_at):
            return False
        if not job.unblocked:
            job.unblocked = b"ERROR" if error else b"TIMEOUT"
            self._unblock(job)
        return True

    def _unblock(self, job: _Job) -> None:
        """Repeated until the job is over: its request may not have reached the other node yet."""
        if job.over or job.alone:
            return
        if job.nothing and not job.open:  # it is blocked on this node, except while it polls
            self._end(job, _UNBLOCKED if job.unblocked == b"ERROR" else job.nothing)
            return
        if (its_own := job.waits_at) is not None and its_own.client_id:
            words = (b"CLIENT", b"UNBLOCK", its_own.client_id, job.unblocked)
            self.pool.shared(its_own.node, its_own.protocol).tell(words)
        self._wait(job, partial(self._unblock, job), 0)

    # ---- plans

    def _advance(self, job: _Job, replies: list[bytes] | None) -> None:
        """Take a plan one step further."""
        if job.over:
            return
        try:
            step = next(job.plan) if replies is None else job.plan.send(replies)
        except StopIteration as end:
            self._end(job, end.value)
            return
        except Exception as fault:  # a bad reply must only affect the requesting client
            self._log("warning", f"{job.session.last_command} by cluster-proxy: {type(fault).__name__}: {fault}")
            self._end(job, None)
            return
        if isinstance(step, Pause):
            self._pause(job, step)
            return
        if not step:
            self._advance(job, [])
            return
        job.waits_at = None
        job.replies = [b""] * len(step)
        job.open = len(step)
        for place, remote in enumerate(step):
            self._send(_PendingRequest(remote, self._returned, job.sender_of, job=job, place=place))

    def _pause(self, job: _Job, pause: Pause) -> None:
        if job.alone:
            job.over = True
            return
        now = trio.current_time()
        job.until = job.until or now + self._retry_seconds
        job.nothing = pause.nothing
        if job.unblocked and job.nothing:
            self._unblock(job)
        elif now > job.until:
            self._end(job, _DOWN)
        else:
            self._wait(job, lambda: self._advance(job, []), pause.seconds)

    def _end(self, job: _Job, reply: bytes | None) -> None:
        job.over = True
        if self._jobs.get(job.session) is job:
            del self._jobs[job.session]
        job.plan.close()
        if not job.alone:
            if reply is _DOWN or reply is _UNBLOCKED:  # Another node has counted any other error.
                self._stats.count_if_error(reply)
            job.done(reply)

    @property
    def _retry_seconds(self) -> float:
        """How long to retry. A failover takes a node timeout and an election, or two if the first has no winner."""
        return 2 * self._config.cluster_node_timeout / 1000 + ELECTIONS_SECONDS

    # ---- remote requests

    def _send(self, remote: _PendingRequest) -> None:
        """Send a request to the node that is now responsible for it."""
        asked = remote.remote
        if remote.job.alone and not asked.owed:
            remote.job.over = True
            return
        view = self._views()
        to = remote.to or asked.node or view.owners[asked.slot]
        node = None if to is None else view.nodes.get(to)
        if node is None or node.failing:
            remote.to, remote.asking = "", False
            self._unreachable(remote)
            return
        job = remote.job
        if not asked.repeatable:
            job.session.written_to[node.id] = asked.slot if asked.slot >= 0 else node.slots.bit_length() - 1
        if asked.private or remote.private:
            link = job.waits_at = self.pool.private(job.session, node, job.protocol)
            job.nothing = b""
        else:
            link = self.pool.shared(node, job.protocol)
        if link.backlog > BACKLOG_MAX:
            self._refused(remote)
            return
        remote.to = node.id
        remote.replies.clear()
        link.give(remote)
        self._given[link] = None

    def _returned(self, delivery: Delivery, replies: list[bytes] | None) -> None:
        """Handle a request's replies, or the loss of its connection."""
        assert isinstance(delivery, _PendingRequest)
        job, remote = delivery.job, delivery.remote
        if job.over:
            return
        asked, delivery.to, delivery.asking = delivery.to, "", False
        if replies is None:
            if delivery.refused_for:
                self._answered(delivery, connection_refused(delivery.refused_for))
            elif delivery.left and not remote.repeatable:
                self._end(job, None)
            else:
                self._unreachable(delivery)
            return
        verdict, reply = judge(remote, replies)
        if verdict is Verdict.DONE:
            self._answered(delivery, reply)
            return
        delivery.refusal = reply
        if verdict is Verdict.ALONE:
            delivery.private = True
            self._send(delivery)
            self._flush()
            return
        if verdict is not Verdict.LATER and delivery.redirected < AT_ONCE:
            node = node_named(self._views(), reply, asked)
            if node is not None:
                delivery.redirected += 1
                delivery.to, delivery.asking = node.id, verdict is Verdict.ASK
                self._send(delivery)
                self._flush()
                return
        self._refused(delivery)

    def _answered(self, remote: _PendingRequest, reply: bytes) -> None:
        job = remote.job
        if not is_refusal(reply):
            job.until = None
        job.replies[remote.place] = reply
        job.open -= 1
        if not job.open:
            self._advance(job, job.replies)
            self._flush()

    def _unreachable(self, remote: _PendingRequest) -> None:
        """``_refused`` for a request that has to wait for an election, which no client that has left does."""
        self._refused(remote)
        if remote.remote.node is None and self._reactor.has_left(remote.job.session):
            self._reactor.close(remote.job.session)

    def _refused(self, remote: _PendingRequest) -> None:
        """Retry a request that no node can serve now. One for a specific node returns to the plan instead."""
        if remote.remote.node is not None:
            self._wait(remote.job, partial(self._return_to_plan, remote), 0)
            return
        now = trio.current_time()
        remote.until = remote.until or now + self._retry_seconds
        if now > remote.until:
            self._answered(remote, remote.refusal)
            return
        remote.redirected = 0
        self._wait(remote.job, partial(self._try_again, remote), 0)

    def _try_again(self, remote: _PendingRequest) -> None:
        if not remote.job.over:
            self._send(remote)

    def _return_to_plan(self, remote: _PendingRequest) -> None:
        if not remote.job.over:
            self._answered(remote, b"")

    def _flush(self) -> None:
        """Send the data queued on the links."""
        while self._given:
            given, self._given = self._given, {}
            for link in given:
                link.used = trio.current_time()
                link.flush()

    # ---- time

    def _wait(self, job: _Job, then: Callable[[], None], seconds: float) -> None:
        """Continue after at least ``seconds``."""
        if not self._later:
            self._wake.set()
        self._later.append((trio.current_time() + max(seconds, LOOK_SECONDS), job, then))

    def start(self, nursery: trio.Nursery) -> None:
        """Begin to serve."""
        self.pool.start(nursery)
        start_task(nursery, "Retrying forwarded requests", self._retry)

    async def _retry(self) -> None:
        while True:
            if not self._later:
                self._wake = trio.Event()
                await self._wake.wait()
            await trio.sleep(LOOK_SECONDS)
            self._try_later()
            self._reactor.flush_woken()

    def _try_later(self) -> None:
        now = trio.current_time()
        due = [(job, then) for at, job, then in self._later if at <= now]
        self._later = [waiting for waiting in self._later if waiting[0] > now]
        for job, then in due:
            with contained("Retrying forwarded requests", partial(self._abandon, job)):
                then()
        self._flush()

    def _abandon(self, job: _Job) -> None:
        if not job.over:
            self._end(job, None)


def connection_refused(reply: bytes) -> bytes:
    """The client's error when another node has refused this node's connection."""
    if reply.startswith(b"-BUSY"):
        return reply
    if reply.startswith(b"-ERR max number of clients"):
        return b"-ERR cluster-proxy: another node accepts no more connections: " + reply[1:]
    return b"-ERR cluster-proxy: another node rejected this node's masteruser and masterauth: " + reply[1:]
