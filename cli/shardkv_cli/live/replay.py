"""Applies one primary's stream to the target, and keeps track of the keys for which it cannot."""

from collections import deque
from math import inf
from typing import Final

from shardkv.keyspace.slots import key_slot

from .changes import Change, Cutter, Name, Place, Treatment, UnsupportedChange, deleted_by, written_by
from .compaction_rules import Compactions
from .doubts import Doubts
from .feed import PAUSE, Feed, Snapshot
from .keyless_requests import deletes_unnamed_keys
from .libraries_and_indexes import define
from .primary import Primary, SourceChanged
from .reading import Value
from .rounds import Rounds
from .sending import agrees, batch_of
from .servers import CONNECTION_LOST, PORTION, PORTION_BYTES, is_temporary
from .target import Target
from .vector_updates import VectorUpdates

#: So much of the stream is parsed at once. Parsed changes take ten times the memory.
PARSED_BYTES: Final = 1 << 18


class Replay:
    """``place``: where an earlier run stopped. The methods raise SourceChanged if a new stream has started, and Failure
    and UnsupportedChange."""

    def __init__(self, feed: Feed, primary: Primary, target: Target, place: Place | None) -> None:
        self.feed = feed
        self.primary = primary
        self.target = target
        self.copying = place is None  #: the snapshot that the stream continues is not restored yet
        self.waiting: deque[Change] = deque()  #: parsed but not applied
        self.under_way: list[Change] = []  #: sent to the target but not confirmed
        self.doubts = Doubts()
        self.rounds = Rounds()
        self.vectors = VectorUpdates()
        self._cutter = Cutter(*place or (0, 0))
        self._compactions = Compactions()
        self._watched: dict[Name, int] = {}  #: keys that are being read, with the end of their latest change

    @property
    def place(self) -> Place:
        """The position up to which the target has all changes."""
        begins = [changes[0].begin for changes in (self.under_way, self.waiting) if changes]
        return min([self.doubts.since or self._now, *begins])

    @property
    def _now(self) -> Place:
        return self._cutter.offset, self._cutter.database

    def restart(self, snapshot: Snapshot, database: int) -> None:
        """Forget the stream so far. It continues after this snapshot, in this database."""
        self.doubts.clear()
        self.waiting.clear()
        self.under_way = []
        self._cutter = Cutter(snapshot.offset, database)

    def doubt(self, name: Name) -> None:
        """Mark a key for rereading."""
        self.doubts.add(name, self._now)

    # ---- without writing

    def hold_back(self) -> None:
        """Parse the stream without applying it: the keys that it changes are in doubt. Changes without keys wait."""
        has_more = True
        while has_more:
            has_more = self._pull()
            for _ in range(len(self.waiting)):
                change = self.waiting.popleft()
                if change.treatment in (Treatment.AS_IT_IS, Treatment.READ_ANEW):
                    self._doubt_keys_of(change)
                else:
                    self.waiting.append(change)

    async def hold_back_until(self, history: str, offset: int) -> None:
        """The same, once the stream has arrived up to an offset."""
        self.hold_back()
        while not self._has_parsed(history, offset):
            await self.feed.more(PAUSE)
            self.hold_back()

    def _pull(self) -> bool:
        """Parse a portion of the received stream. Returns whether there was any."""
        if self.feed.snapshot is not None:
            raise SourceChanged
        size, enough = 0, len(self.waiting) + PORTION
        while size < PORTION_BYTES and len(self.waiting) < enough and (data := self.feed.take(PARSED_BYTES)):
            self.waiting += self._cutter.feed(data)
            size += len(data)
        return size > 0

    def _has_parsed(self, history: str, offset: int) -> bool:
        """Raises SourceChanged if a failover has made the offset meaningless."""
        if self.feed.history != history:
            raise SourceChanged
        return self._cutter.offset >= offset

    def _doubt_keys_of(self, change: Change) -> None:
        for step in change.steps:
            for name in filter(self.primary.owns, written_by(step)):
                self.doubts.add(name, change.begin)
                self.rounds.changed.add(name)

    # ---- writing

    async def advance(self) -> None:
        """Apply all changes that have arrived."""
        arrived, has_more = self.feed.received, True
        while has_more:
            has_more = self._pull() and self._cutter.offset < arrived
            await self._apply(inf)

    async def reach(self, history: str, offset: int) -> None:
        """Advance the target to an offset of the source."""
        while True:
            had_any, is_there = self._pull(), self._has_parsed(history, offset)
            await self._apply(offset)
            if is_there:
                return
            if not had_any:
                await self.feed.more(PAUSE)

    async def read(self, names: list[Name]) -> dict[Name, Value | None]:
        """Read the first of these keys from the source, and advance the target to the same offset. Keys that changed
        meanwhile are omitted."""
        history = self.feed.history
        read, reached = await self.primary.read(names)
        self._watched = dict.fromkeys(read, 0)
        await self.reach(history, reached)
        changed, self._watched = self._watched, {}
        return {name: value for name, (value, offset) in read.items() if changed[name] <= offset}

    async def _apply(self, until: float) -> None:
        sent = self.under_way = []
        changes = self.waiting
        await self.primary.refuse_moved(name for change in changes for name in deleted_by(change))
        while changes and changes[0].end <= until:
            change = changes.popleft()
            self.vectors.note_change(change)
            for name in change.names:
                if name in self._watched:
                    self._watched[name] = change.end
            if change.treatment is Treatment.AS_IT_IS and self._is_known(change):
                sent.append(change)
                self.rounds.changed.update(change.names)
                if len(sent) >= PORTION:
                    await self._send(sent)
            elif change.treatment in (Treatment.AS_IT_IS, Treatment.READ_ANEW):
                self._doubt_keys_of(change)
            else:
                await self._send(sent)
                sent.append(change)
                await self._apply_keyless(change)
                sent.clear()
        await self._send(sent)

    def _is_known(self, change: Change) -> bool:
        """Whether a change's keys are up to date on the target, and all on one node."""
        for name in change.names:
            if name in self.doubts or not self.primary.owns(name):
                return False
        if not self.target.servers.clustered or len(change.names) == 1:
            return True
        return len({key_slot(key) for _, key in change.names}) == 1

    async def _send(self, changes: list[Change]) -> None:
        """Apply changes on the target. Keys of failed or diverging changes, and of changes that depend on them, are in
        doubt."""
        if not changes:
            return
        self.rounds.changed.update(await self._compactions.add_destinations(changes, self.target.servers))
        batches = [batch_of(change) for change in changes]
        lost = [CONNECTION_LOST] * len(batches)
        answers = lost if self.target.was_disconnected else await self.target.gate.send(batches)
        doubted = []
        for change, batch, answer in zip(changes, batches, answers, strict=True):
            if not agrees(batch, answer) or any(name in self.doubts for name in change.names):
                self._doubt_keys_of(change)
                doubted.append(answer)
        changes.clear()
        if any(map(is_temporary, doubted)):
            await self.target.refresh_topology()

    async def _apply_keyless(self, change: Change) -> None:
        """Apply a change that is not about individual keys."""
        for step in change.steps:
            if change.treatment is Treatment.TOO_MUCH:
                raise UnsupportedChange("the source has swapped two databases (SWAPDB)")
            if change.treatment is Treatment.EVERYWHERE:
                await define(self.target, step)
            if deletes_unnamed_keys(change):
                self.target.distrusted = True  # The comparison of all keys finds them.
