"""What the parts of the transaction machine share: the engine, the other nodes, and the tasks with their timers.

A task is a generator. It yields when it has to wait, and checks its condition again whenever it is resumed.
"""

from collections import deque
from collections.abc import Callable, Generator, Sequence
from functools import partial
from heapq import heappop, heappush
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ....errors import FAULTS
from ....observation.latency import QUORUM_WAIT
from ....state.faults import log_fault
from ....state.ports import Peers
from ....values.corruption import Malformed
from .messages import LATER, Answer, Message, Notice, Refused, Silent, Unknown
from .wire import decode_answers, make_packer

if TYPE_CHECKING:
    from ....cluster.topology.nodes import NodeId
    from ....cluster.topology.view import ClusterView
    from ....state.context import Context
    from ....state.session import Session

#: The return type of a function that a task calls with ``yield from``, because it may wait.
type Waits[T] = Generator[None, None, T]
type OnAnswer = Callable[[Answer], None]

#: The name of the connection that carries messages to another node, and that node's notices back.
CHANNEL: Final = "transactions"
#: Milliseconds before a node that was not ready is asked again.
RETRY_MS: Final = 20
#: Milliseconds allowed for elections, however short the node timeout is.
_ELECTIONS_MS: Final = 10_000
#: The timers of ended tasks are not cleaned up while there are fewer timers than this.
_TIMERS_KEPT: Final = 1024
#: The errors with which another node refuses this one for good, so that retrying is useless.
_FINAL_ERRORS: Final = (b"-NOPERM", b"-NOAUTH", b"-ERR cluster-proxy", b"-ERR unknown command")


class Deposed(Exception):
    """This node has become a replica, or has lost its slots or its data, so it no longer coordinates its
    transactions."""


class Task:
    """A generator that the host resumes."""

    __slots__ = ("steps", "woken")

    def __init__(self, steps: Waits[object]) -> None:
        self.steps: Waits[object] | None = steps
        self.woken = False


class _Batch(NamedTuple):
    """The words of one ``_TXN``, with the class of each message and the callback for its answer."""

    words: list[bytes]
    kinds: list[type]
    callbacks: list[OnAnswer | None]


class Host:
    """Runs tasks and carries their messages. ``serve`` and ``handle_notice`` get the messages and notices that this
    node sends to itself."""

    def __init__(
        self,
        ctx: Context,
        peers: Peers,
        serve: Callable[[Session | None, Message], Answer],
        handle_notice: Callable[[Notice], None],
    ) -> None:
        self.ctx = ctx
        self.peers = peers
        self.serve = serve
        self._handle_notice = handle_notice
        self.locks = ctx.sharding.locks
        self.ledger = ctx.sharding.ledger
        self.view: ClusterView
        self.leading = False  #: this node may lock and read keys
        self.writable = False  #: this node may write keys and change its ledger
        self.draining = False  #: this node is about to be replaced, and leaves new writes to its successor
        self.times_deposed = 0  #: how often this node has lost its role, its slots or its data
        self.route_changes = 0  #: how often the owners of slots have changed, or a connection was lost
        self.task: Task  #: the task that is running
        self.ready: deque[Task] = deque()
        self.timers: list[tuple[int, int, Task]] = []
        self.messages = 0  #: how many messages were sent to other nodes
        self._timers_max = _TIMERS_KEPT
        self._serial = 0
        self._prefix = ctx.rng.randbytes(10)
        self._outbox: dict[tuple[NodeId, str], _Batch] = {}
        #: The tasks in ``wait_until_logged``, each with the replication offset and the AOF's period that it waits for.
        self.unlogged: list[tuple[list[int], Task]] = []
        self.pack = make_packer()

    def refresh_role(self) -> None:
        """Read the node's role, which only changes between the machine's events."""
        ctx = self.ctx
        assert ctx.sharding.cluster is not None
        self.view = view = ctx.sharding.cluster.view
        readiness = ctx.readiness
        self.leading = (
            view.state == "ok"
            and view.me.is_primary
            # A replaced primary that has yet to follow its successor waits for no replica, so its log is not safe.
            and view.successor_of(view.me).id == view.myself
            and not (readiness.is_replica or readiness.loading or ctx.replication.quorum_acks.order.refusal)
            and ctx.replication.restored
        )
        self.writable = self.leading and readiness.pausing.until is None

    def make_token(self) -> bytes:
        """Return a new identifier that is unique in the cluster."""
        self._serial += 1
        return self._prefix + self._serial.to_bytes(6)

    @property
    def patience(self) -> int:
        """For how many milliseconds a request is retried: as long as ``cluster-proxy`` retries any other."""
        return 2 * self.ctx.config.cluster_node_timeout + _ELECTIONS_MS

    # ---- tasks

    def start(self, steps: Waits[object], *, first: bool = False) -> Task:
        """Add a task, behind those that are ready unless ``first``."""
        task = Task(steps)
        self.wake(task)
        self.ready.rotate(first)
        return task

    def wake(self, task: Task) -> None:
        """Have a task check its condition."""
        if not task.woken:
            task.woken = True
            self.ready.append(task)

    def run(self) -> None:
        """Resume the woken tasks, until all of them wait."""
        ready = self.ready
        while ready:
            self.task = task = ready.popleft()
            task.woken = False
            if task.steps is not None:
                try:
                    next(task.steps)
                except StopIteration:
                    task.steps = None
                except FAULTS as error:
                    task.steps = None
                    log_fault(self.ctx.world.log, "A transaction across shards", error)

    def set_alarm(self, milliseconds: int) -> int:
        """Wake the running task after this long. Returns the time at which that is due."""
        self._serial += 1
        at = self.ctx.time.now + milliseconds
        heappush(self.timers, (at, self._serial, self.task))
        self.ctx.readiness.wake_up.no_later_than(at)
        if len(self.timers) > self._timers_max:  # Most timers belong to tasks that have ended.
            self.timers[:] = sorted(timer for timer in self.timers if timer[2].steps is not None)
            self._timers_max = 2 * len(self.timers) + _TIMERS_KEPT
        return at

    def wake_due_tasks(self, now: int) -> None:
        """Wake the tasks whose alarms are due."""
        timers = self.timers
        while timers and (timers[0][0] <= now or timers[0][2].steps is None):
            self.wake(heappop(timers)[2])

    def sleep(self, milliseconds: int) -> Waits[None]:
        """Let other tasks and clients run for this long."""
        at = self.set_alarm(milliseconds)
        yield
        while self.ctx.time.now < at:
            yield

    # ---- the log

    def wait_until_logged(self, times_deposed: int) -> Waits[None]:
        """Wait until all that this node has written so far is as safe as an acknowledged write. Raises Deposed."""
        replication = self.ctx.replication
        if not (replication.propagation.sinks or replication.quorum_acks.waits):
            return
        # ``check_log`` fills in the offset and the period at the end of the round, and empties the list once both are
        # safe.
        offset, began = [-1, -1], self.ctx.time.stopwatch()
        self.unlogged.append((offset, self.task))
        self.peers.end_round_soon()
        while offset:
            yield
            if self.times_deposed != times_deposed:
                offset.clear()
                raise Deposed
        if replication.quorum_acks.waits:
            self.ctx.statistics.instruments.record_latency(QUORUM_WAIT, self.ctx.time.stopwatch() - began)

    @property
    def awaits_log(self) -> bool:
        """Whether a task is in ``wait_until_logged``."""
        return bool(self.unlogged)

    def check_log(self) -> None:
        """Wake the tasks whose writes are now safe. Call this after a round has written the AOF and sent the stream."""
        acks, now = self.ctx.replication.quorum_acks, self.ctx.time.stopwatch()
        synced = self.ctx.replication.propagation.synced
        waiting, self.unlogged = self.unlogged, []
        for offset, task in waiting:
            if offset:
                if offset[0] < 0:
                    offset[:] = acks.written, synced.written
                if self.leading and offset[1] <= synced.safe and acks.release(offset[0], now):
                    offset.clear()
                    self.wake(task)
                else:
                    self.unlogged.append((offset, task))

    # ---- messages

    def tell(self, node: NodeId | None, message: Message, on_answer: OnAnswer | None = None, on: str = CHANNEL) -> None:
        """Queue a message for the end of this round, on the connection named ``on``. A message to this node itself is
        served at once."""
        if node is None or node == self.view.myself:
            answer = LATER if node is None else self.serve(None, message)
            if on_answer is not None:
                on_answer(answer)
            return
        batch = self._outbox.get((node, on))
        if batch is None:
            batch = self._outbox[node, on] = _Batch([b"_TXN"], [], [])
            self.peers.end_round_soon()
        self.messages += 1
        batch.words.append(self.pack(message))
        batch.kinds.append(type(message))
        batch.callbacks.append(on_answer)

    def ask(
        self, messages: Sequence[tuple[NodeId | None, Message]], on: str = CHANNEL, within: int = 0
    ) -> Waits[list[Answer]]:
        """Send messages and wait for all answers. An answer that takes more than ``within`` milliseconds is returned as
        ``Silent``."""
        answers: list[Any] = [None] * len(messages)
        for place, (node, message) in enumerate(messages):
            self.tell(node, message, partial(self._store_answer, answers, place, self.task), on)
        until = self.set_alarm(within) if within and not all(answers) else 0
        while not all(answers):
            yield
            if until and self.ctx.time.now >= until:
                return [answer or Silent(node) for answer, (node, _) in zip(answers, messages, strict=True)]
        return answers

    def request(self, node: NodeId, words: list[bytes]) -> Waits[bytes]:
        """Send an ordinary request to another node and return its reply, which is empty if the connection is lost."""
        replies: list[bytes] = []
        task = self.task

        def on_reply(reply: bytes | None) -> None:
            replies.append(reply or b"")
            self.wake(task)
            self.peers.end_round_soon()

        self.peers.send(node, CHANNEL, words, on_reply)
        while not replies:
            yield
        return replies[0]

    def _store_answer(self, answers: list[Any], place: int, task: Task, answer: Answer) -> None:
        answers[place] = answer
        if task is not self.task or not getattr(task.steps, "gi_running", False):
            self.wake(task)

    def notify(self, session: Session | None, notice: Notice) -> None:
        """Send a notice to the node behind a connection, or to this node if ``session`` is None."""
        if session is None:
            self._handle_notice(notice)
        elif not session.closed:
            data = self.pack(notice)
            session.out.append(b">2\r\n$3\r\ntxn\r\n$%d\r\n%b\r\n" % (len(data), data))
            self.ctx.world.wake(session)

    def send(self, then: Callable[[], None]) -> None:
        """Hand the messages of this round to the network. ``then`` is called after each batch of answers."""
        outbox, self._outbox = self._outbox, {}
        for (node, on), batch in outbox.items():
            self.peers.send(node, on, batch.words, partial(self._deliver_answers, batch, then))

    def _deliver_answers(self, batch: _Batch, then: Callable[[], None], reply: bytes | None) -> None:
        if any(batch.callbacks):
            for on_answer, answer in zip(batch.callbacks, self._read_answers(reply, batch.kinds), strict=True):
                if on_answer is not None:
                    on_answer(answer)
            then()

    def _read_answers(self, reply: bytes | None, kinds: list[type]) -> list[Answer]:
        """Return the answers in a reply to ``_TXN``. ``reply`` is None if the connection was lost after the request was
        sent."""
        answer: Answer = Unknown()
        if reply is None:
            pass
        elif reply.startswith(b"$"):
            try:
                return decode_answers(reply[reply.index(b"\n") + 1 : -2], kinds)
            except Malformed as error:
                self.ctx.world.log("warning", f"Another node has sent an invalid answer about a transaction: {error}")
        elif reply.startswith(_FINAL_ERRORS):
            answer = Refused(reply)
        else:
            answer = LATER
        return [answer] * len(kinds)
