"""The source's side of an atomic slot migration.

The source keeps serving its slots while it sends each of their keys once, and then the writes to it
(``OutgoingSlots``). When the target has caught up, the source offers it the slots, pauses the writes to them, sends the
last ones, and asks it to take the slots. The cluster machine decides whether each of these steps may happen, and what
the outcome is (``shardkv/cluster/migration/handover.py``). Before the target takes the slots, its replicas have all
their keys: the source deletes its own, so a failover of the target must not lose them.

The pause also holds writes that could reach the slots without naming a key: those without keys, and those of added
modules. Reads wait only for its last step.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Final

import trio

from shardkv.cluster.migration.offers import Offer, Stage
from shardkv.cluster.orders import AdminCommand, DoubtSlots, GiveSlots, OfferSlots, WithdrawSlots
from shardkv.cluster.shared.definitions import Definitions, Kind
from shardkv.cluster.topology.nodes import slots_of
from shardkv.engine.cluster.migration.outgoing_slots import SYNCSLOTS, OutgoingSlots
from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.persist.rdb.faults import SaveError
from shardkv.state.sharding.definitions import definitions_of
from shardkv.state.sharding.locks import Claim

from ...process import clock
from .job import JobFault, SlotJob, ranges_word, silence_limit
from .link import AHEAD, MigrationLink, connect

if TYPE_CHECKING:
    from .host import MigrationHost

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
_WITHDRAWN: Final = "The offer of the slots was withdrawn"


class Export:
    """Runs one outgoing migration. While ``is_held`` returns True, it does not pause the writes."""

    _target: MigrationLink
    _outgoing: OutgoingSlots

    def __init__(self, node: MigrationHost, engine: Engine, job: SlotJob, is_held: Callable[[], bool]) -> None:
        self._node = node
        self._engine = engine
        self._is_held = is_held
        self._is_connected = False
        self._is_taken = False
        self._offer: Offer | None = None  #: the offer whose handover has begun
        self._awaiting_reply = trio.CancelScope()  #: around the wait for the reply to TAKE
        self.job = job

    async def run(self) -> None:
        """Return when the job is over."""
        job, reason = self.job, _WITHDRAWN
        with job.scope:
            try:
                async with connect(self._node, job.target, job.name, "target", job.log) as self._target:
                    self._is_connected = True
                    await self._transfer()
                    job.outgoing = None
                    await self._await_serving()
            except JobFault as fault:
                reason = str(fault)
            except SaveError as error:
                reason = error.reason
            except (OSError, ValueError, trio.BrokenResourceError, trio.TooSlowError) as error:
                reason = f"Connection to the target: {str(error) or type(error).__name__}"
            finally:
                job.outgoing = None
            if job.is_granted:
                await self._learn_outcome()
            job.end_in_failure(reason)

    def check_link(self) -> None:
        """Fail if the target's answers are overdue, or the machine has ended the offer. Called periodically."""
        job, progress, machine = self.job, None, self._node.machine
        if self._offer is not None and machine.stage_of(self._offer) is Stage.OVER:
            job.fail(_WITHDRAWN)
            self._awaiting_reply.cancel()
        if self._is_connected:
            job.sent_bytes, progress = sum(self._target.unanswered), self._target.progress
        job.is_watched = not self._is_connected or bool(job.sent_bytes)
        is_paused = job.state == "failover-paused"
        limit = machine.settings.handover_timeout if is_paused else silence_limit(self._engine.config)
        job.check_silence(progress, limit + job.sent_bytes / _SLOW_BYTES_A_SECOND)

    async def _transfer(self) -> None:
        job, target = self.job, self._target
        if needed := self._engine.modules.added:
            await target.require_modules(needed)
        await target.ask([*SYNCSLOTS, b"BEGIN", job.name.encode(), job.source.encode(), ranges_word(job.slots)])
        applies = await target.accepts([*SYNCSLOTS, b"APPLY", b"0"])
        loads = applies or await target.accepts([*SYNCSLOTS, b"LOAD", b"0"])
        takes_usage = applies and await target.accepts([*SYNCSLOTS, b"USAGE", b"0"])
        await self._await_acceptance()  # No key is sent to a target that could not take it.
        job.advance("snapshotting")
        job.outgoing = self._outgoing = OutgoingSlots(
            self._engine.context, job.slots, loads=loads, applies=applies, takes_usage=takes_usage
        )
        while self._outgoing.copy_some():
            await self._send_queued()
        await self._send_queued()
        job.advance("streaming")
        while self._is_held():
            await self._idle()
        await self._catch_up()
        deadline = trio.current_time() + _WAIT_SECONDS
        while not self._is_taken:
            offer = await self._make_offer(deadline)
            try:
                if await self._await_record(offer):
                    await self._hand_over(offer)
                elif trio.current_time() > deadline:
                    raise JobFault(_WITHDRAWN)
            finally:
                self._node.order(WithdrawSlots(offer))

    # ---- sending

    async def _send_queued(self) -> None:
        """Send several requests at a time, since a busy node gives this task few turns."""
        for left in range(self._outgoing.queued, 0, -AHEAD):
            self._require_ownership()
            await self._target.send(*(self._outgoing.take_request() for _ in range(min(left, AHEAD))))
            self.job.acknowledged = clock.unix_ms() // 1000

    async def _send_changes(self) -> None:
        """Send what has changed so far, and wait until the target and its replicas have it."""
        left = self._outgoing.outdated
        while left > 0:
            left -= self._outgoing.resend_some()
            await self._send_queued()
        await self._send_queued()
        await self._target.settle()
        await self._await_replicas()

    async def _idle(self, seconds: float = _POLL_SECONDS) -> None:
        """Let a moment pass, in which the target gets the writes and sees that this node is alive."""
        await self._send_queued()
        await self._target.ask(_PROBE)
        await trio.sleep(seconds)

    async def _catch_up(self) -> None:
        """Send changes until the rest is small, and another round would not make it much smaller."""
        outgoing, before = self._outgoing, inf
        for rounds in range(1, _ROUNDS_MAX + 1):
            await self._send_changes()
            lag, most = outgoing.write_bytes, self._engine.config.cluster_slot_migration_handoff_max_lag_bytes
            few_keys = outgoing.outdated <= (_FEW_KEYS if rounds >= _RESENDS else 0)
            if few_keys and (lag <= _LITTLE_LAG or before * 0.75 <= lag <= most):
                return
            before = lag
        raise JobFault(TOO_FAST)

    async def _await_replicas(self) -> None:
        """Wait until the target's working replicas have all that was sent, if ``masteruser`` may ask for that."""
        target = self._target
        with trio.move_on_after(_WAIT_SECONDS):
            while working := sum(not node.failing for node in self._node.machine.view.replicas_of(self.job.target)):
                if not await target.accepts([b"ROLE"]) or target.last_reply[0] != b"master":
                    return
                wanted = min(working, len(target.last_reply[2]))
                if not await target.accepts([b"WAIT", b"%d" % wanted, b"%d" % _WAIT_MS]) or target.last_reply >= wanted:
                    return
            return
        raise JobFault("The target's replicas do not acknowledge the keys")

    def _require_ownership(self) -> None:
        view = self._node.machine.view
        if view.me.is_replica or self.job.slots & ~view.me.slots:
            raise JobFault("The slots are no longer this node's")

    # ---- the handover

    def _order(self, order: AdminCommand) -> None:
        if isinstance(refusal := self._node.order(order), ReplyError):
            raise JobFault(refusal.text.partition(" ")[2])

    async def _await_acceptance(self) -> int:
        """Return the target's number for an offer, or 0 from a version before 0.8.0. A target that takes no writes may
        just have started, or wait for its predecessor's lease to end, so it is asked again for a while."""
        seconds = self._node.machine.settings.node_timeout + _ACCEPT_SECONDS
        target, until = self._target, trio.current_time() + seconds
        while not await target.accepts([*SYNCSLOTS, b"ACCEPT"]):
            refusal = str(target.last_reply)
            if refusal == "ERR syntax error":
                return 0
            if not refusal.startswith("TRYAGAIN") or trio.current_time() > until:
                raise JobFault(f"The target answered: {refusal}")
            await trio.sleep(_ACCEPT_PAUSE_SECONDS)
        return int(target.last_reply)

    async def _make_offer(self, until: float) -> Offer:
        job = self.job
        while True:
            number, target = await self._await_acceptance(), self._node.machine.view.nodes.get(job.target)
            offer = Offer(number, job.slots, job.target, "" if target is None else target.shard_id)
            reply = self._node.order(OfferSlots(offer))
            if not isinstance(reply, ReplyError):
                return offer
            code, _, reason = reply.text.partition(" ")
            if code != "TRYAGAIN" or trio.current_time() > until:
                raise JobFault(reason)
            await self._idle()

    async def _await_record(self, offer: Offer) -> bool:
        """Wait until the offer would survive a restart or a failover of this node, and keep the target up to date.
        Return False if the offer was withdrawn meanwhile. One slow write of nodes.conf can cause that, because the
        bus waits for it. The target still has the keys then, so it can be made another offer."""
        machine = self._node.machine
        with trio.move_on_after(_WAIT_SECONDS):
            while not self._node.persisted or machine.stage_of(offer) is Stage.RECORDING:
                await self._idle(_ACK_POLL_SECONDS)
            return machine.stage_of(offer) is Stage.READY
        raise JobFault("This node's disk or its replicas have not recorded the offer of the slots")

    async def _send_libraries(self) -> None:
        entries = definitions_of(self._engine.context).entries
        if libraries := {name: entry for name, entry in entries.items() if name[0] is Kind.LIBRARY and entry.requests}:
            await self._target.send([*SYNCSLOTS, b"FUNCTIONS", Definitions(libraries).packed()])

    async def _await_quiet(self) -> None:
        """Wait until the slots have no locks, while new ones wait, and until no replica may be taking them over."""
        readiness, locks, claim = self._engine.readiness, self._engine.sharding.locks, Claim({}, self.job.slots)
        until = trio.current_time() + _WAIT_SECONDS
        locks.enqueue(claim)
        try:
            while (locked := locks.obstacles(claim)) or readiness.pausing.until is not None:
                if locked and trio.current_time() > until:
                    raise JobFault("A transaction across shards keeps keys of these slots locked")
                await self._idle()
        finally:
            locks.withdraw(claim)

    async def _await_own_replicas(self) -> None:
        """Under ``durability quorum``, wait until a failover here cannot undo the end of a transaction whose keys are
        about to leave."""
        replication = self._engine.replication
        replication.flush()
        written = replication.quorum_acks.written
        while not replication.quorum_acks.secure(written):  # noqa: ASYNC110  # no event reports that
            await trio.sleep(_ACK_POLL_SECONDS)

    async def _hand_over(self, offer: Offer) -> None:
        """Pause writes, send the last changes and transfer ownership."""
        engine, job, slots = self._engine, self.job, slots_of(self.job.slots)
        self._offer = offer
        await self._await_quiet()
        self._require_ownership()
        began = trio.current_time()
        job.advance("failover-paused")
        engine.sharding.migrating_keys.shut(slots)
        engine.keys.databases.in_transit.update(slots)
        try:
            with trio.move_on_after(engine.config.cluster_slot_migration_write_pause_timeout / 1000) as pause:
                await self._await_own_replicas()
                if offer.number:
                    await self._send_libraries()
                # The target must confirm all data before it is asked to take the slots.
                await self._send_changes()
                while self._outgoing.memory:  # a read can still delete an expired key
                    await self._send_changes()
            if pause.cancel_called:
                raise JobFault("The last changes were not confirmed within cluster-slot-migration-write-pause-timeout")
            await trio.lowlevel.checkpoint_if_cancelled()
            self._order(DoubtSlots(offer))
            job.advance("failover-granted")
            await self._ask_to_take(offer)
        finally:
            engine.keys.databases.in_transit.difference_update(slots)
            engine.sharding.migrating_keys.open(slots)
            self._node.flush_woken()
            waited = 1000 * (trio.current_time() - began)
            job.paused_ms = round(waited)
            job.log("notice", f"Slot migration {job.name}: writes to its slots waited for {waited:.1f} ms")

    async def _ask_to_take(self, offer: Offer) -> None:
        """Wait for the reply until the bus has told the outcome. A target before 0.8.0 gives up only when the
        connection is closed, so the wait also ends by time."""
        machine = self._node.machine
        arguments = [b"%d" % offer.number, b"%d" % machine.view.current_epoch] if offer.number else []
        with trio.fail_after(machine.settings.handover_timeout), self._awaiting_reply:
            await self._target.ask([*SYNCSLOTS, b"TAKE", *arguments])
            self._node.order(GiveSlots(offer))
        if self._has_kept(offer):
            raise JobFault(_WITHDRAWN)
        self._is_taken = True

    def _has_kept(self, offer: Offer) -> bool:
        """Whether the slots are still in the source's shard. A source that has given away its last slots may already
        replicate the target."""
        view = self._node.machine.view
        primary = view.my_shard_primary
        return bool(primary.slots & offer.slots) and primary is not view.taker_of(offer)

    async def _await_serving(self) -> None:
        """A target that has got its first slots may still need a lease. The slots are its own whatever it answers."""
        with trio.move_on_after(_WAIT_SECONDS), suppress(OSError, trio.BrokenResourceError):
            while await self._target.accepts([*SYNCSLOTS, b"SERVING"]):
                if self._target.last_reply:
                    return
                await trio.sleep(_POLL_SECONDS)

    async def _learn_outcome(self) -> None:
        """Wait until the bus has told whether the target's shard has taken the slots (``migration/handover.py``)."""
        machine = self._node.machine
        assert self._offer is not None
        while machine.stage_of(self._offer) is not Stage.OVER:  # noqa: ASYNC110  # no event reports a new view
            await trio.sleep(_POLL_SECONDS)
        if self._is_taken or not self._has_kept(self._offer):
            self.job.enter("success")
            self.job.log("notice", f"Slot migration {self.job.name} to {self.job.target} succeeded")
