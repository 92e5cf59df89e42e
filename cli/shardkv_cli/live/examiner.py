"""Reads the keys of one shard on both sides, and reports them to the ``examination``. It writes nothing."""

from __future__ import annotations

from collections.abc import Mapping

from ..survey.view import parse_info
from .bulk import read_keys, reading_requests
from .changes import Name
from .comparison import Comparison
from .examination import Examination, Occasion
from .older_records import presume_keys
from .reading import Value, Values
from .replay import Replay
from .servers import ids_of
from .sieve import sift


class Examiner:
    """Before a copy it does not wait for the stream. Otherwise its work counts as the comparison of all keys."""

    def __init__(self, examination: Examination, replay: Replay, comparison: Comparison) -> None:
        self.examination = examination
        self._replay = replay
        self._comparison = comparison
        self._primary, self._target, self._permit = replay.primary, replay.target, replay.target.permit
        self._history = replay.feed.history  #: the replication id of the last run or examination
        self._has_begun = False
        self._occasion = Occasion.RESUMED
        self._source_ids: set[str] = set()
        examination.awaited.add(self)

    @property
    def is_awaited(self) -> bool:
        """Whether this shard has yet to do its part."""
        return self in self.examination.awaited

    def open(self) -> None:
        """Ask for an examination."""
        self._has_begun = False
        self.examination.awaited.add(self)
        self._comparison.start_over()

    def close(self) -> None:
        """Call this once no shard is awaited. Raises Failure unless the import may write."""
        self.examination.conclude()
        self._history = self._replay.feed.history
        self._permit.servers |= self._target.ids
        self._permit.sources |= self._source_ids
        self._permit.imported.complete()

    async def step(self) -> None:
        """Do some of this shard's part. After SourceChanged it can be called again. Raises Failure."""
        comparison, rounds = self._comparison, self._replay.rounds
        if not self._has_begun or comparison.is_outdated:
            await self._begin()
        elif names := rounds.first(comparison.at_once, skipped=()):
            await self._examine(names)
        elif not comparison.scan.is_done:
            await comparison.scan.step(rounds, self._sift, comparison.sifted_at_once)
        elif await self._target.confirm():
            self.examination.awaited.remove(self)

    async def _begin(self) -> None:
        replay, self._has_begun = self._replay, False
        await self._comparison.look_at_target()
        info = await self._primary.identity()
        self._source_ids, self._occasion = ids_of(info), await self._occasion_for(info)
        if not replay.copying:  # An earlier run may have applied any change up to now.
            await replay.hold_back_until(replay.feed.history, await self._primary.offset())
        await self.examination.begin(self._primary, self._target, replay.waiting, self._occasion)
        # No key can stop a copy into an empty target, or a first one with --replace, and none has to be saved.
        is_first = self._permit.replace and not self._permit.imported.exceeds(0)
        if replay.copying and (is_first or not await self._target.has_any(lambda _: True)):
            self._comparison.scan.skip()
        self._has_begun = True

    async def _occasion_for(self, info: str) -> Occasion:
        """A primary that keeps running takes a new replication id when it frees its backlog. A replica takes one only
        from its primary, which may have come back empty."""
        facts, known = parse_info(info), ids_of(info) & self._permit.sources
        has_other_primary = facts.get("role") == "slave" and known == {facts.get("run_id")}
        if not known or (has_other_primary and not await self._primary.databases()):
            return Occasion.EMPTIED
        is_resumed = self._replay.feed.history == self._history and not self._replay.copying
        return Occasion.RESUMED if is_resumed else Occasion.COPIED

    async def _sift(self, database: int, keys: list[bytes]) -> list[Name]:
        replay, history, requests = self._replay, self._replay.feed.history, reading_requests(keys)
        found = await read_keys(self._target.servers, database, keys, requests)
        if replay.copying:
            wanted = self._permit.may_conflict_among(database, keys, found.payloads)
            keys, requests, found = [keys[at] for at in wanted], [requests[at] for at in wanted], found.only(wanted)
        values, offset = await self._primary.read_many(database, keys, requests)
        if not replay.copying:
            await replay.hold_back_until(history, offset)
        sifted = sift(replay, database, keys, values, found)
        self._comparison.count_sifted(sifted)
        self.examination.note_equal(sifted)
        return sifted.left

    async def _examine(self, names: list[Name]) -> None:
        """The target does not change meanwhile, so a key may differ only because the stream is held back."""
        replay = self._replay
        history, found = replay.feed.history, await self._target.read(names)
        if replay.copying:
            wanted = [name for name, there in found.items() if self._permit.may_conflict(name, there)]
            self._judge(await self._primary.read(wanted), found)
        else:
            read = await self._primary.read(list(found))
            await replay.hold_back_until(history, max((offset for _, offset in read.values()), default=0))
            values, equal = self._judge(read, found)
            self._comparison.count(values, {name: found[name] for name in found if name not in replay.doubts}, equal)
        for name in found:
            replay.rounds.left.pop(name, None)

    def _judge(self, read: Mapping[Name, tuple[Value | None, int]], found: Values) -> tuple[Values, Values]:
        """Returns the source's values, and the equal ones."""
        values = {name: value for name, (value, _) in read.items()}
        self._comparison.adjust_batch(values)
        presume_keys(self._permit, values, self._replay.waiting)
        return values, self.examination.judge(values, found, self._occasion)
