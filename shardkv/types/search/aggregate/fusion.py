"""The first two stages of FT.HYBRID: the best results of both queries, and their fusion into one ranking."""

from collections import defaultdict
from collections.abc import Iterator
from heapq import nsmallest
from operator import itemgetter
from typing import Final

from shardkv.module import ReplyError

from ..arguments import Steps, shown
from ..expressions.values import Value
from ..index import Index
from ..query.nodes import Knn, Node, Tags, VectorRange
from ..query.parser import parse_query
from ..query.running import run_query
from ..vectors.index import VectorIndex
from .batches import DOCUMENT, Batch, Name
from .hybrid_request import HybridRequest
from .stages import Collector, Prepared

TEXT_SCORE: Final = "text score"
VECTOR_SCORE: Final = "vector score"


def _parsed(text: bytes, index: Index, request: HybridRequest, section: str) -> Steps[Node]:
    root = yield from parse_query(text, index.schema, request.options)
    for node in root.walk():
        yield
        if isinstance(node, Knn | VectorRange):
            raise ReplyError(f"Vector expressions are not allowed in FT.HYBRID {section}")
        if isinstance(node, Tags) and node.weight == 1:
            node.weight = 0.0  # as in Redis, tags only filter here unless they are given a weight
    return root


def _vector_window(request: HybridRequest) -> int:
    return request.window if request.radius is not None else min(request.k, request.window)


class Candidates(Prepared):
    """This node's best documents of either query, with their text score, their vector similarity, or both."""

    title = "Index"

    def __init__(self, index: Index, request: HybridRequest) -> None:
        super().__init__()
        if request.field not in index.schema.fields:
            raise ReplyError(f"Unknown field `{shown(request.field)}`")
        vectors = index.fields.get(request.field)
        if not isinstance(vectors, VectorIndex):
            raise ReplyError(f"Expected a VECTOR field `{shown(request.field)}`")
        self._index, self._request, self._vectors = index, request, vectors

    def parse(self) -> Steps[None]:
        """Read the query and the filter, before ``start``."""
        index, request = self._index, self._request
        self._root = yield from _parsed(request.text, index, request, "SEARCH")
        self._filter = yield from _parsed(request.filter or b"*", index, request, "VSIM FILTER")

    def start(self) -> Steps[None]:
        """See Origin."""
        matches = self.matches = yield from run_query(self._index, self._root, self._request.options)
        scores = dict((yield from matches.best(self._request.window)))
        self.warnings += [f"{warning} (SEARCH)" for warning in matches.warnings]
        nearest = nsmallest(_vector_window(self._request), (yield from self._distances()).items(), itemgetter(1, 0))
        euclidean = self._vectors.spec["DISTANCE_METRIC"] == "L2"
        similarities = {doc: 1 / (1 + distance) if euclidean else 1 - distance / 2 for doc, distance in nearest}
        rows = [(doc, scores.get(doc), similarities.get(doc)) for doc in sorted(scores | similarities)]
        self.found, self.batches = len(rows), iter([Batch.of_rows((DOCUMENT, TEXT_SCORE, VECTOR_SCORE), rows)])

    def _distances(self) -> Steps[dict[int, float]]:
        request, vectors = self._request, self._vectors
        blob = request.vector(vectors.spec.size)
        allowed = yield from run_query(self._index, self._filter, request.options)
        if request.radius is None:
            unfiltered = request.filter is None and len(allowed.ids) == len(self._index.keys)
            ids = None if unfiltered else allowed.ids
            search = vectors.nearest(blob, _vector_window(request), ids, request.attributes)
        else:
            search = vectors.within(blob, request.radius, request.attributes)
        distances = yield from allowed.deadline.limit(search, {})
        self.warnings += [f"{warning} (VSIM)" for warning in allowed.warnings]
        return {doc: distance for doc, distance in distances.items() if doc in allowed.ids}


class Fuse(Collector):
    """Ranks the candidates by RRF or LINEAR. With ``only``, it ranks by that one score instead."""

    title = "Hybrid Merger"

    def __init__(self, request: HybridRequest, only: str | None = None) -> None:
        self._request, self._only = request, only
        self.score_names = [] if request.combined_alias is None else [request.combined_alias]
        self._candidates: dict[Name, list[Value]] = defaultdict(list)
        self._ranked: Batch | None = None
        self._on_shard = False

    @property
    def total(self) -> int:
        """See Stage."""
        return self._ranked.size if self._ranked else 0

    def split(self, on_shard: bool) -> bool:
        """See Stage. Ranks are only known where all candidates meet, so a shard passes its own on."""
        self._on_shard = on_shard
        return True

    def _collect(self, batch: Batch) -> Iterator[None]:
        for name, values in batch.columns.items():
            self._candidates[name] += values
        yield

    def _emit(self, wanted: int) -> Steps[Batch | None]:
        if self._ranked is None:
            batch = Batch(self.upstream.produced, dict(self._candidates))
            self._ranked = batch if self._on_shard else self._fused(batch)
            yield
        return self._ranked.cut(self.produced, self.produced + wanted) if self.produced < self.total else None

    def _fused(self, batch: Batch) -> Batch:
        request = self._request
        combined: dict[int, float] = defaultdict(float)
        sides = (
            (TEXT_SCORE, request.window, request.text_alias),
            (VECTOR_SCORE, _vector_window(request), request.vector_alias),
        )
        for side, (column, window, alias) in enumerate(sides):
            scored = [pair for pair in enumerate(batch.column(column)) if pair[1] is not None]
            best = dict(sorted(scored, key=itemgetter(1), reverse=True)[:window])
            if alias is not None:
                batch.columns[alias] = list(map(best.get, range(batch.size)))
            if self._only == column:
                combined |= best
            elif self._only is None:
                for rank, (at, score) in enumerate(best.items(), 1):
                    combined[at] += request.weights[side] * score if request.weights else 1 / (request.constant + rank)
        for name in self.score_names:
            batch.columns[name] = list(map(combined.get, range(batch.size)))
        return batch.select(sorted(combined, key=lambda at: (-combined[at], at)))
