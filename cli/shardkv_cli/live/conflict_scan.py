"""Reads the keys of one shard on both sides, and reports them to the ``ConflictCheck``. It writes nothing."""

from ..survey.view import parse_info
from .bulk import first_batch, read_keys, reading_requests
from .changes import Name
from .comparison import Comparison
from .conflict_check import ConflictCheck, Occasion
from .primary import Read
from .read_limit import KEYS_MAX
from .reading import Values
from .replay import Replay
from .servers import ids_of
from .sieve import sift


class ConflictScan:
    """Before a copy it does not wait for the stream. Otherwise its work counts as the comparison of all keys."""

    def __init__(self, check: ConflictCheck, replay: Replay, comparison: Comparison) -> None:
        self.check = check
        self._replay = replay
        self._comparison = comparison
        self._primary, self._target, self._permit = replay.primary, replay.target, replay.target.permit
        self._history = replay.feed.history  #: the replication id of the last run or conflict check
        self._has_begun = False
        self._occasion = Occasion.RESUMED
        self._source_ids: set[str] = set()
        check.awaited.add(self)

    @property
    def is_awaited(self) -> bool:
        """Whether this shard has yet to do its part."""
        return self in self.check.awaited

    def open(self) -> None:
        """Ask for a conflict check."""
        self._has_begun = False
        self.check.awaited.add(self)
        self._comparison.start_over()

    def close(self) -> None:
        """Call this once no shard is awaited. Raises Failure unless the import may write."""
        self.check.conclude()
        self._history = self._replay.feed.history
        self._permit.servers |= self._target.ids
        self._permit.sources |= self._source_ids
        self._permit.imported.complete()

    async def step(self) -> None:
        """Do some of this shard's part. After SourceChanged it can be called again. Raises Failure."""
        comparison, rounds = self._comparison, self._replay.rounds
        if not self._has_begun or comparison.is_outdated:
            await self._begin()
        elif names := rounds.first(KEYS_MAX, skipped=()):
            await self._scan_singly(names)
        elif not comparison.scan.is_done:
            await comparison.scan.step(rounds, self._sift)
        elif await self._target.confirm():
            self.check.awaited.remove(self)

    async def _begin(self) -> None:
        replay, self._has_begun = self._replay, False
        await self._comparison.look_at_target()
        info = await self._primary.identity()
        self._source_ids, self._occasion = ids_of(info), await self._occasion_for(info)
        if not replay.copying:  # An earlier run may have applied any change up to now.
            await replay.hold_back_until(replay.feed.history, await self._primary.offset())
        await self.check.begin(self._primary, self._target, self._occasion)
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

    async def _sift(self, database: int, keys: list[bytes]) -> tuple[int, list[Name]]:
        count = len(keys := keys[: self._target.servers.read_limit.count(database)])
        replay, history, requests = self._replay, self._replay.feed.history, reading_requests(keys)
        found = await read_keys(self._target.servers, database, keys, requests)
        if replay.copying:
            wanted = self._permit.may_conflict_among(database, keys, found.payloads)
            keys, requests, found = [keys[at] for at in wanted], [requests[at] for at in wanted], found.only(wanted)
        values, offset = await self._primary.read_many(database, keys, requests)
        if not replay.copying:
            await replay.hold_back_until(history, offset)
        sifted = sift(replay, database, keys, values, found)
        self._comparison.compared += len(sifted)
        self.check.note_equal(sifted)
        return count, sifted.left

    async def _scan_singly(self, names: list[Name]) -> None:
        """The target does not change meanwhile, so a key may differ only because the stream is held back."""
        replay = self._replay
        history, found = replay.feed.history, await self._target.read(await first_batch(self._target.servers, names))
        wanted = [name for name, there in found.items() if not replay.copying or self._permit.may_conflict(name, there)]
        while wanted:
            read, reached = await self._primary.read(wanted)
            if replay.copying:
                self._judge(read, found)
            else:
                await replay.hold_back_until(history, reached)
                values, equal = self._judge(read, found)
                self._comparison.count(values, {name: found[name] for name in read if name not in replay.doubts}, equal)
            del wanted[: len(read)]
        for name in found:
            replay.rounds.left.pop(name, None)

    def _judge(self, read: Read, found: Values) -> tuple[Values, Values]:
        """Returns the source's values, and the equal ones."""
        values = {name: value for name, (value, _) in read.items()}
        return values, self.check.judge(values, found, self._occasion)
