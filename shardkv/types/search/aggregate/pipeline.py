"""A running plan: reads its rows within the time limit and formats them for replies."""

from collections.abc import Callable, Iterator
from typing import Final

from shardkv.module import Simple
from shardkv.resp.encoder import encode
from shardkv.resp.replies import Reply

from ..arguments import Steps
from ..results.profile import Profile
from ..slicing import in_slices
from .batches import BATCH, Batch
from .encoding import RowEncoder, joined, labelled
from .fusion import Candidates
from .loading import Matching
from .plan import AggregatePlan
from .sorting import Nearest
from .stages import Collector, Limit, connect
from .timer import Timer

_VALUES_PER_SLICE: Final = 256


class Pipeline:
    """Each ``read`` has the whole time limit. ``finished``: no rows are left."""

    def __init__(self, plan: AggregatePlan) -> None:
        self.plan = plan
        self.finished = False
        self.last = plan.stages[-1] if plan.stages else plan.origin
        self._timer = Timer(plan.index, plan.options)
        self._replies = 0
        connect([plan.origin, *plan.stages], self._timer)

    @classmethod
    def start(cls, plan: AggregatePlan, profile: Profile | None) -> Steps[Pipeline]:
        """Run the plan's query."""
        yield from plan.origin.start()
        if profile is not None:
            profile.step(plan.origin.title, plan.origin.found)
        return cls(plan)

    def report(self, profile: Profile | None) -> None:
        """Add the work of the stages to a profile."""
        if profile is None:
            return
        if isinstance(origin := self.plan.origin, Matching | Candidates):
            profile.matches = origin.matches
        profile.warnings = self.warnings
        for stage in self.plan.stages:
            profile.step(stage.description, stage.produced, stage.seconds - stage.upstream.seconds)

    @property
    def warnings(self) -> list[str]:
        """Why the result may be incomplete."""
        return list(dict.fromkeys([*self.plan.origin.warnings, *self._timer.warnings]))

    def read(self, count: float, convert: Callable[[Batch], Iterator[bytes]]) -> Steps[list[bytes]]:
        """The next ``count`` rows, as one string for each batch; fewer at the end, or after a timeout."""
        found: list[bytes] = []
        self._timer.restart()
        while count > 0:
            batch = yield from self.last.pull(int(min(count, BATCH)))
            if batch is None:
                self.finished = True
                for stage in self.plan.stages:
                    yield from stage.take_apart()
                break
            count -= batch.size
            if batch.size:
                pieces = yield from in_slices(convert(batch), _VALUES_PER_SLICE // (len(self.plan.names) + 4))
                found.append(b"".join(pieces))
            if count > 0 and self.last.streams and self._timer.expired():
                break
            yield
        self.plan.index.check_open()
        return found

    def encoded_rows(self, count: float, *, resp3: bool, wrapped: bool) -> Steps[tuple[int, list[bytes]]]:
        """``read`` with a RowEncoder: the number of rows, and their bytes."""
        plan = self.plan
        encoder = RowEncoder(list(plan.names), plan.layout, resp3=resp3, expand=plan.options.expand, wrapped=wrapped)
        before = self.last.produced
        pieces = yield from self.read(count, encoder.pieces)
        return self.last.produced - before, pieces

    def reply(self, count: float, resp3: bool) -> Steps[Reply]:
        """The reply of FT.AGGREGATE with the next ``count`` rows."""
        rows, pieces = yield from self.encoded_rows(count, resp3=resp3, wrapped=resp3)
        total = self._total(bool(rows))
        self._replies += 1
        if not resp3:
            layout = self.plan.layout
            return joined(1 + rows * (layout.content + layout.with_sort_keys), [encode(total, resp3), *pieces])
        return labelled(
            attributes=[],
            total_results=total,
            format=Simple("EXPAND" if self.plan.options.expand else "STRING"),
            results=joined(rows, pieces),
            warning=list(map(Simple, self.warnings)),
        )

    def _total(self, has_rows: bool) -> int:
        """Redis reports how many documents or groups it had read when it produced the first row of the reply."""
        stages = self.plan.stages
        if any(isinstance(stage, Collector) and not isinstance(stage, Nearest) for stage in stages):
            return 0 if self._replies else self.last.total
        if self._replies:
            return int(has_rows)
        return 1 + sum(stage.offset for stage in stages if isinstance(stage, Limit)) if has_rows else self.last.total
