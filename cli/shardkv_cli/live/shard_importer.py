"""Copies one primary's data and changes to the target. The package docstring explains how."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import chain, islice
from time import time
from typing import Final

import trio

from shardkv.keyspace.slots import key_slot

from ..access import Access
from ..exits import Failure
from ..module_data import requests_for
from .blessings import BlessingCopier
from .changes import Change, Cutter, Name, Place, Treatment, UnsupportedChange, deleted_by, shown, written_by
from .compaction_rules import Compactions, refuse_losing_rules
from .continuity import Continuity, Reached, continuity_of
from .defining import define, define_indexes
from .definitions import deletes_unnamed_keys
from .doubts import Doubts
from .examination import Examination
from .feed import PAUSE, Feed, Snapshot
from .imported_keys import State
from .key_scan import KeyScan
from .older_records import presume_changed, presume_keys
from .permit import Permit, Verdict, soon
from .primary import Primary, SourceChanged
from .reading import Value, equal_at
from .rounds import Rounds
from .sending import agrees, batch_of
from .servers import PORTION, RequestBatch, Servers, ids_of, is_temporary
from .snapshot import Restores
from .target import Target
from .vector_updates import VectorUpdates

#: The approximate bytes of values in flight to the target.
PORTION_BYTES: Final = 4 << 20
#: The range of batch sizes for reading keys. Larger batches finish sooner but block the source longer.
KEYS_READ: Final = range(20, 1001)
READ_BYTES: Final = 4 << 20
#: How often a shard looks whether the others have finished their examination.
POLL_SECONDS: Final = 0.05
#: How long a run that ends may take to record the results of its last changes.
LAST_READ_SECONDS: Final = 5.0


class ShardImporter:
    """``scope``: the primary's slots, None for a standalone server. ``place``: where an earlier run stopped.
    ``earlier``: what that run had reached, in any shard."""

    def __init__(
        self,
        feed: Feed,
        target: Servers,
        access: Access,
        scope: frozenset[int] | None,
        *,
        place: Place | None,
        earlier: Sequence[Reached],
        permit: Permit,
        examination: Examination,
    ) -> None:
        self.feed = feed
        self.scope = scope
        self.permit = permit
        self.copying = place is None  #: the snapshot is not restored yet
        self.copied = 0
        self.compared = 0
        self.differed = 0
        self.kept = 0  #: the target's own keys
        self.target = target
        self.whole = False  #: all was copied and compared
        self.reached: Reached | None = None  #: None until an examination has passed
        self.before_writing: Callable[[], None] = lambda: None  #: called whenever an examination has passed
        self._earlier = earlier
        self._continuity = Continuity.INTACT  #: as of the last examination
        #: Like ``reached``, for the stream that was parsed. Pings do not count, since losing them does no harm.
        self._parsed: Reached = feed.history, min(feed.received, dict(earlier).get(feed.history, feed.received))
        self._is_following = False  #: it is in a turn that applies the stream
        self._examination_is_open = True  #: the stream may be of a source that the import will refuse
        self._is_ending = False  #: it begins no more turns
        self._target = Target(target, permit)
        self._primary = Primary(feed, access, clustered=scope is not None, scope=scope)
        self._imported = permit.imported
        self._examination = examination
        examination.awaited.add(self)
        self._source_ids: set[str] = set()
        self._target_runs: set[str] = set()
        self._emptied = permit.emptied  #: as of the last copy
        self._cutter = Cutter(*place) if place is not None else None
        self._changes: deque[Change] = deque()
        self._under_way: list[Change] = []  #: sent to the target but not confirmed
        self._later: list[Change] = []  #: changes without keys, applied after the examination and the restore
        self._compactions = Compactions()
        self._blessings = BlessingCopier()
        self._doubts = Doubts()
        self._watched: dict[Name, int] = {}  #: keys that are being read, with the end of their latest change
        self._at_once = KEYS_READ[0] * 10
        self._rounds = Rounds()
        self._vectors = VectorUpdates()
        self._scan: KeyScan | None = None  #: while the running round compares all keys

    @property
    def offset(self) -> int:
        """The target has everything up to here."""
        place = self.place
        return 0 if place is None else place[0]

    @property
    def in_doubt(self) -> int:
        """The number of keys still to be reread."""
        return len(self._doubts)

    @property
    def place(self) -> Place | None:
        """The offset and database from which another run can resume, if there is one yet."""
        if self._cutter is None or self.copying or self.feed.snapshot is not None or self._needs_new_copy:
            return None
        waiting = [changes[0].begin for changes in (self._under_way, self._later, self._changes) if changes]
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

    def wind_down(self) -> bool:
        """Begin nothing new. Returns whether the changes in flight have been answered."""
        self._is_ending = True
        self.feed.news.set()
        return not self._is_following

    async def run(self) -> None:
        """Until it is cancelled or has wound down. Raises Failure."""
        is_quiet = False
        try:
            while not self._is_ending:
                try:
                    await self._turn()
                except SourceChanged:
                    continue
                except UnsupportedChange as error:
                    self._cutter = None  # a run that resumed would only meet the same command again
                    raise Failure(f"{error}; run the import again") from None
            is_quiet = not (self._target.was_disconnected or self in self._examination.awaited)
        finally:
            with trio.CancelScope(shield=True):
                with trio.move_on_after(LAST_READ_SECONDS), suppress(Failure):
                    await self._record_last_changes(is_quiet=is_quiet)
                await self._target.servers.aclose()
                await self._primary.aclose()

    async def _record_last_changes(self, *, is_quiet: bool) -> None:
        """Read the keys that were changed and not compared, so that the next run notices a client's writes to them.
        ``is_quiet``: no write is on its way, not even for a key in doubt."""
        names = self._rounds.changed.union(self._rounds.left, self._doubts).intersection(self._target.gate.recent)
        if not is_quiet:
            names -= {name for change in self._under_way for name in change.names}.union(self._doubts)
        left = [name for name in names if self._imported.state(name) is State.CHANGING]
        if not left or self._target.distrusted:
            return
        await self._target.servers.aclose()  # A cancelled request may have left its reply there.
        for at in range(0, len(left), self._at_once):
            found = await self._target.read(left[at : at + self._at_once])
            if await self._target.confirm():
                self._imported.note(found)

    async def _turn(self) -> None:
        snapshot = self.feed.take_snapshot()
        if snapshot is not None:
            with snapshot.file:
                await self._copy(snapshot)
            self._primary.note_progress()
        if self._cutter is None or not self.feed.online:
            await trio.sleep(PAUSE / 4)
        elif self in self._examination.awaited:
            await self._examine()
        elif self._needs_new_copy:
            self._cutter, self.whole = None, False
            await self.feed.start_over()
        elif self._is_comparison_outdated:
            await self._look_at_target()
            if self._target.ids.isdisjoint(self.permit.servers):
                self._examination.awaited.add(self)
            else:
                self.permit.servers |= self._target.ids
        else:
            self._is_following = True
            try:
                await self._follow()
            finally:
                self._is_following = False

    async def _follow(self) -> None:
        """Apply the stream, and take a step with the keys in doubt and with the comparison. Raises SourceChanged."""
        self._pull()
        while self._later:
            await self._apply_keyless(self._later[0])
            del self._later[0]
        await self._advance()
        self.feed.acknowledge(self.offset)
        if self._is_ending:
            return
        if self._doubts:
            await self._recopy()
        if self in self._examination.awaited:
            return
        if self._rounds.is_due(trio.current_time()) and len(self._doubts) < KEYS_READ[-1]:
            await self._compare_on()
        elif not (self._doubts or self._target.distrusted):
            await self.feed.more(1.0)
        self._primary.note_progress()

    def _is_in_scope(self, name: Name) -> bool:
        """A primary also has keys of other slots while it imports them, or until it has deleted them."""
        return self.scope is None or key_slot(name[1]) in self.scope

    # ---- the snapshot

    @property
    def _needs_new_copy(self) -> bool:
        """Whether the target was emptied. Rereading would not do: only a snapshot has indexes and compaction rules."""
        return self._emptied != self.permit.emptied

    async def _copy(self, snapshot: Snapshot) -> None:
        self.copying, self.copied = True, 0
        self._compare_all_again()
        self._doubts.clear()
        self._changes.clear()
        self._later.clear()
        self._under_way = []
        restores = Restores(snapshot.file, valkey=self._target.servers.valkey)
        entries = iter(restores)
        first = list(islice(entries, 1))  # The database in which the stream continues is known by then.
        self._cutter = Cutter(snapshot.offset, restores.selected)
        self._parsed = snapshot.history, snapshot.offset
        await self._examine()
        self._emptied = self.permit.emptied
        parcels: list[RequestBatch] = []
        size = 0
        for name, request in chain(first, entries):
            if not self._is_in_scope(name):
                continue
            parcels.append(RequestBatch(key_slot(name[1]), [(name[0], request)], names=[name]))
            size += len(request[3])
            if len(parcels) >= PORTION or size >= PORTION_BYTES:
                await self._restore(parcels)
                parcels, size = [], 0
        await self._restore(parcels)
        for code in restores.libraries:
            await define(self._target, (0, [b"FUNCTION", b"LOAD", b"REPLACE", code]))
        await define_indexes(self._target, requests_for(restores.module_data, replace=False))
        self._compare_all_again()  # That also finds the keys of an earlier copy that the source has deleted since.
        self.copying = False

    async def _restore(self, parcels: list[RequestBatch]) -> None:
        """Send the snapshot's keys. Those that somebody else has written on the target are in doubt."""
        for name in await self._target.restore(parcels):
            self._doubts.add(name, self._now())
        self.copied += len(parcels)
        self._hold_back()

    # ---- the stream

    def _pull(self) -> None:
        """Parse the received stream. Raises SourceChanged if a new stream has started."""
        if self.feed.snapshot is not None:
            raise SourceChanged
        assert self._cutter is not None
        self._changes += self._cutter.feed(self.feed.take())
        self._parsed = self.feed.history, self._changes[-1].end if self._changes else self._parsed[1]
        if not self._examination_is_open:
            self.reached = self._parsed
        if self._cutter.ack_wanted:
            self._cutter.ack_wanted = False
            self.feed.acknowledge(self.offset)

    def _hold_back(self) -> None:
        """Parse the stream without applying it: the keys that it changes are in doubt. Raises SourceChanged."""
        self._pull()
        while self._changes:
            change = self._changes.popleft()
            if change.treatment in (Treatment.AS_IT_IS, Treatment.READ_ANEW):
                self._doubt(change)
            else:
                self._later.append(change)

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
                presume_changed(self._imported, [name])

    async def _send(self, changes: list[Change]) -> None:
        """Apply changes on the target. Keys of failed or diverging changes, and of changes that depend on them, are in
        doubt."""
        if not changes:
            return
        self._rounds.changed.update(await self._compactions.add_destinations(changes, self.target))
        parcels = [batch_of(change) for change in changes]
        lost = [Failure("the connection was lost")] * len(parcels)
        answers = lost if self._target.was_disconnected else await self._target.gate.send(parcels)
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
        for step in change.steps:
            if change.treatment is Treatment.TOO_MUCH:
                raise UnsupportedChange("the source has swapped two databases (SWAPDB)")
            if change.treatment is Treatment.EVERYWHERE:
                await define(self._target, step)
            if deletes_unnamed_keys(change):
                self._target.distrusted = True  # The comparison of all keys finds them.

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
        await self._receive(history, offset)
        await self._advance(offset)

    async def _receive(self, history: str, offset: int) -> None:
        """Parse the stream up to an offset. Raises SourceChanged."""
        assert self._cutter is not None
        self._pull()
        while self._cutter.offset < offset and self.feed.history == history:
            await self.feed.more(PAUSE)
            self._pull()
        if self.feed.history != history:
            raise SourceChanged

    async def _recopy(self) -> None:
        """Copy some of the keys in doubt from the source, and compare them. Raises Failure if one still differs."""
        values = await self._read(self._doubts.first(self._at_once))
        found = await self._target.read(list(values))
        verdicts = {name: self.permit.verdict(name, values[name], there) for name, there in found.items()}
        if Verdict.STOP in verdicts.values():  # The examination counts all such keys, or finds the target flushed.
            self._examination.awaited.add(self)
            self._compare_all_again()
            return
        if self._target.was_disconnected:
            return
        wanted = {name: values[name] for name, verdict in verdicts.items() if verdict is Verdict.WRITE}
        await refuse_losing_rules(wanted, self._primary, self.target)
        if not self.permit.replace:
            self.permit.count_adopted(name for name, value in wanted.items() if value and found[name])
        written = await self._target.write(wanted)
        await self._blessings.copy(written, self._primary, self._target)
        for name, there in written.items():
            if not equal_at(soon(), values[name], there):
                await self._target.confirm()  # it names eviction, if that is the cause
                raise Failure(
                    f"the key {shown(name)} differs on the target right after it was copied: another client writes to "
                    "it, the target's clock is wrong, or the target cannot hold this value"
                )
        self._settle(written)
        self._leave({name: values[name] for name in found if name not in wanted})

    def _settle(self, values: dict[Name, Value | None]) -> None:
        """Record that the target has these values as it should."""
        self._imported.note(values)
        self._tick_off(values)

    def _leave(self, values: dict[Name, Value | None]) -> None:
        """Record that these values of the source are not imported."""
        self._imported.leave(values)
        self._tick_off(values)

    def _tick_off(self, values: dict[Name, Value | None]) -> None:
        for name, value in values.items():
            if name in self._doubts:
                self._doubts.settle(name)
            self._vectors.note_value(name, value)
            self._rounds.settle(name)

    def _adjust_batch(self, values: dict[Name, Value | None]) -> None:
        """Adjust the batch size for the next read."""
        size = sum(len(value.payload) for value in values.values() if value is not None)
        factor = 2 if size < READ_BYTES // 4 else 0.5 if size > READ_BYTES else 1
        self._at_once = min(KEYS_READ[-1], max(KEYS_READ[0], int(self._at_once * factor)))

    # ---- the comparison

    @property
    def _is_comparison_outdated(self) -> bool:
        is_other_source = self._scan is not None and self._scan.history != self.feed.history
        return is_other_source or self._target.distrusted or self._target.was_disconnected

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
            await self._scan.step(rounds)
        else:
            await self._primary.confirm_slots()
            if await self._target.confirm():
                rounds.finish(trio.current_time())
                self.kept = self._scan.kept if self._scan else self.kept
                self.whole, self._scan = True, None

    async def _begin_round(self) -> None:
        began, history = trio.current_time(), self.feed.history
        offset, statistics = await self._primary.statistics()
        await self._reach(history, offset)
        if not self.whole and self._scan is None:
            self._begin_scan()
        self._rounds.changed.update(self._doubts, self._vectors.possibly_changed(history, statistics))
        self._rounds.begin(began)

    def _begin_scan(self) -> None:
        self._scan = KeyScan(self._primary, self._target, self.scope, self._imported, self.feed.history)
        self.compared = 0

    async def _look_at_target(self) -> None:
        """Note the state of the target, after which all keys must be compared."""
        self._compare_all_again()
        await self._target.trust()
        if self._target.runs != self._target_runs:  # It may have lost the latest changes.
            self._imported.claim(self._target.gate.recent)
            self._rounds.changed.update(self._target.gate.recent)
            self._target_runs = self._target.runs
        self.permit.note_runs(self._target.runs)

    def _now(self) -> Place:
        """The position up to which the target has everything."""
        assert self._cutter is not None
        return self._cutter.offset, self._cutter.database

    async def _compare(self, names: list[Name]) -> None:
        """Compare source and target at the same stream position. Raises SourceChanged."""
        values = await self._read(names)
        found = await self._target.read([name for name in values if name not in self._doubts])
        equal = {name: there for name, there in found.items() if equal_at(time() * 1000, values[name], there)}
        for name, there in found.items():
            self._count(name, values[name], there, is_equal=name in equal)
        self._settle(equal)
        await self._blessings.copy(equal, self._primary, self._target)

    def _count(self, name: Name, value: Value | None, there: Value | None, *, is_equal: bool) -> None:
        """Count a comparison. A key that differs is in doubt, unless it stays as it is."""
        self.compared += 1
        if is_equal:
            return
        if value is None and self.permit.verdict(name, value, there) is Verdict.LEAVE:
            if self._scan is not None:
                self._scan.kept += 1
            self._leave({name: None})
        else:
            self.differed += not equal_at(soon(), value, there)  # The clocks may differ.
            self._doubts.add(name, self._now())

    # ---- the examination

    async def _examine(self) -> None:
        """Compare all keys without writing, and wait for the other shards that do so. Unless a snapshot follows, this
        counts as the comparison of all keys. Raises Failure if the import may not go on, and SourceChanged."""
        awaited = self._examination.awaited
        awaited.add(self)
        self._examination_is_open = True
        self._compare_all_again()
        while awaited:
            try:
                self._hold_back()
                self.feed.acknowledge(self.offset)
                await (self._examine_on() if self in awaited else self.feed.more(POLL_SECONDS))
                self._primary.note_progress()
            except SourceChanged:
                if self.feed.snapshot is not None:
                    raise
        self._examination.conclude()
        self.permit.servers |= self._target.ids
        self.permit.sources |= self._source_ids
        self.reached, self._examination_is_open = self._parsed, False
        self._imported.complete()
        self.before_writing()

    async def _examine_on(self) -> None:
        scan = self._scan
        if scan is None or self._is_comparison_outdated:
            await self._begin_examination()
        elif names := self._rounds.first(self._at_once, skipped=()):
            await self._examine_keys(names)
        elif not scan.is_done:
            await scan.step(self._rounds)
        elif await self._target.confirm():
            self._examination.awaited.remove(self)

    async def _begin_examination(self) -> None:
        await self._look_at_target()
        info, reached = await self._primary.identity(), [self.reached] if self.reached else self._earlier
        self._source_ids, self._continuity = ids_of(info), continuity_of(info, reached, self.permit.sources)
        if not self.copying:  # An earlier run may have applied any change up to now.
            await self._hold_back_until(self.feed.history, await self._primary.offset())
        await self._examination.begin(self._primary, self._target, self._later, self._continuity)
        # No key can stop a copy with --replace, or one into an empty target.
        is_needless = self.copying and (self.permit.replace or not await self._target.has_any(lambda _: True))
        if not is_needless:
            self._begin_scan()
        elif await self._target.confirm():
            self._examination.awaited.remove(self)

    async def _examine_keys(self, names: list[Name]) -> None:
        """The target does not change meanwhile, so a key may differ only because the stream is held back."""
        history, found = self.feed.history, await self._target.read(names)
        wanted = [name for name, there in found.items() if not self.copying or self.permit.may_conflict(name, there)]
        read = await self._primary.read(wanted) if wanted else {}
        await self._hold_back_until(history, max((offset for _, offset in read.values()), default=0))
        values = {name: value for name, (value, _) in read.items()}
        self._adjust_batch(values)
        presume_keys(self.permit, values, self._later)
        equal = self._examination.judge(values, found, self._continuity)
        for name, value in values.items():
            if name in equal:
                self._vectors.note_value(name, found[name])
            if not (self.copying or name in self._doubts):
                self._count(name, value, found[name], is_equal=name in equal)
        for name in found:
            self._rounds.left.pop(name, None)

    async def _hold_back_until(self, history: str, offset: int) -> None:
        await self._receive(history, offset)
        self._hold_back()
