"""The source's side of an atomic slot migration, as a machine without I/O.

The source keeps serving its slots while it sends each of their keys once, and then the writes to it
(``OutgoingSlots``). When the target has caught up, the source offers it the slots, pauses the writes to them, sends the
last ones, and asks it to take the slots. The cluster machine decides whether each of these steps may happen, and what
the outcome is (``shardkv/cluster/migration/handover.py``). Before the target takes the slots, its replicas have all
their keys: the source deletes its own, so a failover of the target must not lose them.

``Export`` has two generators of steps. Its driver connects to the target, runs ``transfer``, closes the connection, and
runs ``conclude``. It carries out each step within ``seconds_left``, or else throws ``Overdue`` into the generator. For
an error reply it throws ``ErrorReply``. If the job ends or the connection breaks, it closes the generator. The node and
the simulator each have such a driver.
"""

from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Any, Final, Protocol

from ....cluster.migration.offers import Offer, Stage
from ....cluster.orders import AdminCommand, DoubtSlots, GiveSlots, OfferSlots, WithdrawSlots
from ....errors import ReplyError
from .job import JobFault, SlotJob, ranges_word, silence_limit
from .outgoing_slots import SYNCSLOTS

if TYPE_CHECKING:
    from ....cluster.machine import ClusterMachine
    from ....config import Config
    from .outgoing_slots import OutgoingSlots

#: Requests that may be unanswered while the next is made.
AHEAD: Final = 16
#: With no more bytes of writes left, another round would not make the pause shorter.
_LITTLE_LAG: Final = 16 * 1024
#: Keys that are outdated again in each of so many rounds are sent during the pause, if they are few.
_RESENDS: Final = 3
_FEW_KEYS: Final = 200
#: Rounds after which the migration fails: the slots change faster than they can be sent.
_ROUNDS_MAX: Final = 100
#: The timeout in seconds for locks, for the replicas of either side, and for the target to serve.
_WAIT_SECONDS: Final = 30.0
#: For how many seconds beyond the node timeout a target that takes no writes is asked again, and how often.
_ACCEPT_SECONDS: Final = 5.0
_ACCEPT_PAUSE_SECONDS: Final = 0.05
#: The target gets a second more to answer for so many bytes, since it loads a large key in one step.
_SLOW_BYTES_A_SECOND: Final = 5_000_000
#: Milliseconds of one WAIT for the target's replicas, after which those that have failed no longer count.
_WAIT_MS: Final = 200
_POLL_SECONDS: Final = 0.01
_ACK_POLL_SECONDS: Final = 0.001
#: A request that does nothing, unless the import has failed.
_PROBE: Final = [*SYNCSLOTS, b"DEL"]
TOO_FAST: Final = "The slots change faster than they can be sent"
WITHDRAWN: Final = "The offer of the slots was withdrawn"


@dataclass(frozen=True, slots=True)
class Send:
    """Send these requests to the target, and wait until at most ``AHEAD`` are unanswered."""

    requests: tuple[list[bytes], ...]


@dataclass(frozen=True, slots=True)
class Settle:
    """Wait until all requests are answered. The result is the last reply."""


@dataclass(frozen=True, slots=True)
class Sleep:
    """Let so many seconds pass."""

    seconds: float


type Step = Send | Settle | Sleep
type Steps[T] = Generator[Step, Any, T]


class Overdue(Exception):
    """A step has not ended within ``Export.seconds_left``."""


class ErrorReply(JobFault):
    """The other side of a migration, whose ``role`` is source or target, has answered with an error."""

    def __init__(self, role: str, text: str) -> None:
        super().__init__(f"The {role} answered: {text}")
        self.text = text


class Source(Protocol):
    """What an export needs from the node whose slots it moves."""

    @property
    def machine(self) -> ClusterMachine: ...
    @property
    def config(self) -> Config: ...

    @property
    def persisted(self) -> bool:
        """Whether nodes.conf has the machine's present view."""

    @property
    def is_held(self) -> bool:
        """Whether DEBUG SLOTMIGRATION keeps exports from pausing the writes."""

    @property
    def is_failing_over(self) -> bool:
        """Whether the writes are paused, so that a replica may be taking the slots over."""

    @property
    def modules(self) -> list[str]:
        """The added modules, which the target needs too."""

    def order(self, order: AdminCommand) -> Any:
        """Give the machine an order, and return its reply or its ``ReplyError``."""

    def follow(self, slots: int) -> OutgoingSlots:
        """Return the requests for the keys of these slots, and for the writes to them."""

    def libraries(self) -> bytes:
        """Return the packed function libraries, which are empty if there are none."""

    def claim(self, slots: int) -> AbstractContextManager[Callable[[], bool]]:
        """Make new locks on these slots wait. The function tells whether earlier ones still exist."""

    def pause(self, slots: int) -> AbstractContextManager[None]:
        """Make the writes to these slots wait."""

    def watch_writes(self) -> Callable[[], bool]:
        """Return a function that tells whether the in-sync replicas have all writes up to now."""


class _Limit:
    """A block whose steps must end by a deadline. If one does not, the rest of the block is skipped."""

    def __init__(self, deadlines: list[float], deadline: float) -> None:
        self._deadlines = deadlines
        self.deadline = deadline
        self.is_exceeded = False

    def __enter__(self) -> _Limit:
        self._deadlines.append(self.deadline)
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> bool:
        self._deadlines.pop()
        self.is_exceeded = isinstance(error, Overdue) and self.deadline < min(self._deadlines, default=inf)
        return self.is_exceeded


class Export:
    """One outgoing migration."""

    _outgoing: OutgoingSlots

    def __init__(self, source: Source, job: SlotJob) -> None:
        self._source = source
        self._now = job.clock.stopwatch
        self._deadlines: list[float] = []
        self._is_taken = False
        self._offer: Offer | None = None  #: the offer whose handover has begun
        self.job = job

    @property
    def seconds_left(self) -> float:
        """The time that the present step may take."""
        return max(min(self._deadlines, default=inf) - self._now(), 0.0)

    def _within(self, seconds: float) -> _Limit:
        return _Limit(self._deadlines, self._now() + seconds)

    def check_link(self, unanswered: int, progress: int | None) -> None:
        """Fail if the target's answers are overdue, or the machine has ended the offer. Call it periodically, with the
        bytes of the unanswered requests and a number that changes with the link's ``progress``. That is None until the
        target is connected."""
        job, machine = self.job, self._source.machine
        if self._offer is not None and machine.stage_of(self._offer) is Stage.OVER:
            job.fail(WITHDRAWN)
        job.sent_bytes, job.is_watched = unanswered, progress is None or bool(unanswered)
        is_paused = job.state == "failover-paused"
        limit = machine.settings.handover_timeout if is_paused else silence_limit(self._source.config)
        job.check_silence(progress, limit + unanswered / _SLOW_BYTES_A_SECOND)

    def transfer(self) -> Steps[None]:
        """Move the keys and the slots. Raises JobFault and SaveError."""
        try:
            yield from self._begin()
            yield from self._copy()
            yield from self._catch_up()
            yield from self._offer_until_taken()
        finally:
            self.job.outgoing = None
        yield from self._await_serving()

    def conclude(self, reason: str = WITHDRAWN) -> Steps[None]:
        """End the job. It fails for this reason, unless the target's shard has taken the slots. Once the target was
        asked to take them, only the bus can tell that (``migration/handover.py``)."""
        job, offer = self.job, self._offer
        if job.is_granted:
            assert offer is not None
            while self._source.machine.stage_of(offer) is not Stage.OVER:
                yield Sleep(_POLL_SECONDS)
            if self._is_taken or not self._has_kept(offer):
                job.enter("success")
                job.log("notice", f"Slot migration {job.name} to {job.target} succeeded")
        job.end_in_failure(reason)

    # ---- requests

    def _ask(self, *words: bytes) -> Steps[Any]:
        yield Send(([*words],))
        return (yield Settle())

    def _try(self, *words: bytes) -> Steps[Any]:
        """Return the reply to a request, or its ``ErrorReply``. The error of an earlier request is raised."""
        yield Settle()
        try:
            return (yield from self._ask(*words))
        except ErrorReply as error:
            return error

    # ---- sending

    def _begin(self) -> Steps[None]:
        job = self.job
        if needed := self._source.modules:
            hello = yield from self._ask(b"HELLO")  # It lists the modules, and needs no permission.
            loaded = {module[1] for module in hello[hello.index(b"modules") + 1]}
            if missing := [name for name in needed if name.encode() not in loaded]:
                raise JobFault(f"The target has not loaded the module(s) {', '.join(missing)} (see --loadmodule)")
        yield from self._ask(*SYNCSLOTS, b"BEGIN", job.name.encode(), job.source.encode(), ranges_word(job.slots))
        yield from self._ask(*SYNCSLOTS, b"APPLY", b"0")  # From here on the target counts silence as a failure.
        yield from self._await_acceptance()  # No key is sent to a target that could not take it.

    def _copy(self) -> Steps[None]:
        job = self.job
        job.advance("snapshotting")
        job.outgoing = self._outgoing = self._source.follow(job.slots)
        while self._outgoing.copy_some():
            yield from self._send_queued()
        yield from self._send_queued()
        job.advance("streaming")
        while self._source.is_held:
            yield from self._idle()

    def _send_queued(self) -> Steps[None]:
        """Send several requests at a time, since a busy node gives an export few turns."""
        for left in range(self._outgoing.queued, 0, -AHEAD):
            self._require_ownership()
            yield Send(tuple(self._outgoing.take_request() for _ in range(min(left, AHEAD))))
            self.job.acknowledged = self.job.clock.unix_ms() // 1000

    def _send_changes(self) -> Steps[None]:
        """Send what has changed so far, and wait until the target and its replicas have it."""
        left = self._outgoing.outdated
        while left > 0:
            left -= self._outgoing.resend_some()
            yield from self._send_queued()
        yield from self._send_queued()
        yield Settle()
        yield from self._await_replicas()

    def _idle(self, seconds: float = _POLL_SECONDS) -> Steps[None]:
        """Let a moment pass, in which the target gets the writes and sees that this node is alive."""
        yield from self._send_queued()
        yield from self._ask(*_PROBE)
        yield Sleep(seconds)

    def _catch_up(self) -> Steps[None]:
        """Send changes until the rest is small, and another round would not make it much smaller."""
        outgoing, before = self._outgoing, inf
        for rounds in range(1, _ROUNDS_MAX + 1):
            yield from self._send_changes()
            lag, most = outgoing.write_bytes, self._source.config.cluster_slot_migration_handoff_max_lag_bytes
            few_keys = outgoing.outdated <= (_FEW_KEYS if rounds >= _RESENDS else 0)
            if few_keys and (lag <= _LITTLE_LAG or before * 0.75 <= lag <= most):
                return
            before = lag
        raise JobFault(TOO_FAST)

    def _await_replicas(self) -> Steps[None]:
        """Wait until the target's working replicas have all that was sent, if ``masteruser`` may ask for that."""
        with self._within(_WAIT_SECONDS):
            while working := sum(not node.failing for node in self._source.machine.view.replicas_of(self.job.target)):
                role = yield from self._try(b"ROLE")
                if isinstance(role, ErrorReply) or role[0] != b"master":
                    return
                wanted = min(working, len(role[2]))
                reached = yield from self._try(b"WAIT", b"%d" % wanted, b"%d" % _WAIT_MS)
                if isinstance(reached, ErrorReply) or reached >= wanted:
                    return
            return
        raise JobFault("The target's replicas do not acknowledge the keys")

    def _require_ownership(self) -> None:
        view = self._source.machine.view
        if view.me.is_replica or self.job.slots & ~view.me.slots:
            raise JobFault("The slots are no longer this node's")

    # ---- the offer

    def _offer_until_taken(self) -> Steps[None]:
        deadline = self._now() + _WAIT_SECONDS
        while not self._is_taken:
            offer = yield from self._make_offer(deadline)
            try:
                if (yield from self._await_record(offer)):
                    yield from self._hand_over(offer)
                elif self._now() > deadline:
                    raise JobFault(WITHDRAWN)
            finally:
                self._source.order(WithdrawSlots(offer))

    def _await_acceptance(self) -> Steps[int]:
        """Return the target's number for an offer. A target that takes no writes may just have started, or wait for its
        predecessor's lease to end, so it is asked again for a while."""
        until = self._now() + self._source.machine.settings.node_timeout + _ACCEPT_SECONDS
        while isinstance(reply := (yield from self._try(*SYNCSLOTS, b"ACCEPT")), ErrorReply):
            if not reply.text.startswith("TRYAGAIN") or self._now() > until:
                raise reply
            yield Sleep(_ACCEPT_PAUSE_SECONDS)
        return int(reply)

    def _make_offer(self, until: float) -> Steps[Offer]:
        job = self.job
        while True:
            number = yield from self._await_acceptance()
            target = self._source.machine.view.nodes.get(job.target)
            offer = Offer(number, job.slots, job.target, "" if target is None else target.shard_id)
            reply = self._source.order(OfferSlots(offer))
            if not isinstance(reply, ReplyError):
                return offer
            code, _, reason = reply.text.partition(" ")
            if code != "TRYAGAIN" or self._now() > until:
                raise JobFault(reason)
            yield from self._idle()

    def _await_record(self, offer: Offer) -> Steps[bool]:
        """Wait until the offer would survive a restart or a failover of this node, and keep the target up to date.
        Return False if the offer was withdrawn meanwhile. One slow write of nodes.conf can cause that, because the
        bus waits for it. The target still has the keys then, so it can be made another offer."""
        machine = self._source.machine
        with self._within(_WAIT_SECONDS):
            while not self._source.persisted or machine.stage_of(offer) is Stage.RECORDING:
                yield from self._idle(_ACK_POLL_SECONDS)
            return machine.stage_of(offer) is Stage.READY
        raise JobFault("This node's disk or its replicas have not recorded the offer of the slots")

    # ---- the handover

    def _hand_over(self, offer: Offer) -> Steps[None]:
        """Pause writes, send the last changes and transfer ownership."""
        job, self._offer = self.job, offer
        yield from self._await_quiet()
        self._require_ownership()
        began = self._now()
        job.advance("failover-paused")
        try:
            with self._source.pause(job.slots):
                yield from self._send_last_changes()
                self._doubt(offer)
                yield from self._ask_to_take(offer)
        finally:
            waited = 1000 * (self._now() - began)
            job.paused_ms = round(waited)
            job.log("notice", f"Slot migration {job.name}: writes to its slots waited for {waited:.1f} ms")

    def _await_quiet(self) -> Steps[None]:
        """Wait until the slots have no locks, while new ones wait, and until no replica may be taking them over."""
        until = self._now() + _WAIT_SECONDS
        with self._source.claim(self.job.slots) as are_locked:
            while (locked := are_locked()) or self._source.is_failing_over:
                if locked and self._now() > until:
                    raise JobFault("A transaction across shards keeps keys of these slots locked")
                yield from self._idle()

    def _send_last_changes(self) -> Steps[None]:
        """The target must confirm all data before it is asked to take the slots. Under ``durability quorum``, a
        failover here must not undo the end of a transaction whose keys are about to leave."""
        with self._within(self._source.config.cluster_slot_migration_write_pause_timeout / 1000) as pause:
            are_replicated = self._source.watch_writes()
            while not are_replicated():
                yield Sleep(_ACK_POLL_SECONDS)
            if libraries := self._source.libraries():
                yield Send(([*SYNCSLOTS, b"FUNCTIONS", libraries],))
            yield from self._send_changes()
            while self._outgoing.memory:  # A read can still delete an expired key.
                yield from self._send_changes()
        if pause.is_exceeded or self._now() >= pause.deadline:
            raise JobFault("The last changes were not confirmed within cluster-slot-migration-write-pause-timeout")

    def _doubt(self, offer: Offer) -> None:
        """Stop serving the slots. From here on, the job cannot be cancelled."""
        self.job.require_running()
        if isinstance(refusal := self._source.order(DoubtSlots(offer)), ReplyError):
            raise JobFault(refusal.text.partition(" ")[2])
        self.job.advance("failover-granted")

    def _ask_to_take(self, offer: Offer) -> Steps[None]:
        """Wait for the reply, until the bus has told the outcome or the handover has timed out."""
        machine = self._source.machine
        with self._within(machine.settings.handover_timeout) as handover:
            yield Send(([*SYNCSLOTS, b"TAKE", b"%d" % offer.number, b"%d" % machine.view.current_epoch],))
            while machine.stage_of(offer) is not Stage.OVER:
                with self._within(_POLL_SECONDS):
                    yield Settle()
                    self._source.order(GiveSlots(offer))
                    break
        if handover.is_exceeded:
            raise JobFault("The target has not answered the request to take the slots")
        if self._has_kept(offer):
            raise JobFault(WITHDRAWN)
        self._is_taken = True

    def _has_kept(self, offer: Offer) -> bool:
        """Whether the slots are still in the source's shard. A source that has given away its last slots may already
        replicate the target."""
        view = self._source.machine.view
        primary = view.my_shard_primary
        return bool(primary.slots & offer.slots) and primary is not view.taker_of(offer)

    def _await_serving(self) -> Steps[None]:
        """A target that has got its first slots may still need a lease. The slots are its own whatever it answers."""
        with self._within(_WAIT_SECONDS), suppress(ErrorReply):
            while not (yield from self._ask(*SYNCSLOTS, b"SERVING")):
                yield Sleep(_POLL_SECONDS)
