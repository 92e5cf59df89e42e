"""Long computations on lists, in slices between which other clients are served."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from heapq import merge
from itertools import islice
from typing import Any, Final, TypeVar

from .arguments import Steps

T = TypeVar("T")

MERGED_PER_SLICE: Final = 128
_RUN: Final = 1024


def in_slices(values: Iterator[T], count: int) -> Steps[list[T]]:
    """All values, computed ``count`` at a time."""
    found: list[T] = []
    while more := list(islice(values, max(1, count))):
        found += more
        yield
    return found


def finished(steps: Steps[T]) -> T:
    """The result of work that is known to be short, without a break."""
    try:
        while True:
            next(steps)
    except StopIteration as end:
        result: T = end.value
        return result


def release(*lists: list[Any]) -> Iterator[None]:
    """Empty these lists, and so free what only they hold."""
    for items in lists:
        while items:
            del items[-_RUN:]
            yield


def drained(run: list[T]) -> Iterator[T]:
    """The items of a list, which lets go of each: freeing a million at once would take too long."""
    run.reverse()
    while run:
        yield run.pop()


def sorted_start(values: Iterable[Any], count: int, key: Callable[[Any], Any] | None = None) -> Steps[list[Any]]:
    """``sorted(values, key=key)[:count]``."""
    rest, runs = iter(values), []
    while run := sorted(islice(rest, _RUN), key=key):
        runs.append(run)
        yield
    if len(runs) == 1:
        return runs[0][:count]
    found = yield from in_slices(islice(merge(*map(drained, runs), key=key), count), MERGED_PER_SLICE)
    yield from release(*runs)
    return found
