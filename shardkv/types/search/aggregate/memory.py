"""An estimate of the memory that a pipeline holds between two reads of its cursor."""

from collections.abc import Collection
from itertools import islice
from sys import getsizeof
from typing import Final

from ..tables.split_dict import SplitDict
from .batches import Batch
from .loading import Matching
from .plan import AggregatePlan
from .reducers import Reducer

_SAMPLES: Final = 16
#: The parsed request and the stages without their rows.
_EMPTY_PIPELINE: Final = 4096


def pipeline_size(plan: AggregatePlan) -> int:
    """The bytes of the matches, rows and groups. Strings that rows share with keys count too."""
    size = _EMPTY_PIPELINE + sum(_attributes(stage) for stage in (plan.origin, *plan.stages))
    if isinstance(plan.origin, Matching):
        matches = plan.origin.matches
        size += _size(matches.distances) + sum(getsizeof(hits.ids) for hits in matches.root.walk())
    return size


def _attributes(holder: object) -> int:
    return sum(map(_size, vars(holder).values()))


def _size(value: object, samples: int = _SAMPLES) -> int:
    """Follows containers but no other references, so the index is not counted."""
    if isinstance(value, dict):
        return getsizeof(value) + _items(value.keys(), samples) + _items(value.values(), samples)
    if isinstance(value, list | tuple | set):
        return getsizeof(value) + _items(value, samples)
    if isinstance(value, SplitDict):
        return _size(value.parts)
    if isinstance(value, Batch):
        return _size(value.columns)
    return _attributes(value) if isinstance(value, Reducer) else getsizeof(value)


def _items(values: Collection[object], samples: int) -> int:
    """Extrapolated from a sample, which gets smaller with each level of large containers."""
    if len(values) <= _SAMPLES:
        return sum(_size(value, samples) for value in values)
    some = values[:: len(values) // samples] if isinstance(values, list) else list(islice(values, samples))
    return sum(_size(value, max(1, samples // 4)) for value in some) * len(values) // len(some)
