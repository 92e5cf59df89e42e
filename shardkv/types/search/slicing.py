"""Long computations on lists, in slices between which other clients are served.

Besides the work on one document, these parts of search are not sliced:

- the FILTER of FT.CREATE, and one list of arguments such as PARAMS: 2 to 4 ms for 1,000 tokens or arguments
- the growth of the table of a vector query's results
- freeing a query that was cancelled or has close to 100,000 tokens, the rows of a deleted cursor, or the values of one
  group (TOLIST, COUNT_DISTINCT)
"""

from collections.abc import Callable, Iterable, Iterator
from heapq import merge
from itertools import chain, islice
from typing import Any, Final

from shardkv.resp.encoder import encode
from shardkv.resp.replies import EncodedParts

from .arguments import Steps

MERGED_PER_SLICE: Final = 128
_RUN: Final = 1024


def in_slices[T](values: Iterator[T], count: int) -> Steps[list[T]]:
    """All values, computed ``count`` at a time."""
    found: list[T] = []
    while more := list(islice(values, max(1, count))):
        found += more
        yield
    return found


def encoded(reply: Any, resp3: bool, leaf: Callable[[Any], Any] = lambda value: value) -> Steps[EncodedParts]:
    """A reply of nested lists and dicts as RESP. ``leaf`` converts the other values and the keys."""
    parts: list[bytes] = []
    pieces = pieces_of(reply, resp3, leaf)
    while part := b"".join(islice(pieces, _RUN // 4)):
        parts.append(part)
        yield
    return EncodedParts(tuple(parts))


def pieces_of(reply: Any, resp3: bool, leaf: Callable[[Any], Any], map_type: type = dict) -> Iterator[bytes]:
    """One piece of RESP for each value at any depth. ``map_type`` is a dict, or a class of sequences of pairs."""
    unread: list[Iterator[Any]] = [iter((reply,))]
    while unread:
        for value in unread[-1]:
            if type(value) is map_type:
                pairs = dict(value)  # type: ignore[call-overload]  # a dict or pairs, by ``map_type``
                yield b"%%%d\r\n" % len(pairs) if resp3 else b"*%d\r\n" % (2 * len(pairs))
                unread.append(chain.from_iterable(pairs.items()))
                break
            if type(value) in (list, tuple):
                yield b"*%d\r\n" % len(value)
                unread.append(iter(value))
                break
            yield encode(leaf(value), resp3)
        else:
            unread.pop()


def finished[T](steps: Steps[T]) -> T:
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


def drained[T](run: list[T]) -> Iterator[T]:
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
