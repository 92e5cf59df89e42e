"""The reducers of GROUPBY. Each holds one state per group; states are plain data that shards can send and merge."""

import math
from abc import ABC, abstractmethod
from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence
from hashlib import blake2b
from heapq import heappush, heappushpop, nlargest
from operator import itemgetter
from typing import Any, ClassVar, Final

from ....errors import ReplyError
from ..arguments import Arguments, Steps, shown, to_numbers
from ..expressions.values import NULL, Value, as_number, as_text, sort_key
from ..slicing import in_slices, sorted_start
from . import loops
from .batches import Batch

MAX_SAMPLE: Final = 1000
_HLL_HEADER: Final = b"\0\0\0\0\x08"
_HLL_REGISTERS: Final = 256


class Reducer(ABC):
    """``properties`` are those that it reads. ``states`` has an entry for each group, by the group's number."""

    nests: ClassVar[bool] = False  #: a list among its values becomes an element of the result

    def __init__(self, name: str, args: Arguments, random: Callable[[], float]) -> None:
        self.name = name
        self.properties: list[bytes] = []
        self.states: list[Any] = []
        self._random = random
        self._parse(args)
        if args:
            raise ReplyError(f"Unknown argument `{shown(args.word())}` at position {args.at - 1} for {name}")

    def _parse(self, args: Arguments) -> None:
        self.properties.append(args.required(f"Missing arguments for {self.name}").removeprefix(b"@"))

    @abstractmethod
    def initial(self) -> Any:
        """The state of a group without rows."""

    @abstractmethod
    def add(self, groups: Sequence[int], batch: Batch) -> None:
        """Add each row to its group."""

    def grow(self, count: int) -> None:
        """Make room for ``count`` groups."""
        self.states += [self.initial() for _ in range(count - len(self.states))]

    def add_states(self, groups: Sequence[int], states: Sequence[Any]) -> None:
        """Add the states that a shard has sent."""
        for group, state in zip(groups, states, strict=True):
            self.states[group] = self.merged(self.states[group], state)

    def states_of(self, groups: slice) -> list[Any]:
        """The states of a range of groups."""
        return self.states[groups]

    def merged(self, state: Any, other: Any) -> Any:
        """A state after another shard's was added to it. Lists arrive as tuples."""
        state += other
        return state

    def result(self, state: Any) -> Value:
        """The value of a group."""
        return state

    def results(self, states: list[Any]) -> Steps[list[Value]]:
        """The values of several groups."""
        return in_slices(map(self.result, states), 64)

    def take_apart(self) -> Iterator[None]:
        """After the last row: free in slices what would take long to free with the states."""
        return iter(())

    def _values(self, groups: Sequence[int], batch: Batch) -> Iterable[tuple[int, Value]]:
        pairs = zip(groups, batch.column(self.properties[0]), strict=True)
        return (pair for pair in pairs if pair[1] is not None and pair[1] is not NULL)

    def _numbers(self, groups: Sequence[int], batch: Batch) -> tuple[Sequence[int], Sequence[float]]:
        """The group of each number, and the numbers."""
        values = batch.column(self.properties[0])
        if loops.all_of_type(values, float):
            return groups, values
        if (spelled := to_numbers(values)) is not None:
            return groups, spelled
        numbers = ((group, as_number(item)) for group, value in self._values(groups, batch) for item in items(value))
        pairs = [(group, number) for group, number in numbers if number is not None]
        return [group for group, _ in pairs], [number for _, number in pairs]


def items(value: Value) -> tuple[Value, ...]:
    """The elements of a list, or else the value itself."""
    return value if type(value) is tuple else (value,)


class _Totals(Reducer):
    """COUNT, SUM and AVG. A state is a sum and a count; they are kept in two arrays instead of ``states``."""

    def _parse(self, args: Arguments) -> None:
        self._sums, self._counts = array("d"), array("d")
        if self.name != "COUNT":
            super()._parse(args)
        elif args:
            raise ReplyError("Count accepts 0 values only")

    def initial(self) -> float:
        return 0.0

    def grow(self, count: int) -> None:
        for totals in (self._sums, self._counts) if count > len(self._sums) else ():
            totals.extend(array("d", [self.initial()]) * (count - len(totals)))

    def add(self, groups: Sequence[int], batch: Batch) -> None:
        if self.properties:
            groups, numbers = self._numbers(groups, batch)
            loops.add_numbers(self._sums, groups, numbers)
        loops.count_rows(self._counts, groups)

    def add_states(self, groups: Sequence[int], states: Sequence[Any]) -> None:
        for totals, numbers in zip((self._sums, self._counts), zip(*states, strict=True), strict=True):
            loops.add_numbers(totals, groups, numbers)

    def states_of(self, groups: slice) -> list[Any]:
        return list(zip(self._sums[groups], self._counts[groups], strict=True))

    def results(self, states: list[Any]) -> Steps[list[Value]]:
        yield
        if self.name == "COUNT":
            return [count for _, count in states]
        if self.name == "SUM":
            return [total if count else math.nan for total, count in states]
        return [total / count if count else math.nan for total, count in states]


class _Extreme(Reducer):
    """MIN and MAX. MAX keeps the minimum of the negated numbers."""

    def initial(self) -> float:
        return math.inf

    def add(self, groups: Sequence[int], batch: Batch) -> None:
        loops.keep_least(self.states, *self._numbers(groups, batch), self.result(1.0))

    def merged(self, state: float, other: float) -> float:
        return min(state, other)

    def result(self, state: float) -> float:
        return -state if self.name == "MAX" else state


class _Deviation(Reducer):
    """STDDEV by Chan's formula. The state is the count, the mean and the sum of squared deviations."""

    def initial(self) -> Sequence[float]:
        return (0, 0.0, 0.0)

    def add(self, groups: Sequence[int], batch: Batch) -> None:
        for group, number in zip(*self._numbers(groups, batch), strict=True):
            self.states[group] = self.merged(self.states[group], (1, number, 0.0))

    def merged(self, state: Sequence[float], other: Sequence[float]) -> Sequence[float]:
        if not other[0]:
            return state
        count, gap = state[0] + other[0], other[1] - state[1]
        shift = gap * other[0] / count
        return (count, state[1] + shift, state[2] + other[2] + state[0] * gap * shift)

    def result(self, state: Sequence[float]) -> float:
        return math.sqrt(state[2] / (state[0] - 1)) if state[0] > 1 else 0.0


class _Quantile(Reducer):
    """Exact, by nearest rank. The state is the list of all numbers."""

    def _parse(self, args: Arguments) -> None:
        super()._parse(args)
        self._share = args.real(self.name)
        if not 0 <= self._share <= 1:
            raise ReplyError("Percentage must be between 0.0 and 1.0")
        if args and not 1 <= args.integer("<resolution>") <= MAX_SAMPLE:
            raise ReplyError("Invalid resolution")

    def initial(self) -> list[float]:
        return []

    def add(self, groups: Sequence[int], batch: Batch) -> None:
        for group, number in zip(*self._numbers(groups, batch), strict=True):
            self.states[group].append(number)

    def results(self, states: list[list[float]]) -> Steps[list[Value]]:
        found = []
        for numbers in states:
            lowest = yield from sorted_start(numbers, math.ceil(self._share * len(numbers)) or 1)
            found.append(lowest[-1] if lowest else math.nan)
        return found


class _Distinct(Reducer):
    """TOLIST, COUNT_DISTINCT and COUNT_DISTINCTISH. The state has the values as keys, in order of appearance."""

    def initial(self) -> dict[Value, None]:
        return {}

    def add(self, groups: Sequence[int], batch: Batch) -> None:
        states = self.states
        for group, value in self._values(groups, batch):
            if type(value) is tuple and self.name == "TOLIST":
                states[group] |= dict.fromkeys(value)
            else:
                states[group][value] = None

    def merged(self, state: dict[Value, None], other: dict[Value, None]) -> dict[Value, None]:
        state |= other
        return state

    def result(self, state: dict[Value, None]) -> Value:
        return tuple(state) if self.name == "TOLIST" else float(len(state))


class _FirstValue(Reducer):
    """The state is empty, or the value and what it is ordered by."""

    def _parse(self, args: Arguments) -> None:
        super()._parse(args)
        self._descends = False
        if args.accept(b"BY"):
            super()._parse(args)
            self._descends = not args.accept(b"ASC") and args.accept(b"DESC")

    def initial(self) -> Sequence[Value]:
        return ()

    def add(self, groups: Sequence[int], batch: Batch) -> None:
        for group, row in zip(groups, batch.rows(self.properties), strict=True):
            self.states[group] = self.merged(self.states[group], row)

    def merged(self, state: Sequence[Value], other: Sequence[Value]) -> Sequence[Value]:
        if not state or len(other) < 2 or other[1] in (None, NULL):
            return state or other
        if state[1] in (None, NULL):
            return other
        kept, new = sort_key(state[1]), sort_key(other[1])
        return other if (new > kept if self._descends else new < kept) else state

    def result(self, state: Sequence[Value]) -> Value:
        return NULL if state[0] is None else state[0]


class _Sample(Reducer):
    """The values with the highest random tickets. The state is a heap of ticket, sequence number and value."""

    nests = True

    def _parse(self, args: Arguments) -> None:
        super()._parse(args)
        self._size = args.integer("<sample size>")
        self._seen = 0
        if self._size > MAX_SAMPLE:
            raise ReplyError("Sample size too large")

    def initial(self) -> list[Any]:
        return []

    def add(self, groups: Sequence[int], batch: Batch) -> None:
        for group, value in self._values(groups, batch):
            self._seen += 1
            heap = self.states[group]
            (heappush if len(heap) < self._size else heappushpop)(heap, (self._random(), self._seen, value))

    def merged(self, state: list[Any], other: Sequence[Any]) -> list[Any]:
        return nlargest(self._size, (*state, *other), key=itemgetter(0))

    def result(self, state: list[Any]) -> Value:
        return tuple(value for _, _, value in sorted(state, key=itemgetter(1)))


class _Sketch(Reducer):
    """HLL: a HyperLogLog of the values, as a string for HLL_SUM."""

    def initial(self) -> bytearray:
        return bytearray(_HLL_REGISTERS)

    def add(self, groups: Sequence[int], batch: Batch) -> None:
        for group, value in self._values(groups, batch):
            digest = blake2b(b"\0".join(map(as_text, items(value))), digest_size=8).digest()
            registers = self.states[group]
            registers[digest[0]] = max(registers[digest[0]], 57 - int.from_bytes(digest[1:]).bit_length())

    def merged(self, state: bytearray, other: bytes) -> bytearray:
        return bytearray(map(max, state, other, strict=False))

    def result(self, state: bytearray) -> Value:
        return _HLL_HEADER + state


class _SketchSum(_Sketch):
    """HLL_SUM: the estimated size of the union of HyperLogLogs."""

    def add(self, groups: Sequence[int], batch: Batch) -> None:
        for group, value in self._values(groups, batch):
            if type(value) is bytes and value[:-_HLL_REGISTERS] == _HLL_HEADER:
                self.states[group] = self.merged(self.states[group], value[-_HLL_REGISTERS:])

    def result(self, state: bytearray) -> Value:
        size, empty = len(state), state.count(0)
        estimate = 0.7213 / (1 + 1.079 / size) * size * size / sum(2.0**-rank for rank in state)
        return (size * math.log(size / empty) if empty and estimate <= 2.5 * size else estimate) // 1


REDUCERS: Final[dict[str, Callable[[str, Arguments, Callable[[], float]], Reducer]]] = {
    "COUNT": _Totals,
    "SUM": _Totals,
    "AVG": _Totals,
    "MIN": _Extreme,
    "MAX": _Extreme,
    "STDDEV": _Deviation,
    "QUANTILE": _Quantile,
    "TOLIST": _Distinct,
    "COUNT_DISTINCT": _Distinct,
    "COUNT_DISTINCTISH": _Distinct,
    "FIRST_VALUE": _FirstValue,
    "RANDOM_SAMPLE": _Sample,
    "HLL": _Sketch,
    "HLL_SUM": _SketchSum,
}
