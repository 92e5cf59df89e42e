"""Atomic slot migration: the jobs, and the source and target sides.

The source keeps serving its slots while it sends their keys to the target. Keys that change are recorded and resent in
rounds until few are left. Then writes to the slots are paused, the last changes are sent, the target takes all slots
under one new epoch, and the source releases them. The source is the sole owner until the target takes them. A failure
before that loses only the work done, and the target deletes what it received. Before the target takes the slots, its
replicas have all their keys: the source deletes its own, so a failover of the target must not lose them. A replica
that replaces either side deletes the keys that stayed with the other.

The pause also holds writes that could reach the slots without naming a key: those without keys, and those of added
modules. Reads wait only for its last step, and for up to a node timeout more if the target does not answer.
"""

from __future__ import annotations

import secrets
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

import trio
from hiredis import Reader, pack_command
from hiredis import ReplyError as TargetError

from shardkv.cluster.nodes import ranges_of, slots_of
from shardkv.cluster.orders import DoubtSlots, GiveSlots, OfferSlots, TakeSlots
from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.keyspace.database import Database
from shardkv.keyspace.slots import key_slot
from shardkv.persist.rdb.faults import SaveError
from shardkv.persist.rdb.key_batches import dump_keys
from shardkv.persist.rdb.payload import dump
from shardkv.state.session import Session
from shardkv.state.sharding.locks import Claim

from ..process import clock

if TYPE_CHECKING:
    from ..clients.tls import Stream
    from .migration_host import MigrationHost

#: Keys per message to the target. Clients are served between messages.
BATCH: Final = 100
#: A message of the snapshot takes several batches, until it has this many keys or bytes.
MESSAGE_KEYS: Final = 1000
MESSAGE_BYTES: Final = 128 * 1024
#: A larger batch is sent key by key: this is the lowest ``proto-max-bulk-len`` that the target may have.
BATCH_BYTES_MAX: Final = 1024 * 1024
#: Messages that may be unanswered while the next is made.
AHEAD: Final = 3
#: With at most this many changed keys left, writes are paused and the rest is sent.
FEW: Final = 200
#: Rounds after which the migration fails: the slots change faster than they can be sent.
ROUNDS_MAX: Final = 100
#: Timeouts in seconds for a reply from the target, and for its reply to TAKE.
ANSWER_SECONDS: Final = 30.0
PAUSE_SECONDS: Final = 5.0
#: Milliseconds of one WAIT for the target's replicas, after which those that have failed no longer count.
WAIT_MS: Final = 200
_POLL_SECONDS: Final = 0.01
_ACK_POLL_SECONDS: Final = 0.001

_LOAD: Final = (b"CLUSTER", b"SYNCSLOTS", b"LOAD")
#: Writes to whole databases, and what a migration that they end reports.
_WHOLESALE: Final = {
    b"FLUSHALL": "Data was flushed during the migration",
    b"FLUSHDB": "Data was flushed during the migration",
    b"SWAPDB": "Databases were swapped during the migration",
}


def ranges_word(slots: int) -> bytes:
    """Slots as SYNCSLOTS takes them: ``0-5,9-9``."""
    return b",".join(b"%d-%d" % ends for ends in ranges_of(slots))


def _batches(database: Database, slots: int) -> Iterator[tuple[int, list[bytes]]]:
    """The keys of the slots, a few at a time, with the guarantees of SCAN."""
    for slot in filter(database.count_in_slot, slots_of(slots)):
        cursor, keys = database.scan(slot, BATCH, slot + 1, with_hidden=True)
        while True:
            parts = max(1, len(keys) // BATCH)
            for part in range(parts):
                yield slot, keys[part::parts]
            if not cursor:
                break
            cursor, keys = database.scan(cursor, BATCH, slot + 1, with_hidden=True)


class JobFault(Exception):
    """A migration has failed; ``str()`` gives the reason."""


@dataclass(slots=True, eq=False)
class SlotJob:
    """One migration, seen from here. Times are Unix seconds."""

    name: str
    operation: str
    slots: int
    source: str
    target: str
    created: int
    state: str
    updated: int = 0
    acknowledged: int = 0
    message: str = ""
    session: Session | None = None
    changed: dict[tuple[int, bytes], None] = field(default_factory=dict)
    scope: trio.CancelScope = field(default_factory=trio.CancelScope)
    created_ms: int = field(default_factory=clock.unix_ms)
    ended_ms: int = -1
    paused_ms: int = 0
    unanswered_bytes: int = 0  #: on the source
    largest_request: int = 0  #: on the target, in bytes

    @property
    def over(self) -> bool:
        """Whether it has ended, one way or another."""
        return self.state in ("success", "failed", "cancelled")

    @property
    def remaining(self) -> int:
        """Keys that have changed since they were sent."""
        return len(self.changed)

    def enter(self, state: str, message: str = "") -> None:
        """Change the state."""
        self.state, self.message, self.updated = state, message, clock.unix_ms() // 1000
        self.ended_ms = clock.unix_ms() if self.over else -1

    def advance(self, state: str) -> None:
        """Enter an export's next state. Raises JobFault if it has ended: cancelling its task does not interrupt a wait
        that was already over."""
        if self.over:
            raise JobFault(self.message)
        self.enter(state)


class SlotJobs:
    """All migrations of this node, in both directions."""

    def __init__(self, node: MigrationHost, engine: Engine, log: Callable[[str, str], None]) -> None:
        self._node = node
        self._engine = engine
        self._log = log
        self.jobs: list[SlotJob] = []
        self._may_pause = trio.Event()
        self._may_pause.set()
        self._exports: list[SlotJob] = []  #: those that are running
        self._orders, self._arriving = trio.open_memory_channel[SlotJob](1 << 14)

    async def run(self) -> None:
        """Serve until cancelled."""
        async with trio.open_nursery() as nursery:
            async for job in self._arriving:
                nursery.start_soon(self._export, job)

    def _job(self, operation: str, slots: int, source: str, target: str, state: str, name: str = "") -> SlotJob:
        now = clock.unix_ms() // 1000
        job = SlotJob(name or secrets.token_hex(20), operation, slots, source, target, now, state, now, now)
        self.jobs.insert(0, job)
        ended = [known for known in self.jobs if known.over]
        for forgotten in ended[self._engine.config.cluster_slot_migration_log_max_len :]:
            self.jobs.remove(forgotten)
        self._listen()
        return job

    # ---- for commands

    def begin(self, groups: list[tuple[int, str]], name: str = "") -> None:
        """CLUSTER MIGRATESLOTS. Raises ReplyError before anything has begun."""
        view = self._node.machine.view
        for slots, target in groups:
            node = view.nodes.get(target)
            if len(target) != 40:
                raise ReplyError(f"ERR Invalid node name: {target}")
            if node is None:
                raise ReplyError(f"ERR Unknown node name: {target}")
            if target == view.myself:
                raise ReplyError("ERR Target node can not be this node.")
            if node.is_replica:
                raise ReplyError("ERR Target node is not a master")
            if view.me.is_replica or slots & ~view.me.slots:
                raise ReplyError("ERR Slots are not served by this node.")
            if any(slots >> slot & 1 for slot in view.migrating):
                raise ReplyError("ERR One of these slots is in migrating state: its keys are being moved one by one.")
            if slots & view.doubted or any(job.slots & slots for job in self.jobs if not job.over):
                raise ReplyError("ERR I am already migrating slots in one of these ranges.")
        for slots, target in groups:
            self._orders.send_nowait(self._job("EXPORT", slots, view.myself, target, "connecting", name))

    def prevent_pause(self, on: bool) -> None:
        """Hold migrations after their snapshot, or let them finish."""
        if not on:
            self._may_pause.set()
        elif self._may_pause.is_set():
            self._may_pause = trio.Event()

    def named(self, name: str) -> SlotJob | None:
        """The latest migration of this name."""
        return next((job for job in self.jobs if job.name == name), None)

    def cancel_named(self, name: str) -> bool:
        """Cancel one migration, in either direction. False if it has ended, or the target is taking the slots."""
        job = self.named(name)
        if job is None or job.over or job.state == "failover-granted":
            return False
        job.enter("cancelled", "Cancelled by the operator")
        job.scope.cancel()
        return True

    def cancel(self) -> bool:
        """CLUSTER CANCELSLOTMIGRATIONS."""
        going_on = [job for job in self.jobs if not job.over and job.operation == "EXPORT"]
        for job in going_on:
            self.cancel_named(job.name)
        self._listen()
        return bool(going_on)

    # ---- changes during a migration

    def _listen(self) -> None:
        """Follow the engine's writes while a migration is running. The fast path only propagates its writes, and
        changes to keys that a request does not name are only reported, so both are needed."""
        sinks = self._engine.replication.propagation.sinks
        wanted = any(not job.over for job in self.jobs)
        self._exports = [job for job in self.jobs if not job.over and job.operation == "EXPORT"]
        if wanted and self._propagated not in sinks:
            sinks.append(self._propagated)
        elif not wanted and self._propagated in sinks:
            sinks.remove(self._propagated)
        self._engine.observers.report_to_migration(self._record if self._exports else None)
        self._node.hide()
        self._node.set_migrating(wanted)

    @property
    def propagates(self) -> bool:
        """Whether anything but the migrations receives this node's writes."""
        return any(sink != self._propagated for sink in self._engine.replication.propagation.sinks)

    @property
    def arriving(self) -> list[int]:
        """The slots that are being imported, or were and are still to be emptied."""
        coming = 0
        for job in self.jobs:
            if job.operation == "IMPORT" and job.session is not None and job.state != "success":
                coming |= job.slots
        return list(slots_of(coming))

    def _propagated(self, database: Database | None, words: list[bytes]) -> None:
        """Record changed keys of migrating slots. A flush or a swap fails the migrations."""
        if database is None:
            return
        if reason := _WHOLESALE.get(words[0].upper()):
            for job in self.jobs:
                if not job.over:
                    self._fail(job, reason)
            return
        command = self._engine.commands.look_up(words) if self._exports else None
        for position in () if command is None else command.key_positions(words):
            self._record(database, words[position])

    def _record(self, database: Database, key: bytes) -> None:
        for job in self._exports:
            if job.slots >> key_slot(key) & 1:
                job.changed[database.index, key] = None

    def fail_imports(self, message: str) -> None:
        """End the running imports."""
        for job in self.jobs:
            if job.operation == "IMPORT":
                self._fail(job, message)

    def _fail(self, job: SlotJob, message: str) -> None:
        if not job.over and not job.slots & self._node.machine.taking:
            job.enter("failed", message)
            self._log("warning", f"Slot migration {job.name} failed: {message}")
            job.scope.cancel()

    # ---- the source

    async def _export(self, job: SlotJob) -> None:
        """Run one outgoing migration."""
        with job.scope:
            reason = ""
            try:
                async with self.connected(job.target, job.name, "target") as target:
                    await self._transfer(job, target)
            except (JobFault, KeyError) as fault:
                reason = str(fault)
            except SaveError as error:
                reason = error.reason
            except (OSError, trio.BrokenResourceError, trio.TooSlowError) as error:
                reason = f"Connection to the target: {str(error) or type(error).__name__}"
            if job.state == "failover-granted":
                await self._learn_outcome(job)
            self._fail(job, reason)
        self._listen()

    @asynccontextmanager
    async def connected(self, node_id: str, name: str, role: str) -> AsyncIterator[_Peer]:
        """An authenticated connection to the other side of a migration, whose ``role`` is source or target. Raises
        KeyError if it is gone, OSError and trio's errors."""
        node, dialler = self._node.machine.view.nodes[node_id], self._node.dialler
        with trio.fail_after(ANSWER_SECONDS):
            stream = await dialler.stream(node)
        where = f"{'to' if role == 'target' else 'from'} {node.ip}:{dialler.port(node)}"
        self._log("notice", f"Slot migration {name} {where}{' by TLS' * dialler.is_secure(node)} begins")
        async with stream:
            peer = _Peer(stream, role)
            for words in dialler.login(node):
                await peer.ask(list(words))
            yield peer

    async def _transfer(self, job: SlotJob, target: _Peer) -> None:
        name = ranges_word(job.slots)
        if needed := self._engine.modules.added:
            await target.require_modules(needed)
        await target.ask([b"CLUSTER", b"SYNCSLOTS", b"BEGIN", job.name.encode(), job.source.encode(), name])
        job.advance("snapshotting")
        await self._send_snapshot(job, target)
        job.advance("streaming")
        await self._may_pause.wait()
        await self._await_replicas(job, target)
        for _ in range(ROUNDS_MAX):
            if len(job.changed) <= FEW:
                break
            await self._send_changes(job, target)
        else:
            raise JobFault("The slots change faster than they can be sent")
        await target.ask([b"CLUSTER", b"SYNCSLOTS", b"DEL"])  # writes are not paused for a target that has failed
        await self._offer(job)
        try:
            await self._hand_over(job, target)
        finally:
            if job.state not in ("failover-granted", "success"):
                self._node.order(OfferSlots(job.slots, job.target, withdrawn=True))

    async def _send_snapshot(self, job: SlotJob, target: _Peer) -> None:
        """Send the keys that exist. What is written meanwhile counts as a change and follows."""
        can_load = await target.accepts([*_LOAD, b"0"])
        for database in list(self._engine.keys.databases.opened):
            index, payloads, count, too_large = database.index, list[bytes](), 0, -1
            for slot, keys in _batches(database, job.slots):
                whole = can_load and slot != too_large
                payload = dump_keys(database, slot, keys, self._engine.config) if whole else b""
                if not 0 < len(payload) <= BATCH_BYTES_MAX:
                    too_large = slot
                    await self._send(job, target, [(index, key) for key in keys])
                    continue
                payloads.append(payload)
                count += len(keys)
                if count >= MESSAGE_KEYS or len(payloads) >= BATCH or sum(map(len, payloads)) >= MESSAGE_BYTES:
                    await self._tell(job, target, [*_LOAD, b"%d" % index, *payloads])
                    payloads, count = [], 0
            if payloads:
                await self._tell(job, target, [*_LOAD, b"%d" % index, *payloads])

    async def _await_replicas(self, job: SlotJob, target: _Peer) -> None:
        """Wait until the target's working replicas have all that was sent, if ``masteruser`` may ask for that."""
        with trio.move_on_after(ANSWER_SECONDS):
            while working := sum(not node.failing for node in self._node.machine.view.replicas_of(job.target)):
                await target.settled()
                if not await target.accepts([b"ROLE"]) or target.last_reply[0] != b"master":
                    return
                wanted = min(working, len(target.last_reply[2]))
                if not await target.accepts([b"WAIT", b"%d" % wanted, b"%d" % WAIT_MS]) or target.last_reply >= wanted:
                    return
            return
        raise JobFault("The target's replicas do not acknowledge the keys")

    async def _offer(self, job: SlotJob) -> None:
        """Persist that the target has the keys if it ever claims the slots. This node may crash before it sees the
        claim."""
        self._still_mine(job)
        self._node.order(OfferSlots(job.slots, job.target))
        if not self._node.persisted:
            persisted = trio.Event()
            self._node.when_persisted(persisted.set)
            await persisted.wait()

    async def _send_changes(self, job: SlotJob, target: _Peer) -> None:
        changed, job.changed = list(job.changed), {}
        for start in range(0, len(changed), BATCH):
            await self._send(job, target, changed[start : start + BATCH])

    async def _send(self, job: SlotJob, target: _Peer, places: list[tuple[int, bytes]]) -> None:
        """Send these keys' current values, or their deletion."""
        restore, delete = [b"CLUSTER", b"SYNCSLOTS", b"RESTORE"], [b"CLUSTER", b"SYNCSLOTS", b"DEL"]
        for index, key in places:
            database = self._engine.keys.databases[index]
            held = None if database is None else database.get(key)
            number = b"%d" % index
            if held is None or database is None:
                delete += [number, key]
            else:
                payload = dump(held, self._engine.config, key, whole=True)
                restore += [number, key, b"%d" % (database.expiry(key) or 0), payload]
        for words in (restore, delete):
            if len(words) > 3:
                await self._tell(job, target, words)

    async def _tell(self, job: SlotJob, target: _Peer, words: list[bytes]) -> None:
        self._still_mine(job)
        job.unanswered_bytes = sum(target.unanswered) + sum(map(len, words))
        await target.send(words)
        job.acknowledged = clock.unix_ms() // 1000

    def _still_mine(self, job: SlotJob) -> None:
        view = self._node.machine.view
        if view.me.is_replica or job.slots & ~view.me.slots:
            raise JobFault("The slots are no longer this node's")

    async def _await_quiet(self, job: SlotJob) -> None:
        """Wait until the slots have no locks, while new ones wait, and until no replica may be taking them over."""
        readiness, locks, claim = self._engine.readiness, self._engine.sharding.locks, Claim({}, job.slots)
        until = trio.current_time() + ANSWER_SECONDS
        locks.enqueue(claim)
        try:
            while (locked := locks.obstacles(claim)) or readiness.pausing.until is not None:
                if locked and trio.current_time() > until:
                    raise JobFault("A transaction across shards keeps keys of these slots locked")
                await trio.sleep(_POLL_SECONDS)
        finally:
            locks.withdraw(claim)

    async def _await_own_replicas(self) -> None:
        """Under ``durability quorum``, wait until a failover here cannot undo the end of a transaction whose keys are
        about to leave."""
        replication = self._engine.replication
        replication.flush()
        written = replication.quorum_acks.written
        while replication.quorum_acks.safe < written:  # noqa: ASYNC110  # no event reports an acknowledgement
            await trio.sleep(_ACK_POLL_SECONDS)

    async def _hand_over(self, job: SlotJob, target: _Peer) -> None:
        """Pause writes, send the last changes and transfer ownership."""
        engine, slots = self._engine, slots_of(job.slots)
        await self._await_quiet(job)
        self._still_mine(job)
        began = trio.current_time()
        job.advance("failover-paused")
        engine.sharding.migrating_keys.shut(slots)
        try:
            with trio.fail_after(engine.config.cluster_slot_migration_write_pause_timeout / 1000):
                await self._await_own_replicas()
                # The target must confirm all data before it is asked to take the slots.
                while True:
                    await self._send_changes(job, target)
                    await target.settled()
                    await self._await_replicas(job, target)
                    if not job.changed:
                        break
                self._still_mine(job)
                job.advance("failover-granted")
                with trio.CancelScope(shield=True):
                    await self._take(job, target)
        finally:
            engine.sharding.migrating_keys.open(slots)
            self._node.flush_woken()
            waited = 1000 * (trio.current_time() - began)
            job.paused_ms = round(waited)
            self._log("notice", f"Slot migration {job.name}: writes to its slots waited for {waited:.1f} ms")

    async def _take(self, job: SlotJob, target: _Peer) -> None:
        """From here on the target decides the outcome. Without its reply the slots stay in doubt."""
        self._node.order(DoubtSlots(job.slots, job.target, PAUSE_SECONDS))
        try:
            with trio.fail_after(PAUSE_SECONDS):
                await target.ask([b"CLUSTER", b"SYNCSLOTS", b"TAKE"])
        finally:
            self._node.order(DoubtSlots(job.slots, job.target))
        job.enter("success")
        job.changed.clear()
        self._node.order(GiveSlots(job.slots, job.target))
        self._log("notice", f"Slot migration {job.name} to {job.target} succeeded")

    async def _learn_outcome(self, job: SlotJob) -> None:
        """Wait until the bus has told whether the target's shard has taken the slots (``migration/handover.py``)."""
        machine = self._node.machine
        while machine.view.doubted & job.slots:  # noqa: ASYNC110  # no event reports a new view
            await trio.sleep(_POLL_SECONDS)
        if not machine.view.my_shard_primary.slots & job.slots:
            job.enter("success")

    # ---- the target

    def begin_import(self, session: Session, name: str, source: str, slots: int) -> None:
        """Start an import. An earlier import of these slots is replaced: its source has abandoned it or has been
        replaced, and its connection's end has not been noticed yet. Raises ReplyError."""
        view = self._node.machine.view
        giver = view.nodes.get(source)
        if view.me.is_replica or giver is None or slots & ~giver.slots:
            raise ReplyError("ERR the sender does not own the slots, or this node can't take them")
        if any(slots >> slot & 1 for slot in view.importing):
            raise ReplyError("ERR one of these slots is in importing state here: its keys are being moved one by one")
        former = [job for job in self.jobs if job.slots & slots and (not job.over or job.session is not None)]
        if any(not job.over and job.operation != "IMPORT" for job in former) or slots & self._node.machine.taking:
            raise ReplyError("ERR these slots are already being migrated")
        for job in former:
            self._clear_away(job, "The source restarted the migration")
        self._node.finish_dropping(slots_of(slots))
        kept = next(filter(self._engine.keys.databases.holds, slots_of(slots)), None)
        if kept is not None:
            raise ReplyError(
                f"ERR slot {kept} holds keys here that the sender may lack. Move them to it first: redis-cli --cluster"
                " fix does that"
            )
        job = self._job("IMPORT", slots, source, view.myself, "receiving-snapshot", name)
        job.session = session
        self._node.hide()

    def import_of(self, session: Session) -> SlotJob:
        """The import that a session has begun. Raises ReplyError."""
        for job in self.jobs:
            if job.session is session and not job.over:
                return job
        raise ReplyError("ERR no slots are being imported by this connection")

    def take(self, job: SlotJob) -> None:
        """Take ownership of the imported slots. Raises ReplyError."""
        reply: Any = self._node.order(TakeSlots(job.slots, job.source))
        if isinstance(reply, ReplyError):
            raise reply
        job.enter("failover-granted")
        self._node.when_taken(job.slots, lambda: self._taken(job))

    def _taken(self, job: SlotJob) -> None:
        if job.slots & self._node.machine.view.me.slots:
            job.enter("success")
        self._listen()

    def look(self) -> None:
        """Clean up imports whose connection has closed, or whose source has lost the slots. Called periodically."""
        for job in self.jobs:
            if job.operation != "IMPORT" or job.session is None or job.slots & self._node.machine.taking:
                continue
            source = self._node.machine.view.nodes.get(job.source)
            if source is None or job.slots & ~source.slots:
                self._fail(job, "The slots are no longer the source's")
            if job.session.closed or job.over:
                self._clear_away(job, "The source closed the connection")
                self._listen()

    def _clear_away(self, job: SlotJob, reason: str) -> None:
        """End an import, failing it with this reason if it is still running. Deletes the keys of slots that were not
        taken."""
        self._fail(job, reason)
        job.session = None
        if job.state != "success":
            self._node.drop_slots(slots_of(job.slots & ~self._node.machine.view.me.slots))


class _Peer:
    """The connection to the other side: requests in order, each answered with OK or an error."""

    def __init__(self, stream: Stream, role: str) -> None:
        self._role = role
        self._stream = stream
        self._reader = Reader(replyError=TargetError)
        self.unanswered: deque[int] = deque()  #: the size of each request
        self.last_reply: Any = None

    async def require_modules(self, names: list[str]) -> None:
        """Raise JobFault unless the target has loaded these modules. HELLO lists them and needs no permission."""
        await self.ask([b"HELLO"])
        hello = self.last_reply
        loaded = {module[1] for module in hello[hello.index(b"modules") + 1]}
        if missing := [name for name in names if name.encode() not in loaded]:
            raise JobFault(f"The target has not loaded the module(s) {', '.join(missing)} (see --loadmodule)")

    async def accepts(self, words: list[bytes]) -> bool:
        """Whether a request gets a reply other than an error."""
        try:
            await self.ask(words)
        except JobFault:
            return False
        return True

    async def ask(self, words: list[bytes]) -> None:
        """Send a request and wait until all are answered. Raises JobFault for an error, OSError or trio errors for a
        broken connection."""
        await self.send(words, 0)

    async def send(self, words: list[bytes], ahead: int = AHEAD) -> None:
        """Send a request, and wait until no more than ``ahead`` are unanswered: the target works while this node reads
        on. Raises as ``ask`` does, perhaps for an earlier request."""
        with trio.fail_after(ANSWER_SECONDS):
            await self._stream.send_all(pack_command(tuple(words)))  # type: ignore[arg-type]  # stub: a tuple of one
            self.unanswered.append(sum(map(len, words)))
            while len(self.unanswered) > ahead:
                await self._answer()

    async def settled(self) -> None:
        """Wait until all is answered. Raises as ``ask`` does."""
        with trio.fail_after(ANSWER_SECONDS):
            while self.unanswered:
                await self._answer()

    async def _answer(self) -> None:
        while (reply := self._reader.gets()) is False:
            data = await self._stream.receive_some(65536)
            if not data:
                raise OSError(f"closed by the {self._role}")
            self._reader.feed(bytes(data))
        self.unanswered.popleft()
        self.last_reply = reply
        if isinstance(reply, TargetError):
            raise JobFault(f"The {self._role} answered: {reply}")
