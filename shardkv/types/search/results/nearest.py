"""The plan for a prepared request that asks for nothing but a few nearest vectors.

Its search takes less time than setting up the general stages, so the plan holds the two that it needs ready.
"""

from typing import TYPE_CHECKING, Final

from ..query.running import Matches
from ..vectors.attributes import read_attributes
from ..vectors.index import VectorIndex
from .reply import ReplyWriter
from .rows import RowLoader

if TYPE_CHECKING:
    from shardkv.resp.replies import Reply

    from ..index import Index
    from ..query.nodes import Knn
    from .request import SearchRequest

_MOST_ROWS: Final = 32


class NearestPlan:
    """Gives the reply of the general stages, or none."""

    def __init__(self, index: Index, request: SearchRequest, root: Knn, vectors: VectorIndex) -> None:
        self._index, self._request, self._root, self._vectors = index, request, root, vectors
        self._tuning = read_attributes(vectors.spec, root.attributes, ranged=False, filtered=False)
        self._distances: dict[int, float] = {}
        matches = Matches(index, request.options)
        matches.distances = {root.alias or b"": self._distances}
        self._loader = RowLoader(index, request, matches)
        self._writer = ReplyWriter(request)

    def answer(self) -> Reply | None:
        """The reply for the current vector of the request, unless some documents are pending or may be hidden."""
        index, request, distances = self._index, self._request, self._distances
        if not index.is_current() or index.expiries.records or index.keyspace.hides_slots(0):
            return None
        found = self._vectors.nearest_at_once(self._root.blob, self._root.k, self._tuning)
        if found is None:
            return None
        distances.clear()
        distances.update(found)
        docs = sorted(found)
        docs.sort(key=found.__getitem__)
        docs = docs[request.offset : request.offset + request.count]
        zeros = [0.0] * len(docs)
        self._writer.add(self._loader.page(docs, zeros, zeros))
        return self._writer.reply(len(found), [])


def plan_for(index: Index, request: SearchRequest, root: Knn) -> NearestPlan | None:
    """The plan, if the request has no filter, is sorted by distance and needs no scores."""
    vectors = index.fields.get(root.field)
    if not isinstance(vectors, VectorIndex) or root.children or request.options.in_keys is not None:
        return None
    if request.sort_by != root.alias or request.descending or root.attributes.keys() - {b"EF_RUNTIME"}:
        return None
    if request.with_scores or request.with_sort_keys or request.marks or min(root.k, request.count) > _MOST_ROWS:
        return None
    return NearestPlan(index, request, root, vectors)
