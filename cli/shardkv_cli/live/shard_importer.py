"""Copies one primary's data and changes to the target. The package docstring explains how."""

from __future__ import annotations

from collections import deque
from time import time
from typing import Final

import trio

from shardkv.keyspace.slots import key_slot

from ..access import Access
from ..exits import Failure
from ..module_data import requests_for
from .changes import Change, Cutter, Name, Place, Treatment, UnsupportedChange, written_by
from .doubts import Doubts
from .feed import PAUSE, Feed, Snapshot
from .primary import Primary, SourceChanged
from .reading import Value, repacked, same, steps_for, values_in
from .sending import agrees, batch_of, writing
from .servers import PORTION, RequestBatch, Servers, error_in, is_temporary, keys_by_database, page_in
from .snapshot import Restores
from .target import Target

#: The approximate bytes of values in flight to the target.
PORTION_BYTES: Final = 4 << 20
#: The range of batch sizes for reading keys. Larger batches finish sooner but block the source longer.
KEYS_READ: Final = range(20, 1001)
READ_BYTES: Final = 4 << 20
#: Keys that expire within this many milliseconds are not compared, since clocks differ.
SOON: Final = 5000


class ShardImporter:
    """``scope``: the primary's slots, None for a standalone server. ``alone``: the target holds only data from the
    source. ``place``: where an earlier run stopped."""

    def __init__(
        self,
        feed: Feed,
        target: Servers,
        access: Access,
        scope: frozenset[int] | None,
        *,
        alone: bool,
        place: Place | None,
    ) -> None:
        self.feed = feed
        self.scope = scope
        self.guarded = False  #: the target may be in use, so a new snapshot must not overwrite it
        self.copying = place is None  #: the snapshot is not restored yet
        self.copied = 0
        self.compared = 0
        self.differed = 0
        self.whole = False  #: all was copied and compared
        self._target = Target(target)
        self._primary = Primary(feed, access, clustered=scope is not None)
        self._others: set[Name] = set()  #: the target's earlier keys that the source has not written yet
        self._alone = alone
        self._mixed = place is not None and not alone
        self._cutter = Cutter(*place) if place is not None else None
        self._changes: deque[Change] = deque()
        self._under_way: list[Change] = []  #: sent to the target but not confirmed
        self._later: list[Change] = []  #: changes for all nodes, applied after the restore
        self._doubts = Doubts()
        self._watched: dict[Name, int] = {}  #: keys that are being read, with the end of their latest change
        self._resumes = place is not None  #: what came up to now may have been applied by an earlier run
        self._doubt_until = 0
        self._at_once = KEYS_READ[0] * 10
        self._walk: deque[tuple[int, bytes]] | None = None  #: databases to be compared, each with SCAN's cursor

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
        if self._cutter is None or self.copying or self.feed.snapshot is not None:
            return None
        waiting = [changes[0].begin for changes in (self._under_way, self._changes) if changes]
        return min(self._now(), self._doubts.since or self._now(), *waiting)

    async def has(self, offset: int) -> bool:
        """Whether the target has everything up to there."""
        return self.whole and not self._target.distrusted and self.offset >= offset

    async def run(self) -> None:
        """Until cancelled. Raises Failure."""
        try:
            while True:
                try:
                    await self._turn()
                except SourceChanged:
                    continue
                except UnsupportedChange as error:
                    raise Failure(str(error)) from None
        finally:
            with trio.CancelScope(shield=True):
                await self._target.servers.aclose()
                await self._primary.aclose()

    async def _turn(self) -> None:
        if self.guarded and self.feed.snapshot is not None:  # leave it untaken: the old position is invalid now
            raise Failure(
                f"{self.feed.address} cannot resume from the saved position, and a full copy would overwrite the "
                "target's data. If the target is not in use yet, run the import again with --replace"
            )
        snapshot = self.feed.take_snapshot()
        if snapshot is not None:
            with snapshot.file:
                await self._copy(snapshot)
        if self._cutter is None or not self.feed.online:
            await trio.sleep(PAUSE / 4)
            return
        if self._resumes:
            if self._mixed:
                self._others = await self._target.names(self.scope)
            self._doubt_until = await self._primary.offset()
            self._resumes = False
        if self._target.distrusted:
            self._target.distrusted, self.whole, self._walk = False, False, None
        self._pull()
        await self._advance()
        self.feed.acknowledge(self.offset)
        if self._doubts:
            await self._recopy()
        if not self.whole and len(self._doubts) < KEYS_READ[-1]:
            await self._compare_on()
        elif not self._doubts:
            await self.feed.more(1.0)

    # ---- the snapshot

    async def _copy(self, snapshot: Snapshot) -> None:
        self.copying, self.whole, self._walk, self._resumes = True, False, None, False
        self.copied = 0
        self._doubts.clear()
        self._changes.clear()
        self._later.clear()
        self._cutter = None
        before = await self._target.names(self.scope)
        restores = Restores(snapshot.file, valkey=self._target.servers.valkey)
        parcels: list[RequestBatch] = []
        size = 0
        for name, request in restores:
            before.discard(name)
            parcels.append(RequestBatch(key_slot(name[1]), [(name[0], request)]))
            size += len(request[3])
            if len(parcels) >= PORTION or size >= PORTION_BYTES:
                await self._restore(parcels, snapshot, restores)
                parcels, size = [], 0
        await self._restore(parcels, snapshot, restores)
        if self._alone:  # left by an earlier copy, and since deleted on the source
            for name in before:
                self._doubts.add(name, (snapshot.offset, restores.selected))
        else:
            self._others = {name for name in before if name not in self._doubts}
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
        """Apply the received changes to the target, optionally only up to an offset."""
        sent = self._under_way = []
        changes = self._changes
        while changes and (until is None or changes[0].end <= until):
            change = changes.popleft()
            for name in change.names:
                if name in self._watched:
                    self._watched[name] = change.end
            if change.treatment is Treatment.AS_IT_IS and self._is_known(change):
                sent.append(change)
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

    def _is_known(self, change: Change) -> bool:
        """Whether a change's keys are up to date on the target, and all on one node."""
        if change.end <= self._doubt_until:
            return False
        for name in change.names:
            if name in self._doubts or name in self._others:
                return False
        if not self._target.servers.clustered or len(change.names) == 1:
            return True
        return len({key_slot(key) for _, key in change.names}) == 1

    def _doubt(self, change: Change) -> None:
        """Mark the keys that a change wrote for rereading."""
        for step in change.steps:
            for name in written_by(step):
                self._doubts.add(name, change.begin)
                self._others.discard(name)

    async def _send(self, changes: list[Change]) -> None:
        """Apply changes on the target. Keys of failed or diverging changes, and of changes that depend on them, are in
        doubt."""
        if not changes:
            return
        parcels = [batch_of(change) for change in changes]
        answers = await self._target.servers.send(parcels)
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
            match change.treatment:
                case Treatment.EVERYWHERE:
                    await self._target.everywhere(step)
                case Treatment.EMPTIES:
                    await self._doubt_everything(change)
                case _:
                    raise Failure("the source has swapped two databases (SWAPDB): run the import again, with --replace")

    async def _doubt_everything(self, change: Change) -> None:
        """After a flush on the source, mark all imported keys as in doubt. Raises Failure if they cannot be
        distinguished from the target's own."""
        if self._mixed:
            raise Failure(
                "the source was flushed, and the target has both its own keys and those of an earlier run: "
                "delete the unwanted ones, and run the import again with --replace"
            )
        for name in await self._target.names(self.scope) - self._others:
            self._doubts.add(name, change.begin)

    # ---- keys in doubt

    async def _read(self, names: list[Name]) -> dict[Name, Value | None]:
        """Read keys from the source and advance the target to the same offset. Keys that changed meanwhile are omitted.
        Raises SourceChanged."""
        read = await self._primary.read(names)
        high = max(offset for _, offset in read.values())
        self._watched = dict.fromkeys(names, 0)
        assert self._cutter is not None
        while self._cutter.offset < high:
            await self.feed.more(PAUSE)
            self._pull()
        await self._advance(high)
        changed, self._watched = self._watched, {}
        return {name: value for name, (value, offset) in read.items() if changed[name] <= offset}

    async def _recopy(self) -> None:
        """Copy some of the keys in doubt from the source."""
        values = await self._read(self._doubts.first(self._at_once))
        self._adjust_batch(values)
        parcels = [RequestBatch(key_slot(name[1]), [writing(name, value)]) for name, value in values.items()]
        answers = await self._target.servers.send(parcels)
        for at, (name, value) in enumerate(values.items()):
            if value is not None and error_in(answers[at]).startswith("ERR DUMP payload version"):
                # the source is newer than the target
                payload = repacked(value.payload, valkey=self._target.servers.valkey)
                parcels[at].steps = [writing(name, value._replace(payload=payload))]
                (answers[at],) = await self._target.servers.send([parcels[at]])
            if not error_in(answers[at]):
                self._doubts.settle(name)
        await self._target.back_off(parcels, answers)

    def _adjust_batch(self, values: dict[Name, Value | None]) -> None:
        """Adjust the batch size for the next read."""
        size = sum(len(value.payload) for value in values.values() if value is not None)
        factor = 2 if size < READ_BYTES // 4 else 0.5 if size > READ_BYTES else 1
        self._at_once = min(KEYS_READ[-1], max(KEYS_READ[0], int(self._at_once * factor)))

    # ---- the comparison

    async def _compare_on(self) -> None:
        """Compare the next few of the source's keys. Raises SourceChanged."""
        if self._walk is None:
            (text,) = await self._primary.ask((0, [b"INFO", b"keyspace"]))
            databases = keys_by_database(text.decode() if isinstance(text, bytes) else "")
            self._walk = deque((database, b"0") for database in databases)
            self.compared = 0
        if not self._walk:
            self.whole, self._walk = True, None
            return
        database, cursor = self._walk[0]
        answer = await self._primary.ask((database, [b"SCAN", cursor, b"COUNT", b"%d" % self._at_once]))
        cursor, names = page_in(answer, database, self.feed.address)
        while names:
            portion, names = names[: self._at_once], names[self._at_once :]
            await self._compare(portion)
        self._walk.popleft()
        if cursor != b"0":
            self._walk.appendleft((database, cursor))

    def _now(self) -> Place:
        """The position up to which the target has everything."""
        assert self._cutter is not None
        return self._cutter.offset, self._cutter.database

    async def _compare(self, names: list[Name]) -> None:
        """Compare source and target at the same stream position. Raises SourceChanged."""
        values = await self._read(names)
        self._adjust_batch(values)
        certain = [(name, value) for name, value in values.items() if value is not None and name not in self._doubts]
        parcels = [RequestBatch(key_slot(name[1]), steps_for([name])) for name, _ in certain]
        soon = time() * 1000 + SOON
        for (name, value), answer in zip(certain, await self._target.servers.send(parcels), strict=True):
            if isinstance(answer, Failure) or error_in(answer):
                self._target.distrusted = True
                self._doubts.add(name, self._now())
                continue
            there = values_in(answer, [name])[name]
            self.compared += 1
            if 0 <= value.expires_at < soon:
                continue
            if there is None or there.expires_at != value.expires_at or not same(value.payload, there.payload):
                self.differed += 1
                self._doubts.add(name, self._now())
