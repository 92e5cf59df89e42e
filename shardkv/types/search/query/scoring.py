"""What all scorers share: the statistics of the documents, and the sum of scores over an evaluated query."""

from abc import ABC, abstractmethod
from array import array
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple

from pyroaring import BitMap

from ..text import loops
from .hits import Hits, compare_positions

if TYPE_CHECKING:
    from ..arguments import Steps
    from ..index import Index

#: In postings that are passed.
_WORK_PER_SLICE: Final = 100_000
_WORK_OF_A_NODE: Final = 2000


class Statistics(NamedTuple):
    """What scores depend on besides the document itself."""

    documents: int
    total_length: int
    frequencies: dict[bytes, int]  #: the number of documents for each word and tag of the query


def merge_statistics(parts: Iterable[Sequence[Any]]) -> Statistics:
    """The statistics of a cluster from those of its shards."""
    documents, lengths, frequencies = zip(*parts, strict=True)
    return Statistics(sum(documents), sum(lengths), dict(sum(map(Counter[bytes], frequencies), Counter[bytes]())))


class _Batch(NamedTuple):
    ids: array[int]
    scores: array[float]
    damping: array[float] | None


def _zeros(count: int) -> array[float]:
    return array("d", bytes(8 * count))


class Scorer(ABC):
    """Scores the documents of one query, a batch at a time."""

    cost: ClassVar[int] = 1  #: per document, relative to BM25STD

    def __init__(self, index: Index, root: Hits, statistics: Statistics, payload: bytes, tanh_factor: int) -> None:
        self.index = index
        self.root = root
        self.statistics = statistics
        self.average_length = statistics.total_length / max(1, statistics.documents)
        self.payload = payload
        self.tanh_factor = tanh_factor

    @abstractmethod
    def scores(self, ids: array[int]) -> Steps[array[float]]:
        """The scores of matching documents, whose ids are sorted."""

    @abstractmethod
    def explain(self, doc: int) -> Steps[Any]:
        """For EXPLAINSCORE: a line, or a pair of a line and the list of explanations of its parts."""

    def is_zero(self) -> bool:
        """Whether every score is known to be 0."""
        return False

    def document_score(self, doc: int) -> float:
        """From SCORE_FIELD, or else the default of the index."""
        score = self.index.scores.get(doc)
        return self.index.default_score if score is None else score

    def document_scores(self, ids: array[int]) -> list[float]:
        """``document_score`` of each."""
        default = self.index.default_score
        return [default if score is None else score for score in self.index.scores.values(ids)]


class TreeScorer(Scorer):
    """Adds up ``weight * scale * f / (f + damping)`` over the words of the query that a document has."""

    best_of_union: ClassVar[bool] = False
    group_line: ClassVar[str]
    _work = 0  #: since the last break

    @abstractmethod
    def scale(self, leaf: Hits) -> float:
        """The factor of a word, a tag or another condition."""

    def damping(self, ids: array[int]) -> array[float] | None:
        """The damping for each document; None if the frequency counts as it is."""
        return None

    @abstractmethod
    def leaf_line(self, leaf: Hits, doc: int, score: float, frequency: float) -> str:
        """The explanation of a leaf's score."""

    def is_zero(self) -> bool:
        return not any(map(self.scale, self.root.walk()))

    def document_frequency(self, leaf: Hits) -> int:
        """The number of documents with a word or tag: in the whole cluster, if that is known."""
        known = self.statistics.frequencies
        return known.get(leaf.identity, leaf.document_frequency) if known else leaf.document_frequency

    def sums(self, ids: array[int], part: Hits | None = None) -> Steps[array[float]]:
        """The scores that a part of the query, by default all of it, gives to documents that match it."""
        scores = _zeros(len(ids))
        yield from self._add(part or self.root, _Batch(ids, scores, self.damping(ids)), largest=False, all_match=True)
        return scores

    def _add(self, part: Hits, batch: _Batch, *, largest: bool, all_match: bool) -> Steps[None]:
        """Add a part's scores to a batch, or keep the ``largest``. ``all_match``: it matches the whole batch."""
        ids, scores, damping = batch
        if part.postings is not None:
            loops.accumulate_term(scores, ids, *part.postings, damping, part.weight * self.scale(part), largest)
            return
        if part.kind == "NOT" or not (part.children or self.scale(part)):
            return
        if all_match or part.kind in ("UNION", "OPTIONAL"):  # whose parts know their own documents
            members = ids
        elif len(part.ids) <= len(ids):  # ``accumulate`` leaves out those of other batches
            members = part.ids.to_array()
        else:
            members = (part.ids & BitMap(ids, optimize=False)).to_array()
        if not part.children:
            loops.accumulate(scores, ids, members, None, damping, part.weight * self.scale(part), largest)
            return
        best = part.best_only or (self.best_of_union and part.kind == "UNION")
        inner = batch
        if best or largest or part.weight != 1 or members is not ids:
            inner = _Batch(members, _zeros(len(members)), damping if members is ids else self.damping(members))
        for child in part.children:
            yield from self._add(child, inner, largest=best, all_match=part.kind == "INTERSECT")
            self._work += _WORK_OF_A_NODE + len(child.ids) + len(members)
            if self._work > _WORK_PER_SLICE:
                self._work = 0
                yield
        if inner is not batch:
            loops.accumulate(scores, ids, members, inner.scores, None, part.weight, largest)

    def with_document_scores(self, ids: array[int]) -> Steps[array[float]]:
        """``sums``, multiplied by the score of each document."""
        sums = yield from self.sums(ids)
        if not self.index.scores and self.index.default_score == 1:
            return sums
        return array(
            "d", [total and total * score for total, score in zip(sums, self.document_scores(ids), strict=True)]
        )

    def _estimate(self, hits: Hits) -> int:
        """An upper limit for the number of matches that is the same on every shard."""
        if hits.kind in ("UNION", "INTERSECT"):
            sizes = list(map(self._estimate, hits.children))
            return sum(sizes) if hits.kind == "UNION" else min(sizes)
        return self.document_frequency(hits) or self.statistics.documents

    def _parts(self, group: Hits) -> Sequence[Hits]:
        """The children in the order of Redis: of an intersection the rarest first, preferring intersections."""
        if group.kind != "INTERSECT" or group.ordered:
            return group.children
        return sorted(group.children, key=lambda part: self._estimate(part) / part.conditions)

    def slops(self, ids: array[int]) -> Steps[list[int]]:
        """How far the top-level parts of the query are apart in each document; at least 1."""
        parts = self._parts(self.root)
        if len(parts) < 2 or self.root.best_only:
            return [1] * len(ids)
        wanted, matched = BitMap(ids), _zeros(len(ids))
        for part in parts:
            loops.accumulate(matched, ids, (part.ids & wanted).to_array(), None, None, 1.0, False)
            yield
        spreads: list[int] = []
        yield from compare_positions(parts, ids, loops.spreads, spreads.extend)
        return [spread or int(count) - 1 or 1 for spread, count in zip(spreads, matched, strict=True)]

    def explain_part(self, hits: Hits, doc: int) -> Steps[Any]:
        """The explanation of one node's score."""
        ids = array("I", [doc])
        [score] = yield from self.sums(ids, hits)
        parts = []
        for child in self._parts(hits):
            if doc in child.ids:
                parts.append((yield from self.explain_part(child, doc)))
            yield
        if parts and hits.kind == "OPTIONAL" and hits.weight == 1:
            return parts[0]
        if parts:
            [unweighted] = yield from self.sums(ids, replace(hits, weight=1.0))
            return [self.group_line.format(score=score, weight=hits.weight, sum=unweighted), parts]
        frequency = array("d", [1.0])
        if hits.postings is not None:
            loops.accumulate_term(frequency, ids, *hits.postings, None, 1.0, True)
        return self.leaf_line(hits, doc, score, frequency[0])
