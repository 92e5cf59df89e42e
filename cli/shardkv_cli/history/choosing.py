"""Chooses the AOFs that have a cluster's data at the end of a second.

Each shard of that time needs one. The AOF of its primary is exact. That of any other node may lag, so the one that had
come furthest is taken.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import reduce
from itertools import pairwise
from operator import or_

from shardkv.cluster.migration.slot_state import SlotState
from shardkv.cluster.topology.nodes import bitmap_of, ranges_of

from ..access import Access
from ..exits import Unchanged
from ..files.point_in_time import shown_time
from ..slots import show_ranges
from ..survey.reports import Survey
from .scanning import Moment, Span
from .sources import Source, Unusable, slots_to_cover


@dataclass(frozen=True, slots=True)
class Part:
    """One shard at the end of a second. ``slots`` is the bitmap of those for which no other shard has later data."""

    source: Source
    moment: Moment
    state: SlotState
    slots: int
    since: int  #: the second of the node's last write before, or the first of its AOF

    @property
    def is_of_primary(self) -> bool:
        """Whether its node was the shard's primary."""
        return self.state.primary == self.source.node

    @property
    def saved_slots(self) -> int:
        """The slots whose keys count. Those of a slot that moves key by key are on both shards."""
        return self.slots | bitmap_of(self.state.importing)

    @property
    def progress(self) -> tuple[int, int, bool]:
        """Of two parts of a shard, the greater has more of its writes."""
        return self.state.term, self.moment.offset, self.is_of_primary


class Chooser:
    """Reads each AOF at most once."""

    def __init__(self, seen: Survey, sources: Sequence[Source], access: Access) -> None:
        self._sources = sources
        self._access = access
        self._wanted = slots_to_cover(seen)
        self._terms = {node.line.id: node.last_write.term for node in seen.answering if node.last_write}
        self._spans: dict[Source, list[Span]] = {}
        self.faults: dict[Source, str] = {}  #: why each of these is left out

    async def parts_at(self, second: int) -> list[Part]:
        """The shards at the end of a second. Raises Failure if they lack a slot."""
        parts = await self._best_at(second)
        if not (missing := self._missing(parts)):
            return parts
        reasons = [f"no history has the slots {show_ranges(ranges_of(missing)):.100} at {shown_time(second)}"]
        reasons += self.faults.values()
        if (earliest := await self._earliest_after(second, parts)) is not None:
            raise Unchanged("; ".join(reasons), f"The earliest time after that which works is {shown_time(earliest)}.")
        advice = "A shard has a history only with an AOF and aof-timestamp-enabled yes, and while a node with it runs."
        raise Unchanged("; ".join(reasons), advice)

    def _missing(self, parts: Iterable[Part]) -> int:
        return self._wanted & ~_union(part.slots for part in parts)

    async def _best_at(self, second: int) -> list[Part]:
        best: dict[str, Part] = {}
        exact: dict[str, int] = {}  # by shard: the slots that no other shard can have had
        asked: set[str] = set()
        for source in self._sources:
            if not self._wanted & ~_union(exact.values()):
                break
            if source.node in asked or source.period.shard in exact or not source.period.covers(second):
                continue
            if (part := await self._part_of(source, second)) is None:
                continue
            asked.add(source.node)
            state = part.state
            best[state.shard] = max(best.get(state.shard, part), part, key=lambda each: each.progress)
            if part.is_of_primary and self._terms.get(source.node) == state.term:
                leaving = _union(offer.slots for offer in state.offers) | bitmap_of(state.migrating)
                exact[state.shard] = state.slots & ~leaving
        return _without_overlaps(best.values())

    async def _spans_of(self, source: Source) -> list[Span]:
        if source not in self._spans and source not in self.faults:
            try:
                self._spans[source] = list((await source.scan(self._access)).spans())
            except Unusable as fault:
                self.faults[source] = fault.message
        return [] if source in self.faults else self._spans[source]

    async def _part_of(self, source: Source, second: int) -> Part | None:
        span = next((span for span in await self._spans_of(source) if span.begins <= second < span.ends), None)
        if span is None or (state := span.moment.state) is None:
            return None
        if span.is_doubtful and not await self._has_led_after(state, second):
            return None
        return Part(source, span.moment, state, state.slots, span.begins)

    async def _has_led_after(self, state: SlotState, second: int) -> bool:
        """Whether another node has still followed the primary of this state in a later second."""
        for source in self._sources:
            if source.period.shard == state.shard and source.node != state.primary and source.period.ends > second:
                later = (span.moment.state for span in await self._spans_of(source) if span.begins > second)
                if any(each and each.has_term_of(state) for each in later):
                    return True
        return False

    async def _earliest_after(self, second: int, parts: Sequence[Part]) -> int | None:
        """Only the beginning of an AOF, or a change within one, can bring the missing slots."""
        while self._missing(parts):
            covered = {part.state.shard for part in parts}
            periods = [source.period for source in self._sources if source.period.begins > second]
            times = [period.begins for period in periods if period.shard not in covered]
            times += [time for spans in self._spans.values() for time in _changes_in(spans) if time > second]
            if (following := min(times or [period.begins for period in periods], default=None)) is None:
                return None
            second, parts = following, await self._best_at(following)
        return second


def _changes_in(spans: Sequence[Span]) -> Iterable[int]:
    """The seconds in which an AOF begins, its slots have changed, or a gap has ended."""
    yield from (span.begins for span in spans[:1])
    for earlier, later in pairwise(spans):
        if earlier.moment.state is not later.moment.state or earlier.ends < later.begins or earlier.is_doubtful:
            yield later.begins


def _without_overlaps(parts: Iterable[Part]) -> list[Part]:
    """Just after a move, both shards may claim a slot. The new owner has the greater epoch."""
    taken, chosen = 0, []
    for part in sorted(parts, key=lambda part: -part.state.epoch):
        if (slots := part.slots & ~taken) or part.state.importing:
            chosen.append(replace(part, slots=slots))
        taken |= slots
    return chosen


def _union(bitmaps: Iterable[int]) -> int:
    return reduce(or_, bitmaps, 0)
