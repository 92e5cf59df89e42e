"""The vectors of a field's documents, and the two ways to search them: a scan, and a walk of the graph."""

import math
from array import array
from collections.abc import Iterator, Sequence
from operator import itemgetter
from typing import Final

from pyroaring import BitMap

from ..arguments import Steps
from ..slicing import sorted_start
from ..tables.column import Column
from .attributes import Tuning
from .elements import ELEMENTS, METRICS
from .graph import Graph
from .space import ELEMENTS_PER_SLICE, Near, Space
from .spec import VectorSpec

#: Up to this many vectors are only scanned, which is exact and about as fast as a walk.
GRAPH_FROM: Final = 1024
#: Upper limits of M and of the width of a walk. They bound how long one insertion or walk blocks the node.
MAX_DEGREE: Final = 128
MAX_WIDTH: Final = 1024
#: A walk costs about as much as scanning this many vectors for each candidate that it keeps.
_WALK_COST: Final = 24
_NARROW: Final = 64
_BYTES_PER_SLOT: Final = 100


class VectorStore:
    """A document's vectors lie in consecutive slots. Those of a removed document stay, but are not in ``live``."""

    def __init__(self, spec: VectorSpec) -> None:
        degree = width = 0
        if spec.algorithm != "FLAT":
            degree, width, _ = spec.graph_parameters()
            degree = max(2, min(degree, MAX_DEGREE))
        self.space = Space(ELEMENTS.index(spec["TYPE"]), METRICS.index(spec["DISTANCE_METRIC"]), spec.size, degree)
        self.graph = Graph(self.space, degree, min(width, MAX_WIDTH)) if degree else None
        self.documents = BitMap()
        self.live = BitMap()
        self.owners = array("I")  #: by slot
        self._first: Column[int] = Column()
        self._most_per_document = 1
        self._last_removed = range(0)
        self.last_search = "EMPTY_MODE"  #: how the latest query was answered, in the terms of FT.DEBUG
        self._slot_size = spec.size + _BYTES_PER_SLOT + 9 * degree
        self._slice = max(1, ELEMENTS_PER_SLICE // (spec["DIM"] + 128))

    def memory(self) -> int:
        """Bytes, estimated."""
        return len(self.owners) * self._slot_size

    def _slots_of(self, doc: int) -> range:
        first = end = self._first[doc] if doc in self.documents else len(self.owners)
        while end < len(self.owners) and self.owners[end] == doc:
            end += 1
        return range(first, end)

    def vectors_of(self, doc: int) -> list[bytes]:
        """The blobs of a document."""
        return [self.space.vector(slot) for slot in self._slots_of(doc)]

    def add(self, doc: int, blobs: list[bytes]) -> None:
        """Add a document. One that was just removed and has the same vectors again keeps its slots and links."""
        slots, self._last_removed = self._last_removed, range(0)
        if blobs != [self.space.vector(slot) for slot in slots]:
            slots = range(len(self.owners), len(self.owners) + len(blobs))
            for blob in blobs:
                self.space.append(blob)
        self.owners[slots.start : slots.stop] = array("I", [doc] * len(slots))
        self._first.add(doc, slots.start)
        self._most_per_document = max(self._most_per_document, len(slots))
        self.documents.add(doc)
        self.live.add_range(slots.start, slots.stop)
        if self.graph is not None and len(self.owners) > GRAPH_FROM:
            for _ in range(min(len(blobs) + 1, len(self.owners) - self.graph.size)):  # one more, to catch up
                self.graph.link_next()

    def remove(self, doc: int) -> None:
        """Remove a document, if it is here."""
        if doc in self.documents:
            slots = self._last_removed = self._slots_of(doc)
            self._first.pop(doc)
            self.documents.discard(doc)
            self.live.remove_range(slots.start, slots.stop)

    # ---- searching

    def nearest(self, blob: bytes, k: int, allowed: BitMap | None, tuning: Tuning) -> Steps[dict[int, float]]:
        """The distances of the ``k`` nearest documents."""
        candidates = self.documents if allowed is None else self.documents & allowed
        k = min(k, len(candidates))
        self.last_search = "STANDARD_KNN" if allowed is None else "HYBRID_ADHOC_BF"
        if not k:
            return {}
        width = max(k, tuning.width) * len(self.owners) // len(candidates) if tuning.width else 0
        for found, _ in self._walks(blob, width, candidates):
            if len(found) >= k:
                self.last_search = "STANDARD_KNN" if allowed is None else "HYBRID_BATCHES"
                return (yield from self._scan(blob, self._unlinked(candidates), k, math.inf, found))
            yield
        slots = self._slices(self.live) if allowed is None else self._slots_in(candidates)
        return (yield from self._scan(blob, slots, k, math.inf, {}))

    def nearest_at_once(self, blob: bytes, k: int, tuning: Tuning) -> dict[int, float] | None:
        """``nearest`` among all documents, if one narrow walk gives that."""
        graph, slots, count = self.graph, len(self.owners), len(self._first)
        if graph is None or graph.size < slots or not (tuning.width and 0 < k <= count):
            return None
        width = max(k, tuning.width) * slots // count
        if width > _NARROW or width * _WALK_COST >= count:
            return None
        found, _ = self._walk(graph, blob, width, None if count == slots else self.documents)
        if found is None or len(found) < k:
            return None
        return found if len(found) == k else dict(sorted(found.items(), key=itemgetter(1, 0))[:k])

    def within(self, blob: bytes, radius: float, tuning: Tuning) -> Steps[dict[int, float]]:
        """The distances of the documents that are at most ``radius`` away."""
        self.last_search = "RANGE_QUERY"
        for found, reach in self._walks(blob, 4 * tuning.width, self.documents):
            inside = {doc: distance for doc, distance in found.items() if distance <= radius}
            if reach > radius * (1 + tuning.epsilon) and 2 * len(inside) <= len(found):
                return (yield from self._scan(blob, self._unlinked(self.documents), len(self.owners), radius, inside))
            yield
        return (yield from self._scan(blob, self._slices(self.live), len(self.owners), radius, {}))

    def _walks(self, blob: bytes, width: int, candidates: BitMap) -> Iterator[tuple[dict[int, float], float]]:
        """Ever wider walks, while they are cheaper than a scan: the candidates that each finds, and how far it got."""
        graph = self.graph
        while graph is not None and 0 < width <= MAX_WIDTH and width * _WALK_COST < min(graph.size, len(candidates)):
            found, reach = self._walk(graph, blob, width, candidates)
            if found is None:
                return
            yield found, reach
            width *= 4

    def _walk(
        self, graph: Graph, blob: bytes, width: int, candidates: BitMap | None
    ) -> tuple[dict[int, float] | None, float]:
        """One of ``_walks``; None instead of the documents if a scan is needed."""
        nodes, owners, copies = graph.search(blob, width), self.owners, graph.copies
        reach = nodes[-1][0]
        if len(nodes) < width or (copies and sum(len(copies.get(slot, ())) for _, slot in nodes) > MAX_WIDTH):
            return None, reach
        if copies:
            nodes = [(distance, each) for distance, slot in nodes for each in (slot, *copies.get(slot, ()))]
        if candidates is not None:
            nodes = [near for near in nodes if owners[near[1]] in candidates]
        nodes.reverse()  # so that a document with several vectors keeps its smallest distance
        return {owners[slot]: distance for distance, slot in nodes}, reach

    def _slices(self, numbers: BitMap) -> Iterator[Sequence[int]]:
        frozen = numbers.to_array()
        return (frozen[at : at + self._slice] for at in range(0, len(frozen), self._slice))

    def _slots_in(self, documents: BitMap) -> Iterator[Sequence[int]]:
        for docs in self._slices(documents):
            if self._most_per_document == 1:
                yield array("I", [slot for slot in self._first.values(docs) if slot is not None])
            else:
                yield array("I", [slot for doc in docs for slot in self._slots_of(doc)])

    def _unlinked(self, candidates: BitMap) -> Iterator[Sequence[int]]:
        return self._slots_in(BitMap(self.owners[self.graph.size if self.graph else 0 :]) & candidates)

    def _collect(self, found: dict[int, float], nearest: list[Near]) -> None:
        for distance, slot in nearest:
            doc = self.owners[slot]
            if distance <= found.get(doc, math.inf):
                found[doc] = distance

    def _scan(
        self, blob: bytes, slices: Iterator[Sequence[int]], k: int, bound: float, found: dict[int, float]
    ) -> Steps[dict[int, float]]:
        """The ``k`` nearest documents within ``bound``, of ``found`` and of these slots."""
        for slots in slices:
            self._collect(found, self.space.scan(blob, slots, k * self._most_per_document, bound))
            if len(found) >= 2 * k:
                found = yield from _nearest(found, k)
                bound = max(found.values())
            yield
        return (yield from _nearest(found, k)) if len(found) > k else found


def _nearest(found: dict[int, float], k: int) -> Steps[dict[int, float]]:
    return dict((yield from sorted_start(found.items(), k, itemgetter(1, 0))))
