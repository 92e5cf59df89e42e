"""What a stage of a pipeline is, and the stages that treat each row by itself: APPLY, FILTER and LIMIT."""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import compress, islice
from typing import ClassVar, Final

from ..arguments import Steps
from ..expressions.parser import Expression
from ..expressions.values import Value
from ..slicing import in_slices
from . import loops
from .batches import BATCH, Batch, displayed
from .timer import Timer

_TOKENS_PER_SLICE: Final = 2000
_BYTES_PER_TOKEN: Final = 4


class Stage(ABC):
    """Produces rows on demand, usually from those of the stage before it."""

    #: The name in FT.PROFILE.
    title: ClassVar[str]
    upstream: Stage
    timer: Timer
    produced = 0
    seconds = 0.0  #: including those of the stages before it

    def pull(self, wanted: int) -> Steps[Batch | None]:
        """At most ``wanted`` more rows, possibly none; None at the end."""
        started = self.timer.stopwatch()
        batch = yield from self._next(wanted)
        self.seconds += self.timer.stopwatch() - started
        if batch is not None:
            self.produced += batch.size
        return batch

    @abstractmethod
    def _next(self, wanted: int) -> Steps[Batch | None]: ...

    @property
    def description(self) -> str:
        """The title, with what the stage computes."""
        return self.title

    @property
    def streams(self) -> bool:
        """Whether documents are still being read while rows come out. Only then can a timeout cut the rows short."""
        return self.upstream.streams

    @property
    def total(self) -> int:
        """The number of matching documents, or of groups."""
        return self.upstream.total

    def split(self, on_shard: bool) -> bool:
        """If the stage needs the rows of all shards, make it a shard's half or the merging half, and return True."""
        return False

    def take_apart(self) -> Iterator[None]:
        """After the last row: free in slices what the stage still holds."""
        return iter(())


class Origin(Stage):
    """The first stage of a pipeline. ``found`` and ``warnings`` are known once it has started."""

    def __init__(self) -> None:
        self.found = 0
        self.warnings: list[str] = []

    @abstractmethod
    def start(self) -> Steps[None]:
        """Run the query."""

    @property
    def streams(self) -> bool:
        """See Stage."""
        return True

    @property
    def total(self) -> int:
        """See Stage."""
        return self.found


class Prepared(Origin):
    """An origin whose rows are all known once it has started."""

    def __init__(self) -> None:
        super().__init__()
        self.batches: Iterator[Batch] = iter(())
        self._rest: Batch | None = None

    @property
    def streams(self) -> bool:
        """See Stage."""
        return False

    def _next(self, wanted: int) -> Steps[Batch | None]:
        yield
        batch, self._rest = self._rest or next(self.batches, None), None
        if batch is not None and batch.size > wanted:
            batch, self._rest = batch.cut(0, wanted), batch.cut(wanted, batch.size)
        return batch


class Collector(Stage):
    """A stage that reads all its input before it produces anything."""

    _collected = False

    @property
    def streams(self) -> bool:
        """See Stage."""
        return False

    def _next(self, wanted: int) -> Steps[Batch | None]:
        while not self._collected:
            batch = yield from self.upstream.pull(BATCH)
            if batch is not None and batch.size:
                yield from self._collect(batch)
            self._collected = batch is None or (self.upstream.streams and self.timer.expired())
            yield
        return (yield from self._emit(wanted))

    @abstractmethod
    def _collect(self, batch: Batch) -> Iterator[None]: ...

    @abstractmethod
    def _emit(self, wanted: int) -> Steps[Batch | None]: ...


class Transform(Stage):
    """A stage that turns each batch into another."""

    def _next(self, wanted: int) -> Steps[Batch | None]:
        batch = yield from self.upstream.pull(wanted)
        if batch is None or not batch.size:
            return batch
        return (yield from self._transform(batch))

    @abstractmethod
    def _transform(self, batch: Batch) -> Steps[Batch]: ...


def _evaluated(expression: Expression, batch: Batch) -> Steps[list[Value]]:
    columns, per_slice = list(map(batch.column, expression.properties)), _TOKENS_PER_SLICE // expression.tokens
    if expression.over_columns is not None and all(loops.all_of_type(column, float) for column in columns):
        with suppress(ArithmeticError, ValueError):
            return (yield from in_slices(islice(expression.over_columns(columns), batch.size), 8 * per_slice))
    if len(columns) == 1 and loops.all_of_type(columns[0], bytes):  # often a tag, with few distinct values
        distinct = dict.fromkeys(columns[0])
        results = yield from _row_by_row(expression, zip(distinct))
        return loops.look_up([dict(zip(distinct, results, strict=True))], columns[0])
    return (yield from _row_by_row(expression, batch.rows(expression.properties)))


def _row_by_row(expression: Expression, rows: Iterable[Sequence[Value]]) -> Steps[list[Value]]:
    evaluate, meter, tokens = expression.evaluate, expression.meter, expression.tokens
    found, work = [], 0
    for row in rows:
        meter.spent = 0
        found.append(evaluate(row))
        work += tokens + meter.spent // _BYTES_PER_TOKEN
        if work >= _TOKENS_PER_SLICE:
            work = 0
            yield
    return found


class Apply(Transform):
    """APPLY."""

    title = "Projector"

    def __init__(self, expression: Expression, name: bytes) -> None:
        self.expression = expression
        self.name = name

    @property
    def description(self) -> str:
        """See Stage."""
        return f"{self.title} - {self.expression.label}"

    def _transform(self, batch: Batch) -> Steps[Batch]:
        batch.columns[self.name] = yield from _evaluated(self.expression, batch)
        batch.columns.pop(displayed(self.name), None)
        return batch


class Filter(Transform):
    """FILTER. As in Redis, rejected rows still count in the total unless it is to be ``exact`` (WITHCOUNT)."""

    title = "Filter"

    def __init__(self, expression: Expression) -> None:
        self.expression = expression
        self.exact = False

    @property
    def description(self) -> str:
        """See Stage."""
        return f"{self.title} - {self.expression.label}"

    @property
    def total(self) -> int:
        """See Stage."""
        return self.produced if self.exact else self.upstream.total

    def _transform(self, batch: Batch) -> Steps[Batch]:
        verdicts = yield from _evaluated(self.expression, batch)
        return batch.select(list(compress(range(batch.size), verdicts)))


class Limit(Stage):
    """LIMIT without SORTBY."""

    title = "Pager/Limiter"

    def __init__(self, offset: int, count: int) -> None:
        self.offset = offset
        self._end = offset + count

    def split(self, on_shard: bool) -> bool:
        """See Stage."""
        if on_shard:
            self.offset = 0
        return True

    def _next(self, wanted: int) -> Steps[Batch | None]:
        seen = self.upstream.produced
        if seen >= self._end:
            return None
        skipped = max(0, self.offset - seen)
        batch = yield from self.upstream.pull(min(skipped + wanted, self._end - seen, BATCH))
        return batch and batch.cut(skipped, batch.size)


def connect(stages: Sequence[Stage], timer: Timer) -> None:
    """Make each stage read from the one before it."""
    for at, stage in enumerate(stages):
        stage.timer = timer
        if at:
            stage.upstream = stages[at - 1]
