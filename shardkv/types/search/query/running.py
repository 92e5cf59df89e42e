"""Runs a parsed query against an index, in slices and within its timeout."""

from array import array
from functools import cached_property
from heapq import heappop
from itertools import islice
from math import inf
from typing import TYPE_CHECKING, Final

from pyroaring import BitMap

from shardkv.errors import ReplyError

from ..arguments import Steps
from ..tables.loops import untracked
from ..text import loops
from ..text.analysis import is_derived
from .evaluation import Evaluator, nothing
from .hits import Hits, batch_size, batches
from .nodes import Node, distance_names
from .scorers import NORMALIZED, SCORERS
from .scoring import Scorer, Statistics

if TYPE_CHECKING:
    from ..index import Index
    from .options import QueryOptions


TIMED_OUT: Final = "Timeout limit was reached"
#: Keeping this many results costs little beside scoring all documents.
_FEW: Final = 1000
_SLICE_SECONDS: Final = 0.0005


class Deadline:
    """The TIMEOUT of a query. Only its own work counts, not the turns of other clients."""

    def __init__(self, index: Index, options: QueryOptions, warnings: list[str]) -> None:
        self._index = index
        self._options = options
        self._warnings = warnings
        self._end = index.keyspace.work_time() + options.timeout / 1000 if options.timeout else inf

    def passed(self) -> bool:
        """Whether the query has to stop with a warning. Raises instead if ``search-on-timeout`` is ``fail``."""
        self._index.check_open()
        if self._index.keyspace.work_time() <= self._end:
            return False
        if self._options.settings.search_on_timeout == "fail" and not self._options.timeout_is_warning:
            raise ReplyError(TIMED_OUT)
        if TIMED_OUT not in self._warnings:
            self._warnings.insert(0, TIMED_OUT)
        return True

    def limit[T](self, steps: Steps[T], otherwise: T) -> Steps[T]:
        """The result of ``steps``, or ``otherwise`` if the time runs out first. Short steps are joined into slices."""
        stopwatch = self._index.keyspace.stopwatch
        while not self.passed():
            end = stopwatch() + _SLICE_SECONDS
            try:
                next(steps)
                while stopwatch() < end:
                    next(steps)
            except StopIteration as done:
                result: T = done.value
                return result
            yield
        steps.close()
        return otherwise


class Matches:
    """The documents that a query found."""

    def __init__(self, index: Index, options: QueryOptions) -> None:
        self._index = index
        self._options = options
        self.root: Hits = nothing()
        self.ids: BitMap = self.root.ids
        self.needed = index.snapshot()  #: see ``Index.readers``
        index.readers.add(self)
        self.distances: dict[bytes, dict[int, float]] = {}
        self.warnings: list[str] = []
        self.deadline = Deadline(index, options, self.warnings)
        self.divisor = 0.0  #: for BM25STD.NORM the highest score, by which all are divided

    def statistics(self) -> Statistics:
        """This node's share of what the scores depend on."""
        counts = {hits.identity: hits.document_frequency for hits in self.root.walk() if hits.document_frequency}
        return Statistics(len(self._index.keys), self._index.text.total_length, counts)

    @cached_property
    def scorer(self) -> Scorer:
        """The scorer that the query names."""
        index, options = self._index, self._options
        statistics = Statistics(*(options.statistics or (len(index.keys), index.text.total_length, {})))
        return SCORERS[options.scorer](index, self.root, statistics, options.payload, options.tanh_factor)

    def scores(self, ids: array[int]) -> Steps[array[float]]:
        """The scores of a sorted batch of the documents."""
        scores = yield from self.scorer.scores(ids)
        return array("d", [score / self.divisor for score in scores]) if self.divisor else scores

    def best(self, count: int) -> Steps[list[tuple[int, float]]]:
        """The documents with the highest scores, and those. Of equal ones the older comes first."""
        heap: list[tuple[float, int]] = untracked([])
        count = min(count, len(self.ids))
        if count < _FEW and self.scorer.is_zero():
            return [(doc, 0.0) for doc in islice(self.ids, count)]
        size = batch_size(self.scorer.cost if count < _FEW else max(8, self.scorer.cost))
        for batch in batches(self.ids, size) if count else ():
            loops.keep_best(heap, count, batch, (yield from self.scores(batch)))
            yield
            if self.deadline.passed():
                break
        if count < _FEW:
            return [(-negated, score) for score, negated in sorted(heap, reverse=True)]
        ranking: list[tuple[int, float]] = untracked([])
        while heap:
            score, negated = heappop(heap)
            ranking.append((-negated, score))
            if len(ranking) % 256 == 0:
                yield
        ranking.reverse()
        return ranking

    def terms(self, doc: int) -> list[bytes]:
        """The words and tags of the query that a document has."""
        return [hits.term for hits in self.root.terms(doc) if not is_derived(hits.term)]


def run_query(index: Index, root: Node, options: QueryOptions) -> Steps[Matches]:
    """Find the documents of a query, including all that were written before it."""
    warnings = [] if index.is_current() else (yield from index.await_documents())
    index.note_dialect(options.dialect)
    matches = Matches(index, options)
    matches.warnings += warnings
    evaluator = Evaluator(index, options, matches.warnings)
    matches.root, matches.ids = yield from matches.deadline.limit(evaluator.run(root), (matches.root, matches.ids))
    matches.needed = matches.ids
    matches.distances = {name: evaluator.distances.get(name, {}) for name in distance_names(root)}
    if options.scorer == NORMALIZED and matches.ids:
        [(_, highest)] = yield from matches.best(1)
        matches.divisor = max(0.0, highest)
    return matches
