"""The scoring functions that SCORER names."""

from array import array
from math import floor, inf, log, log2, tanh
from operator import truediv
from typing import Any, ClassVar, Final

from ..arguments import Steps, shown
from ..text.analysis import display
from ..text.postings import HIGHEST_FREQUENCY, LENGTH
from .hits import POSITIONS_COST, Hits
from .scoring import Scorer, TreeScorer

#: Redis keeps these in single precision, which shows in the last digits of scores.
_K1, _K1_PLUS_1 = array("f", [1.2, 2.2])
#: Conditions that count like one occurrence of a word with an IDF of 1, for the scorers before BM25STD.
_COUNTED: Final = ("NUMERIC", "GEO", "WILDCARD")


class _Classic(TreeScorer):
    cost = POSITIONS_COST

    def scale(self, leaf: Hits) -> float:
        if leaf.document_frequency:
            return floor(log2(1 + (self.statistics.documents + 1) / self.document_frequency(leaf)))
        return leaf.kind in _COUNTED


class TfIdf(_Classic):
    """Frequency times IDF, divided by the document's highest frequency and by the distance of the words."""

    norm: ClassVar[int] = HIGHEST_FREQUENCY
    group_line = "(Weight {weight:.2f} * total children TFIDF {sum:.2f})"

    def scores(self, ids: array[int]) -> Steps[array[float]]:
        norms = [norm or inf for norm in self.index.text.norms(ids, self.norm)]
        sums = yield from self.with_document_scores(ids)
        return array(
            "d", map(truediv, map(truediv, sums, norms, strict=False), (yield from self.slops(ids)), strict=False)
        )

    def leaf_line(self, leaf: Hits, doc: int, score: float, frequency: float) -> str:
        if not leaf.document_frequency:
            return f"(TFIDF {score:.2f} = Weight {score:.2f} * Frequency 1)"
        return f"(TFIDF {score:.2f} = Weight {leaf.weight:.2f} * TF {frequency:.0f} * IDF {self.scale(leaf):.2f})"

    def explain(self, doc: int) -> Steps[Any]:
        ids = array("I", [doc])
        [words], [slop] = (yield from self.sums(ids)), (yield from self.slops(ids))
        line = (
            f"Final TFIDF : words TFIDF {words:.2f} * document score {self.document_score(doc):.2f} "
            f"/ norm {self.index.text.norms(ids, self.norm)[0]:.0f} / slop {slop}"
        )
        return [line, [(yield from self.explain_part(self.root, doc))]]


class TfIdfByLength(TfIdf):
    """TFIDF.DOCNORM: divided by the document's length instead."""

    norm = LENGTH


def _final_bm25(scorer: TreeScorer, doc: int, ending: str = "") -> Steps[list[Any]]:
    [words] = yield from scorer.sums(array("I", [doc]))
    line = f"Final BM25 : words BM25 {words:.2f} * document score {scorer.document_score(doc):.2f}{ending}"
    return [line, [(yield from scorer.explain_part(scorer.root, doc))]]


class LegacyBm25(_Classic):
    """BM25: Redis's older formula, which ignores the length of the document."""

    group_line = "(Weight {weight:.2f} * children BM25 {sum:.2f})"

    def damping(self, ids: array[int]) -> array[float]:
        return array("d", [_K1 * (0.5 + 0.5 * self.average_length)]) * len(ids)

    def scores(self, ids: array[int]) -> Steps[array[float]]:
        return array(
            "d", map(truediv, (yield from self.with_document_scores(ids)), (yield from self.slops(ids)), strict=False)
        )

    def leaf_line(self, leaf: Hits, doc: int, score: float, frequency: float) -> str:
        if not score:
            return "Frequency 0 -> value 0"
        return (
            f"({score:.2f} = {'IDF' if leaf.document_frequency else 'Weight'} {leaf.weight * self.scale(leaf):.2f} "
            f"* F {frequency:.0f} / (F {frequency:.0f} + k1 1.2 * (1 - b 0.5 + b 0.5 "
            f"* Average Len {self.average_length:.2f})))"
        )

    def explain(self, doc: int) -> Steps[Any]:
        [slop] = yield from self.slops(array("I", [doc]))
        return (yield from _final_bm25(self, doc, f" / slop {slop}"))


class Bm25(TreeScorer):
    """BM25STD: Okapi BM25."""

    b: ClassVar[float] = 0.75
    group_line = LegacyBm25.group_line

    def _idf(self, leaf: Hits) -> float:
        if not leaf.document_frequency:
            return leaf.kind == "WILDCARD"
        having = self.document_frequency(leaf)
        return log(1 + (max(0, self.statistics.documents - having) + 0.5) / (having + 0.5))

    def scale(self, leaf: Hits) -> float:
        return self._idf(leaf) * _K1_PLUS_1 if self.average_length else 0.0

    def is_zero(self) -> bool:
        return not self.average_length or super().is_zero()

    def damping(self, ids: array[int]) -> array[float]:
        return self.index.text.norms(ids, LENGTH, _K1 * (1 - self.b), _K1 * self.b / (self.average_length or 1))

    def scores(self, ids: array[int]) -> Steps[array[float]]:
        return self.with_document_scores(ids)

    def leaf_line(self, leaf: Hits, doc: int, score: float, frequency: float) -> str:
        if not self._idf(leaf):
            return "Irrelevant token -> score is 0"
        [length] = self.index.text.norms(array("I", [doc]), LENGTH)
        return (
            f"{shown(display(leaf.term)) or '*'}: ({score:.2f} = Weight {leaf.weight:.2f} "
            f"* IDF {self._idf(leaf):.2f} * (F {frequency:.2f} * (k1 1.2 + 1)) "
            f"/ (F {frequency:.2f} + k1 1.2 * (1 - b {self.b} + b {self.b} "
            f"* Doc Len {length:.0f} / Average Doc Len {self.average_length:.2f})))"
        )

    def explain(self, doc: int) -> Steps[Any]:
        return _final_bm25(self, doc)


class Bm25Tanh(Bm25):
    """BM25STD.TANH: mapped to the range from 0 to 1."""

    cost = 2

    def scores(self, ids: array[int]) -> Steps[array[float]]:
        scores = yield from super().scores(ids)
        return array("d", [tanh(score / self.tanh_factor) for score in scores])

    def explain(self, doc: int) -> Steps[Any]:
        [score] = yield from super().scores(array("I", [doc]))
        line = f"Final Normalized BM25 : tanh(stretch factor 1/{self.tanh_factor} * Final BM25 {score:.2f})"
        return [line, [(yield from super().explain(doc))]]


class DisMax(TreeScorer):
    """DISMAX: the sum of the frequencies; of a union only the highest."""

    best_of_union = True
    group_line = "{score:.2f} = Weight {weight:.2f} * children DISMAX {sum:.2f}"

    def scale(self, leaf: Hits) -> float:
        return leaf.document_frequency > 0 or leaf.kind in _COUNTED

    def scores(self, ids: array[int]) -> Steps[array[float]]:
        return self.sums(ids)

    def leaf_line(self, leaf: Hits, doc: int, score: float, frequency: float) -> str:
        return f"DISMAX {score:.2f} = Weight {leaf.weight:.2f} * Frequency {frequency * self.scale(leaf):.0f}"

    def explain(self, doc: int) -> Steps[Any]:
        return self.explain_part(self.root, doc)


class DocumentScore(Scorer):
    """DOCSCORE: the document's own score."""

    cost = 4

    def scores(self, ids: array[int]) -> Steps[array[float]]:
        yield
        return array("d", self.document_scores(ids))

    def explain(self, doc: int) -> Steps[Any]:
        yield
        return f"Document's score is {self.document_score(doc):.2f}"


class Hamming(Scorer):
    """HAMMING: by the number of bits in which the payloads of the query and of the document differ."""

    cost = 16

    def _distance(self, doc: int) -> int | None:
        payload = self.index.payloads.get(doc)
        if payload is None or len(payload) != len(self.payload):
            return None
        return (int.from_bytes(payload) ^ int.from_bytes(self.payload)).bit_count()

    def scores(self, ids: array[int]) -> Steps[array[float]]:
        yield
        return array("d", [0.0 if bits is None else 1 / (1 + bits) for bits in map(self._distance, ids)])

    def explain(self, doc: int) -> Steps[Any]:
        yield
        bits = self._distance(doc)
        if bits is None:
            return "Payloads provided to scorer vary in length"
        size, score = len(self.payload), 1 / (1 + bits)
        return f"String length is {size}. Bit count is {bits}. Result is (1 / count + 1) = {score:.2f}"


#: BM25STD divided by the highest score of the query.
NORMALIZED: Final = "BM25STD.NORM"
SCORERS: Final[dict[str, type[Scorer]]] = {
    "BM25STD": Bm25,
    NORMALIZED: Bm25,
    "BM25STD.TANH": Bm25Tanh,
    "BM25": LegacyBm25,
    "TFIDF": TfIdf,
    "TFIDF.DOCNORM": TfIdfByLength,
    "DISMAX": DisMax,
    "DOCSCORE": DocumentScore,
    "HAMMING": Hamming,
}
