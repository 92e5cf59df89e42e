"""Takes one primary through the copy, the conflict checks and the following. The package docstring explains how."""

from collections.abc import Callable
from contextlib import suppress
from itertools import chain, islice
from typing import Final

import trio

from ..access import Access
from ..exits import Failure
from ..module_data import requests_for
from .changes import Place, UnsupportedChange
from .comparison import Comparison
from .conflict_check import ConflictCheck
from .conflict_scan import ConflictScan
from .feed import PAUSE, Feed, Snapshot
from .libraries_and_indexes import define, define_indexes
from .permit import Permit
from .primary import Primary, SourceChanged
from .read_limit import KEYS_MAX
from .replay import Replay
from .servers import Servers
from .snapshot import Portion, Restores
from .target import Target

#: How often a shard looks whether the others have finished their conflict check.
POLL_SECONDS: Final = 0.05
#: How long a run that ends may take to record the results of its last changes.
LAST_READ_SECONDS: Final = 5.0


class ShardImporter:
    """``scope``: the primary's slots, None for a standalone server. ``place``: where an earlier run stopped."""

    def __init__(
        self,
        feed: Feed,
        target: Servers,
        access: Access,
        scope: frozenset[int] | None,
        *,
        place: Place | None,
        permit: Permit,
        check: ConflictCheck,
    ) -> None:
        self.feed = feed
        self.permit = permit
        self.target = target
        self.copied = 0
        self.before_writing: Callable[[], None] = lambda: None  #: called whenever a conflict check has passed
        self._target = Target(target, permit)
        self._primary = Primary(feed, access, scope)
        self._is_following = False  #: it is in a turn that applies the stream
        self._is_ending = False  #: it begins no more turns
        self._emptied = permit.emptied  #: as of the last copy
        self.replay = Replay(feed, self._primary, self._target, place)
        self.comparison = Comparison(self.replay)
        self.conflict_scan = ConflictScan(check, self.replay, self.comparison)

    @property
    def offset(self) -> int:
        """The target has everything up to here."""
        place = self.place
        return 0 if place is None else place[0]

    @property
    def place(self) -> Place | None:
        """The offset and database from which another run can resume, if there is one yet."""
        if self.replay.copying or self.feed.snapshot is not None or self._needs_new_copy:
            return None
        return self.replay.place

    async def has(self, offset: int) -> bool:
        """Whether the target has everything up to there."""
        return self.comparison.is_whole and not self._target.distrusted and self.offset >= offset

    def has_compared(self, moment: float) -> bool:
        """Whether all writes before this time of trio's clock have been compared. If not, that begins at once."""
        self.replay.rounds.wanted = moment
        self.feed.news.set()
        return not self._target.distrusted and self.replay.rounds.covered >= moment

    @property
    def has_changes(self) -> bool:
        """Whether keys have changed since they were compared."""
        replay = self.replay
        return bool(replay.rounds.changed or replay.rounds.left or replay.waiting or replay.doubts)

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
                    self.replay.copying = True  # a run that resumed would only meet the same command again
                    raise Failure(f"{error}; run the import again") from None
            is_quiet = not (self._target.was_disconnected or self.conflict_scan.is_awaited)
        finally:
            with trio.CancelScope(shield=True):
                with trio.move_on_after(LAST_READ_SECONDS), suppress(Failure):
                    await self.comparison.record_last_changes(is_quiet=is_quiet)
                await self.target.aclose()
                await self._primary.aclose()

    async def _turn(self) -> None:
        snapshot = self.feed.take_snapshot()
        if snapshot is not None:
            with snapshot.file:
                await self._copy(snapshot)
            self._primary.note_progress()
        if self.replay.copying or not self.feed.online:
            await trio.sleep(PAUSE / 4)
        elif self.conflict_scan.is_awaited:
            await self._check_conflicts()
        elif self._needs_new_copy:
            self.replay.copying = True
            self.comparison.start_over()
            await self.feed.start_over()
        elif self.comparison.is_outdated:
            await self.comparison.look_at_target()
            if self._target.ids.isdisjoint(self.permit.servers):
                self.conflict_scan.open()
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
        doubts = self.replay.doubts
        await self.replay.advance()
        if self._is_ending:
            return
        if doubts and not await self.comparison.recopy():
            self.conflict_scan.open()  # It counts all keys that stop the import, or finds the target flushed.
            return
        if self.replay.rounds.is_due(trio.current_time()) and len(doubts) < KEYS_MAX:
            await self.comparison.step()
        elif not (doubts or self._target.distrusted):
            await self.feed.more(1.0)
        self._primary.note_progress()

    async def _check_conflicts(self) -> None:
        """Scan this shard's keys, and wait for the other shards that do so. Raises Failure if the import may not go
        on, and SourceChanged for a new snapshot."""
        while self.conflict_scan.check.awaited:
            self.replay.hold_back()
            with suppress(SourceChanged):
                await (self.conflict_scan.step() if self.conflict_scan.is_awaited else self.feed.more(POLL_SECONDS))
                self._primary.note_progress()
        self.conflict_scan.close()
        self.before_writing()

    # ---- the snapshot

    @property
    def _needs_new_copy(self) -> bool:
        """Whether the target was emptied. Rereading would not do: only a snapshot has indexes and compaction rules."""
        return self._emptied != self.permit.emptied

    async def _copy(self, snapshot: Snapshot) -> None:
        self.replay.copying, self.copied = True, 0
        self.conflict_scan.open()
        restores = Restores(snapshot.file, self.target.packing)
        entries = iter(restores)
        first = list(islice(entries, 1))  # The database in which the stream continues is known by then.
        self.replay.restart(snapshot, restores.selected)
        await self._check_conflicts()
        self._emptied = self.permit.emptied
        for portion in chain(first, entries):
            await self._restore(portion)
        for code in restores.libraries:
            await define(self._target, (0, [b"FUNCTION", b"LOAD", b"REPLACE", code]))
        await define_indexes(self._target, requests_for(restores.module_data, replace=False))
        self.comparison.start_over()  # That also finds the keys of an earlier copy that the source has deleted since.
        self.replay.copying = False

    async def _restore(self, portion: Portion) -> None:
        """Send the snapshot's keys. Those that somebody else has written on the target are in doubt."""
        database, keys, requests = portion
        if len(owned := self._primary.owned(keys)) < len(keys):
            keys, requests = owned, list(map(dict(zip(keys, requests, strict=True)).__getitem__, owned))
        for name in await self._target.restore(database, keys, requests):
            self.replay.doubt(name)
        self.copied += len(keys)
        self.replay.hold_back()
