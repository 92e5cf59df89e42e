"""Copies one primary's data and changes to the target. The package docstring explains how."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection
from time import time
from typing import Final

import trio

from shardkv.keyspace.slots import key_slot

from ..access import Access
from ..exits import Failure
from ..module_data import requests_for
from .blessings import BlessingCopier
from .changes import Change, Cutter, Name, Place, Treatment, UnsupportedChange, deleted_by, shown, written_by
from .compaction_rules import refuse_losing_rules
from .definitions import may_delete_documents
from .doubts import Doubts
from .feed import PAUSE, Feed, Snapshot
from .gate import OWN_DATA, REPLACE_ADVICE, Permit, described
from .imported_keys import AllKeys, ImportedKeys, fingerprint
from .key_scan import KeyScan
from .primary import Primary, SourceChanged
from .reading import Value, equal_at
from .rounds import Rounds
from .sending import agrees, batch_of
from .servers import PORTION, RequestBatch, Servers, is_temporary
from .snapshot import Restores
from .target import Target
from .vector_updates import VectorUpdates

#: The approximate bytes of values in flight to the target.
PORTION_BYTES: Final = 4 << 20
#: The range of batch sizes for reading keys. Larger batches finish sooner but block the source longer.
KEYS_READ: Final = range(20, 1001)
READ_BYTES: Final = 4 << 20
#: The milliseconds by which clocks may differ: a key that expires so soon may be gone on one side already.
SOON: Final = 5000
#: How often a shard looks whether the others have finished their examination.
POLL_SECONDS: Final = 0.05


class ShardImporter:
    """``scope``: the primary's slots, None for a standalone server. ``alone``: the target holds only data from the
    source. ``place``: where an earlier run stopped. ``permit``: what may be changed on the target. Without it, that
    follows from ``alone`` and from the ``imported`` keys."""

    def __init__(
        self,
        feed: Feed,
        target: Servers,
        access: Access,
        scope: frozenset[int] | None,
        *,
        alone: bool,
        place: Place | None,
        imported: ImportedKeys | None = None,
        permit: Permit | None = None,
    ) -> None:
        self.feed = feed
        self.scope = scope
        self.guarded = False  #: the target may be in use, so only the source's stream may change its data
        self.copying = place is None  #: the snapshot is not restored yet
        self.copied = 0
        self.compared = 0
        self.differed = 0
        self.kept = 0  #: the target's own keys
        self.target = target
        self.whole = False  #: all was copied and compared
        self._permit = permit or Permit(imported or (AllKeys() if alone else ImportedKeys()), overwrites=True)
        self._target = Target(target, self._permit)
        self._primary = Primary(feed, access, clustered=scope is not None, scope=scope)
        self._alone = alone
        self._imported = self._permit.imported
        self._cutter = Cutter(*place) if place is not None else None
        self._changes: deque[Change] = deque()
        self._under_way: list[Change] = []  #: sent to the target but not confirmed
        self._later: list[Change] = []  #: changes for all nodes, applied after the restore
        self._postponed: list[Change] = []  #: changes of functions and indexes, applied after the examination
        self._blessings = BlessingCopier()
        self._doubts = Doubts()
        self._watched: dict[Name, int] = {}  #: keys that are being read, with the end of their latest change
        self._resumes = place is not None  #: what came up to now may have been applied by an earlier run
        self._doubt_until = 0
        self._at_once = KEYS_READ[0] * 10
        self._rounds = Rounds()
        self._vectors = VectorUpdates()
        self._scan: KeyScan | None = None  #: while the running round compares all keys

    @property
    def permit(self) -> Permit:
        """What may be changed on the target."""
        return self._permit

    @property
    def offset(self) -> int:
        """The target has everything up to here."""
        place = self.place
        return 0 if place is None else place[0]

    @property
    def uncompared(self) -> set[Name]:
        """The keys that the source's stream has changed since they were last compared."""
        return self._rounds.uncompared

    @property
    def in_doubt(self) -> int:
        """The number of keys still to be reread."""
        return len(self._doubts)

    @property
    def place(self) -> Place | None:
        """The offset and database from which another run can resume, if there is one yet."""
        if self._cutter is None or self.copying or self.feed.snapshot is not None:
            return None
        waiting = [changes[0].begin for changes in (self._under_way, self._postponed, self._changes) if changes]
        return min(self._now(), self._doubts.since or self._now(), *waiting)

    async def has(self, offset: int) -> bool:
        """Whether the target has everything up to there."""
        return self.whole and not self._target.distrusted and self.offset >= offset

    def has_compared(self, moment: float) -> bool:
        """Whether all writes before this time of trio's clock have been compared. If not, that begins at once."""
        self._rounds.wanted = moment
        self.feed.news.set()
        return self.whole and not self._target.distrusted and self._rounds.covered >= moment

    @property
    def has_changes(self) -> bool:
        """Whether keys have changed since they were compared."""
        return bool(self._rounds.changed or self._rounds.left or self._changes or self._doubts)

    async def run(self) -> None:
        """Until cancelled. Raises Failure."""
        try:
            while True:
                try:
                    await self._turn()
                except SourceChanged:
                    continue
                except UnsupportedChange as error:
                    self._cutter = None  # a run that resumed would only meet the same command again
                    raise Failure(f"{error}; run the import again, with --replace") from None
        finally:
            with trio.CancelScope(shield=True):
                await self._target.servers.aclose()
                await self._primary.aclose()

    async def _turn(self) -> None:
        # The snapshot is left untaken, because the old position is invalid now.
        if (self.guarded or self._permit.examining) and self.feed.snapshot is not None:
            raise Failure(
                f"{self.feed.address} cannot resume from the saved position, and a full copy would overwrite the "
                "target's data, and delete keys that the source lacks. " + REPLACE_ADVICE
            )
        snapshot = self.feed.take_snapshot()
        if snapshot is not None:
            with snapshot.file:
                await self._copy(snapshot)
            self._primary.note_progress()
        if self._cutter is None or not self.feed.online:
            await trio.sleep(PAUSE / 4)
            return
        if self._resumes:
            self._doubt_until = await self._primary.offset()
            self._resumes = False
        self._pull()
        if not await self._may_write():
            await self._examine_on()
            return
        await self._apply_postponed()
        await self._advance()
        self.feed.acknowledge(self.offset)
        if self._doubts:
            await self._recopy()
        if self._target.distrusted or (self._scan is not None and self._scan.history != self.feed.history):
            self._compare_all_again()
        if self._rounds.is_due(trio.current_time()) and len(self._doubts) < KEYS_READ[-1]:
            await self._compare_on()
        elif not self._doubts:
            await self.feed.more(1.0)
        self._primary.note_progress()

    def _is_in_scope(self, name: Name) -> bool:
        """A primary also has keys of other slots while it imports them, or until it has deleted them."""
        return self.scope is None or key_slot(name[1]) in self.scope

    # ---- the snapshot

    async def _copy(self, snapshot: Snapshot) -> None:
        self.copying, self._resumes, self._doubt_until = True, False, 0
        self._compare_all_again()
        self.copied = 0
        self._doubts.clear()
        self._changes.clear()
        self._later.clear()
        self._postponed.clear()
        self._cutter = None
        before = await self._target.names(self.scope)
        restores = Restores(snapshot.file, valkey=self._target.servers.valkey)
        parcels: list[RequestBatch] = []
        size = 0
        for name, request in restores:
            if not self._is_in_scope(name):
                continue
            before.discard(name)
            parcels.append(RequestBatch(key_slot(name[1]), [(name[0], request)], names=[name]))
            size += len(request[3])
            if len(parcels) >= PORTION or size >= PORTION_BYTES:
                await self._restore(parcels, snapshot, restores)
                parcels, size = [], 0
        await self._restore(parcels, snapshot, restores)
        self._doubt_imported(before, (snapshot.offset, restores.selected))  # left by an earlier copy
        for code in restores.libraries:
            await self._target.everywhere((0, [b"FUNCTION", b"LOAD", b"REPLACE", code]))
        for request in requests_for(restores.module_data, replace=False):
            await self._target.everywhere((0, request))
        for change in self._later:
            await self._apply_keyless(change)
        self.copying = False

    async def _restore(self, parcels: list[RequestBatch], snapshot: Snapshot, restores: Restores) -> None:
        """Send the snapshot's keys. Keys that the stream changes meanwhile are in doubt."""
        await self._target.send_with_retries(parcels)
        self.copied += len(parcels)
        if self._cutter is None:
            self._cutter = Cutter(snapshot.offset, restores.selected)
        self._pull()
        while self._changes:
            change = self._changes.popleft()
            if change.treatment in (Treatment.AS_IT_IS, Treatment.READ_ANEW):
                self._doubt(change)
            else:
                self._later.append(change)

    # ---- the stream

    def _pull(self) -> None:
        """Parse the received stream. Raises SourceChanged if a new stream has started."""
        if self.feed.snapshot is not None:
            raise SourceChanged
        assert self._cutter is not None
        self._changes += self._cutter.feed(self.feed.take())
        if self._cutter.ack_wanted:
            self._cutter.ack_wanted = False
            self.feed.acknowledge(self.offset)

    async def _advance(self, until: int | None = None) -> None:
        """Apply the received changes to the target, optionally only up to an offset. Raises SourceChanged."""
        sent = self._under_way = []
        changes = self._changes
        if self.scope is not None:
            await self._refuse_moved([name for change in changes for name in deleted_by(change)])
        while changes and (until is None or changes[0].end <= until):
            change = changes.popleft()
            self._vectors.note_change(change)
            for name in change.names:
                if name in self._watched:
                    self._watched[name] = change.end
            if change.treatment is Treatment.AS_IT_IS and self._is_known(change):
                sent.append(change)
                self._rounds.changed.update(change.names)
                if len(sent) >= PORTION:
                    await self._send(sent)
            elif change.treatment in (Treatment.AS_IT_IS, Treatment.READ_ANEW):
                self._doubt(change)
            else:
                await self._send(sent)
                sent.append(change)
                await self._apply_keyless(change)
                sent.clear()
        await self._send(sent)

    async def _refuse_moved(self, deleted: list[Name]) -> None:
        """Raises SlotsMoved if the primary has deleted one of these keys because another shard has it now. It then
        redirects, or finds the key there if it has ``cluster-proxy``."""
        names = list(filter(self._is_in_scope, deleted))
        if names and await self._primary.lacking(names) != names:
            await self._primary.confirm_slots()

    def _is_known(self, change: Change) -> bool:
        """Whether a change's keys are up to date on the target, and all on one node."""
        if change.end <= self._doubt_until or self._permit.examining:
            return False
        for name in change.names:
            if name in self._doubts or not self._is_in_scope(name):
                return False
        if not self._target.servers.clustered or len(change.names) == 1:
            return True
        return len({key_slot(key) for _, key in change.names}) == 1

    def _doubt(self, change: Change) -> None:
        """Mark the keys that a change wrote for rereading."""
        for step in change.steps:
            for name in filter(self._is_in_scope, written_by(step)):
                self._doubts.add(name, change.begin)
                self._rounds.changed.add(name)
                if not self._imported.is_complete:
                    self._imported.add([name])

    async def _send(self, changes: list[Change]) -> None:
        """Apply changes on the target. Keys of failed or diverging changes, and of changes that depend on them, are in
        doubt."""
        if not changes:
            return
        parcels = [batch_of(change) for change in changes]
        answers = await self._target.gate.send(parcels) if await self._may_write() else [OWN_DATA] * len(parcels)
        troubled = False
        for change, parcel, answer in zip(changes, parcels, answers, strict=True):
            sound = agrees(parcel, answer)
            if not sound or any(name in self._doubts for name in change.names):
                self._doubt(change)
                troubled = troubled or (not sound and is_temporary(answer))
        changes.clear()
        if troubled:
            await self._target.refresh_topology()

    async def _apply_keyless(self, change: Change) -> None:
        """Apply a change that is not about individual keys."""
        for database, words in change.steps:
            match change.treatment:
                case Treatment.EVERYWHERE:
                    if may_delete_documents(words):
                        names = list(await self._target.names(self.scope))
                        self._doubt_imported(await self._primary.lacking(names), change.begin)
                    self._postponed.append(change)
                    await self._apply_postponed()
                case Treatment.EMPTIES:
                    await self._doubt_everything(change, database if words[0].upper() == b"FLUSHDB" else None)
                case _:
                    raise UnsupportedChange("the source has swapped two databases (SWAPDB)")

    async def _apply_postponed(self) -> None:
        """Apply the changes of functions and indexes, unless the target may not be written yet."""
        while self._postponed and await self._may_write():
            for step in self._postponed[0].steps:
                await self._target.everywhere(step)
            del self._postponed[0]

    async def _doubt_everything(self, change: Change, database: int | None) -> None:
        """After a flush on the source, mark the imported keys of one database or of all as in doubt. Raises
        UnsupportedChange if they cannot be distinguished from the target's own."""
        if not (self._imported.is_complete or self._permit.clears):
            raise UnsupportedChange(
                "the source was flushed, and the keys of an earlier run cannot be told from the target's own, so you "
                "may have to delete the unwanted ones"
            )
        names = await self._target.names(self.scope)
        self._doubt_imported([name for name in names if database in (None, name[0])], change.begin)

    def _doubt_imported(self, names: Collection[Name], place: Place) -> None:
        """Mark those of the target's keys as in doubt that may be deleted if the source lacks them."""
        if self._permit.clears:
            self._imported.add(names)
        for name in names:
            if name in self._imported:
                self._doubts.add(name, place)
                self._rounds.changed.add(name)

    # ---- keys in doubt

    async def _read(self, names: list[Name]) -> dict[Name, Value | None]:
        """Read keys from the source and advance the target to the same offset. Keys that changed meanwhile are omitted.
        Raises SourceChanged."""
        history = self.feed.history
        read = await self._primary.read(names)
        self._watched = dict.fromkeys(names, 0)
        await self._reach(history, max(offset for _, offset in read.values()))
        changed, self._watched = self._watched, {}
        values = {name: value for name, (value, offset) in read.items() if changed[name] <= offset}
        self._adjust_batch(values)
        return values

    async def _reach(self, history: str, offset: int) -> None:
        """Advance the target to an offset of the source. Raises SourceChanged if a failover makes it meaningless."""
        assert self._cutter is not None
        while self._cutter.offset < offset and self.feed.history == history:
            await self.feed.more(PAUSE)
            self._pull()
        if self.feed.history != history:
            raise SourceChanged
        await self._advance(offset)

    async def _recopy(self) -> None:
        """Copy some of the keys in doubt from the source, and compare them. Raises Failure if one still differs."""
        values = await self._read(self._doubts.first(self._at_once))
        for name in [name for name, value in values.items() if value is None and name not in self._imported]:
            self._settle(name, values.pop(name))  # If the target has it, it is the target's own.
        if not await self._may_write():
            return
        await refuse_losing_rules(values, self._primary, self.target)
        written = await self._target.write(values)
        await self._blessings.copy(written, self._primary, self._target)
        for name, there in written.items():
            if not equal_at(time() * 1000 + SOON, values[name], there):
                await self._target.confirm()  # it names eviction, if that is the cause
                raise Failure(
                    f"the key {shown(name)} differs on the target right after it was copied: another client writes to "
                    "it, the target's clock is wrong, or the target cannot hold this value"
                )
            self._settle(name, values[name])

    def _settle(self, name: Name, value: Value | None) -> None:
        """Record that the target has a key as it should."""
        if name in self._doubts:
            self._doubts.settle(name)
        if value is None:
            self._imported.discard(name)
        self._vectors.note_value(name, value)
        self._rounds.settle(name, exists=value is not None)

    def _adjust_batch(self, values: dict[Name, Value | None]) -> None:
        """Adjust the batch size for the next read."""
        size = sum(len(value.payload) for value in values.values() if value is not None)
        factor = 2 if size < READ_BYTES // 4 else 0.5 if size > READ_BYTES else 1
        self._at_once = min(KEYS_READ[-1], max(KEYS_READ[0], int(self._at_once * factor)))

    # ---- the comparison

    def _compare_all_again(self) -> None:
        self.whole, self._scan = False, None
        self._rounds.reset()

    async def _compare_on(self) -> None:
        """Take the next step of a round. Raises SourceChanged."""
        rounds = self._rounds
        if rounds.began is None:
            await self._begin_round()
        elif rounds.left:
            if names := rounds.first(self._at_once, skipped=self._doubts):
                await self._compare(names)
        elif self._scan is not None and not self._scan.is_done:
            await self._scan_on(self._scan)
        else:
            await self._primary.confirm_slots()
            if await self._target.confirm():
                rounds.finish(trio.current_time())
                self.kept = self._scan.kept if self._scan else self.kept
                self.whole, self._scan = True, None

    async def _scan_on(self, scan: KeyScan) -> None:
        scan.takes_own_keys = self._permit.clears or (self._alone and self._is_strict)
        await scan.step(self._rounds)

    async def _begin_round(self) -> None:
        began, history = trio.current_time(), self.feed.history
        offset, statistics = await self._primary.statistics()
        await self._reach(history, offset)
        if not self.whole:
            await self._target.trust()
            self._scan = KeyScan(self._primary, self._target, self.scope, self._imported, history)
            self.compared = 0
        self._rounds.changed.update(self._doubts, self._vectors.possibly_changed(history, statistics))
        self._rounds.begin(began)

    def _now(self) -> Place:
        """The position up to which the target has everything."""
        assert self._cutter is not None
        return self._cutter.offset, self._cutter.database

    async def _compare(self, names: list[Name]) -> None:
        """Compare source and target at the same stream position. Raises SourceChanged."""
        values = await self._read(names)
        found = await self._target.read([name for name in values if name not in self._doubts])
        now, equal = time() * 1000, {}
        for name, there in found.items():
            value = values[name]
            self.compared += 1
            if equal_at(now, value, there):
                equal[name] = value
            elif self._must_copy(name, value, expires_soon=equal_at(now + SOON, value, there)):
                self._doubts.add(name, self._now())
            else:
                self._settle(name, value)
        self._permit.matches += sum(value is not None for value in equal.values())
        self._imported.add(name for name, value in equal.items() if value is not None)
        for name, value in equal.items():
            self._settle(name, value)
        if await self._may_write():
            await self._blessings.copy(equal, self._primary, self._target)

    @property
    def _is_strict(self) -> bool:
        """Whether a difference may be the work of the target's clients."""
        return self.guarded or bool(self._permit.examining)

    def _must_copy(self, name: Name, value: Value | None, *, expires_soon: bool) -> bool:
        """Whether a key that differs gets the source's ``value``. Raises Failure if that may undo a client's write."""
        is_unexplained = self._is_strict and self._rounds.is_unexplained(name)
        is_unexplained = is_unexplained and fingerprint(name) not in self._permit.uncompared
        if expires_soon:  # The clocks may differ.
            return not is_unexplained
        self.differed += 1
        if is_unexplained:
            how = "the target has {}, which the source lacks" if value is None else "{} differs on the target"
            raise Failure(
                f"{how.format(described(name))}, and the source's writes do not explain that. A client may have "
                f"written there, or it may be another server. {REPLACE_ADVICE}, which undoes such writes"
            )
        is_lost_deletion = not self._rounds.is_streamed(name) and self._imported.has_written(name)
        if value is None and (self._permit.clears or is_lost_deletion):
            self._imported.add([name])
        return True

    # ---- the examination

    def examine_first(self) -> None:
        """Let no shard write until this one has compared all keys that the source's stream has left alone."""
        self._permit.examining.add(self)
        self._compare_all_again()

    async def _may_write(self) -> bool:
        """A target that is not recognized, as after a restart, must first show by its keys that it is the same."""
        if not (self._permit.examining or self.copying) and await self._target.gate.recognizes() is False:
            self._permit.matches = 0
            self.examine_first()
        return not self._permit.examining

    async def _examine_on(self) -> None:
        """Take the next step of the round that writes nothing. Raises SourceChanged and Failure."""
        await self._advance()
        self.feed.acknowledge(self.offset)
        rounds, scan = self._rounds, self._scan
        if self not in self._permit.examining:
            await self.feed.more(POLL_SECONDS)
        elif scan is None:
            await self._begin_round()
        elif self._target.distrusted or scan.history != self.feed.history:
            self._compare_all_again()
        elif names := rounds.first(self._at_once, skipped=()):
            for name in filter(self._doubts.__contains__, names):
                del rounds.left[name]
            if names := [name for name in names if name not in self._doubts]:
                await self._compare(names)
        elif not scan.is_done:
            await self._scan_on(scan)
        else:
            await self._end_examination()
        self._primary.note_progress()

    async def _end_examination(self) -> None:
        """The round goes on with the keys in doubt."""
        if not await self._target.confirm():
            return
        if self._permit.examining == {self}:
            known = await self._target.gate.recognizes(adopt=self._permit.matches > 0)
            if known is None:
                return
            if not known:
                raise Failure(f"nothing shows that this import has written to {self.target.address}. {REPLACE_ADVICE}")
        self._rounds.add(self._doubts, only_on_target=False)
        self._permit.examining.remove(self)
