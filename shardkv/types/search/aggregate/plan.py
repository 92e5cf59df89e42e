"""Turns the steps of a request into stages: resolves property names, and loads fields where they are first needed."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from shardkv.module import ReplyError

from ..arguments import shown
from ..expressions.parser import MATCHED_TERMS
from ..index import Index
from ..query.options import QueryOptions
from .clauses import Arranging, Loading, Step
from .collecting import Collect
from .grouping import Group
from .loading import Load
from .sorting import Sort
from .stages import Apply, Filter, Limit, Origin, Stage

#: The rows of a SORTBY without MAX or LIMIT.
DEFAULT_ROWS: Final = 10


@dataclass(slots=True)
class Layout:
    """What a reply shows of each row."""

    content: bool = True
    with_sort_keys: bool = False
    sort_by: bytes | None = None  #: the first property of the SORTBY after the last GROUPBY


class AggregatePlan:
    """The origin, the stages after it, and the ``names`` of the properties that rows have at the end, in order."""

    def __init__(self, index: Index, options: QueryOptions, origin: Origin, names: Iterable[bytes]) -> None:
        self.index, self.options, self.origin = index, options, origin
        self.stages: list[Stage] = []
        self.names = dict.fromkeys(names)
        self.uses_terms = False
        self.layout = Layout()
        self._from_index: set[bytes] = set()  #: sortable values, which LOAD replaces with the original ones
        self._grouped = self._loads_all = False

    def add(self, step: Step) -> None:
        """Append the stages of a step. Raises ReplyError if it names an unknown property."""
        if isinstance(step, Loading):
            self._load(step)
        elif isinstance(step, Arranging):
            self._arrange(step)
        elif isinstance(step, Group):
            self._group(step)
        else:
            self._evaluate(step)

    def split(self, on_shard: bool) -> None:
        """Keep the stages that a shard runs, or those that run where the rows of all shards meet."""
        at = next((at for at, stage in enumerate(self.stages) if stage.split(on_shard)), len(self.stages))
        if on_shard:
            self.stages[at + 1 :] = [stage for stage in self.stages[at + 1 :] if isinstance(stage, Load)]
        else:
            self.stages = [stage for stage in self.stages[at:] if not isinstance(stage, Load)]

    def _loader(self) -> Load:
        if self.stages and isinstance(last := self.stages[-1], Load):
            return last
        self.stages.append(loader := Load(self.index, self.options))
        return loader

    def _load(self, step: Loading) -> None:
        if self._grouped:
            raise ReplyError("LOAD cannot be applied after projectors or reducers")
        if step.fields is None:
            self._loads_all = self._loader().everything = True
            return
        new = step.fields.copy()
        for name in (new.keys() & self.names.keys()) - self._from_index:
            del new[name]
        if new:
            self._from_index = {name for name in self._from_index if name not in new}
            self.names |= dict.fromkeys(new)
            self._loader().fields |= new

    def _require(self, names: Iterable[bytes], error: str, *, in_expression: bool = False) -> None:
        """Make sure that rows have these properties. Expressions only see what is sortable or loaded."""
        for name in names:
            if name in self.names:
                continue
            field = self.index.schema.fields.get(name)
            sortable = field is not None and field.sortable
            if self._grouped or not (sortable or (self._loads_all if in_expression else field is not None)):
                raise ReplyError(error.format(shown(name)))
            self.names[name] = None
            if sortable:
                self._from_index.add(name)
                self._loader().sortables.append(name)
            else:
                self._loader().fields[name] = name

    def _evaluate(self, stage: Apply | Filter) -> None:
        properties = [name for name in stage.expression.properties if name != MATCHED_TERMS]
        self.uses_terms |= MATCHED_TERMS in stage.expression.properties
        self._require(properties, "Property `{}` not loaded nor in pipeline", in_expression=True)
        self.stages.append(stage)
        if isinstance(stage, Apply):
            self.names[stage.name] = None
            self._from_index.discard(stage.name)

    def _arrange(self, step: Arranging) -> None:
        count = DEFAULT_ROWS if step.count is None else step.count
        if step.keys is None and count:
            self.stages.append(Limit(step.offset, count))
            return
        keys = step.keys or []
        self._require((name for name, _ in keys), "Property `{}` not loaded nor in schema")
        self.stages.append(Sort(keys, step.offset, count))

    def _group(self, stage: Group) -> None:
        self._require(stage.names, "No such property `{}`")
        for reducer in stage.reducers.values():
            self._require(reducer.properties, "Property `{}` not present in document or pipeline")
            if isinstance(reducer, Collect):
                reducer.resolve(self.names)
        self.stages.append(stage)
        self.names = dict.fromkeys((*stage.names, *stage.reducers))
        self._grouped = True
