"""An evaluated query: a tree with the documents that each of its parts matches."""

from array import array
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from pyroaring import BitMap

from ..text import loops

if TYPE_CHECKING:
    from ..arguments import Steps
    from ..text.postings import Postings

#: The documents for which one word is scored without a break.
_SLICE_WORK: Final = 32_768
_SMALLEST_BATCH: Final = 128
#: Reading a document's positions takes about this many times as long as scoring it.
POSITIONS_COST: Final = 8
_POSITIONS_PER_SLICE: Final = 500_000
#: With more parts than this, the first batch is a probe of as many documents.
_FEW_PARTS: Final = 8


@dataclass(slots=True, eq=False, repr=False)
class Hits:
    """The live documents that one node matches, with what scoring, highlighting and FT.PROFILE need to know."""

    kind: str  #: the type of iterator in FT.PROFILE: TEXT, TAG, NUMERIC, UNION, INTERSECT, NOT ...
    ids: BitMap
    children: Sequence[Hits] = ()
    weight: float = 1.0
    term: bytes = b""  #: the word or tag; for other kinds a description
    field: bytes = b""  #: of a tag
    document_frequency: int = 0  #: the number of documents with the word, in any field, or with the tag
    postings: Postings | None = None
    best_only: bool = False  #: of the expansions of a pattern only the best one counts
    ordered: bool = False  #: an intersection whose parts have to come in the order of the query
    seconds: float = 0.0

    @property
    def identity(self) -> bytes:
        """Names a word or tag across shards."""
        return b"%b %d %b%b" % (self.kind.encode(), len(self.field), self.field, self.term)

    @property
    def conditions(self) -> int:
        """The number of parts that a document must all match."""
        return len(self.children) if self.kind == "INTERSECT" else 1

    def walk(self) -> Iterator[Hits]:
        """The nodes that can contribute to a score: all but those under a negation."""
        waiting = [self]
        while waiting:
            hits = waiting.pop()
            yield hits
            if hits.kind != "NOT":
                waiting += reversed(hits.children)

    def terms(self, doc: int) -> Iterator[Hits]:
        """The words and tags through which a document matches."""
        if doc in self.ids:
            if self.kind in ("TEXT", "TAG"):
                yield self
            for child in self.children:
                yield from child.terms(doc)

    def positions(self, ids: array[int]) -> Steps[array[int]]:
        """The occurrences of the matching words in these documents."""
        if self.kind == "INTERSECT":
            ids = (BitMap(ids, optimize=False) & self.ids).to_array()
        if self.postings is not None:
            return loops.read_positions(*self.postings, ids)
        runs = deque((yield from _positions_of(() if self.kind == "NOT" else self.children, ids)))
        while len(runs) > 1:
            runs.append(loops.merge_positions(runs.popleft(), runs.popleft()))
            yield
        return runs[0] if runs else array("Q")


def batch_size(cost: int = 1) -> int:
    """How many documents make a slice, if each takes ``cost`` times as long as plain scoring."""
    return max(_SMALLEST_BATCH, _SLICE_WORK // cost)


def compare_positions(
    parts: Sequence[Hits],
    ids: array[int],
    compare: Callable[[array[int], list[array[int]]], Iterable[int]],
    collect: Callable[[Iterable[int]], object],
) -> Steps[None]:
    """Collect what ``compare`` gives for batches of the documents with the parts' positions in them. A batch is smaller
    if the one before had many positions."""
    most = batch_size(POSITIONS_COST + len(parts))
    start, size = 0, most if len(parts) <= _FEW_PARTS else _FEW_PARTS
    while batch := ids[start : start + size]:
        positions = yield from _positions_of(parts, batch)
        collect(compare(batch, positions))
        start, size = start + size, max(1, min(most, size * _POSITIONS_PER_SLICE // (1 + sum(map(len, positions)))))
        yield


def _positions_of(parts: Sequence[Hits], ids: array[int]) -> Steps[list[array[int]]]:
    """``positions`` of each part."""
    found = []
    for part in parts:
        found.append((yield from part.positions(ids)))
        yield
    return found


def batches(ids: BitMap, size: int) -> Iterator[array[int]]:
    """The ids in order, in arrays of at most ``size``."""
    numbers = ids.to_array()
    return (numbers[start : start + size] for start in range(0, len(numbers), size))
