"""A running plan: reads its rows within the time limit and formats them for replies."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from itertools import repeat
from typing import Any, Final

from shardkv.module import Simple
from shardkv.resp.encoder import encode
from shardkv.resp.replies import Encoded, Reply

from ..arguments import Steps, number_text
from ..expressions.values import NULL, Value
from . import loops
from .batches import ALL_FIELDS, BATCH, Batch, displayed
from .collecting import Entry
from .plan import Plan
from .stages import Collector, Limit, connect, in_slices
from .timer import Timer

_VALUES_PER_SLICE: Final = 256


class Pipeline:
    """Each ``read`` has the whole time limit. ``finished``: no rows are left."""

    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        self.finished = False
        self.last = plan.stages[-1] if plan.stages else plan.origin
        self._timer = Timer(plan.index, plan.options)
        self._replies = 0
        connect([plan.origin, *plan.stages], self._timer)

    @property
    def warnings(self) -> list[str]:
        """Why the result may be incomplete."""
        return list(dict.fromkeys([*self.plan.origin.warnings, *self._timer.warnings]))

    def read(self, count: float, convert: Callable[[Batch], Iterator[Any]]) -> Steps[list[Any]]:
        """What ``convert`` makes of the next ``count`` rows; of fewer at the end, or after a timeout."""
        found: list[Any] = []
        self._timer.restart()
        while count > 0:
            batch = yield from self.last.pull(int(min(count, BATCH)))
            if batch is None:
                self.finished = True
                break
            count -= batch.size
            found += yield from in_slices(convert(batch), _VALUES_PER_SLICE // (len(self.plan.names) + 4))
            if count > 0 and self.last.streams and self._timer.expired():
                break
            yield
        return found

    def properties(self, batch: Batch) -> Iterator[dict[bytes, Reply]]:
        """The rows as replies show them."""
        names, expand = list(self.plan.names), self.plan.options.expand
        columns = [batch.columns.get(displayed(name)) or batch.column(name) for name in names]
        if columns and not expand and ALL_FIELDS not in batch.columns and not any(map(loops.has_none, columns)):
            shown = (each if loops.all_of_type(each, bytes) else map(_shown, each, repeat(False)) for each in columns)
            yield from map(dict, map(zip, repeat(names), zip(*shown, strict=True)))
            return
        for everything, *row in zip(batch.column(ALL_FIELDS), *columns, strict=True):
            named = {name: _shown(value, expand) for name, value in zip(names, row, strict=True) if value is not None}
            yield named | everything | named if everything else named

    def reply(self, count: float, resp3: bool) -> Steps[Reply]:
        """The reply of FT.AGGREGATE with the next ``count`` rows."""

        def encoded(batch: Batch) -> Iterator[Encoded]:
            for row in self.properties(batch):
                yield Encoded(encode(labelled(extra_attributes=row, values=[]) if resp3 else row, resp3))

        rows = yield from self.read(count, encoded)
        total = self._total(bool(rows))
        self._replies += 1
        if not resp3:
            return [total, *rows]
        return labelled(
            attributes=[],
            total_results=total,
            format=Simple("EXPAND" if self.plan.options.expand else "STRING"),
            results=rows,
            warning=list(map(Simple, self.warnings)),
        )

    def _total(self, has_rows: bool) -> int:
        """Redis reports how many documents or groups it had read when it produced the first row of the reply."""
        stages = self.plan.stages
        if any(isinstance(stage, Collector) for stage in stages):
            return 0 if self._replies else self.last.total
        if self._replies:
            return int(has_rows)
        return 1 + sum(stage.offset for stage in stages if isinstance(stage, Limit)) if has_rows else self.last.total


def labelled(**fields: Reply) -> dict[Simple, Reply]:
    """A map whose keys are simple strings."""
    return {Simple(name): value for name, value in fields.items()}


def _shown(value: Value, expand: bool) -> Reply:
    kind = type(value)
    if kind is float and expand:
        return int(value) if value.is_integer() and abs(value) < 1 << 63 else value
    if kind is float:
        return b"-nan" if value != value and math.copysign(1, value) < 0 else number_text(value)
    if kind is tuple:
        return [_shown(item, expand) for item in value]
    if kind is Entry:
        return {name: _shown(item, expand) for name, item in value}
    return None if value is NULL else value
