"""The reply to FT.SEARCH. Each page is encoded as soon as it is loaded, so a large reply is never handled at once."""

from itertools import compress
from typing import TYPE_CHECKING, Any, Final

from shardkv.resp.replies import EncodedParts, Reply, Simple

from . import loops

if TYPE_CHECKING:
    from .request import SearchRequest
    from .rows import Page

_LABELS: Final = [b"+%b\r\n" % name for name in b"id score id payload sortkey extra_attributes".split()]


def _lines(explanation: Any) -> Reply:
    return Simple(explanation) if isinstance(explanation, str) else list(map(_lines, explanation))


def marked_sort_key(value: Any) -> bytes | None:
    """A value as WITHSORTKEYS shows it; None unless it is a string or a number."""
    if isinstance(value, bytes):
        return b"$" + value
    return b"#%.17g" % value if isinstance(value, int | float) else None


class ReplyWriter:
    """In RESP3 each result is a map. RESP2 has only the values, all in one array."""

    def __init__(self, request: SearchRequest) -> None:
        self._request = request
        self._pieces: list[bytes] = []
        self._elements = 0
        extras = request.with_scores, request.with_ids, request.with_payloads, request.with_sort_keys
        self._shown = shown = (True, *extras, not request.no_content)
        self._labels, self._end = [b""] * sum(shown), b""
        if request.resp3:
            self._labels, self._end = list(compress(_LABELS, shown)), b"+values\r\n*0\r\n"
            self._labels[0] = b"%%%d\r\n%b" % (sum(shown) + 1, _LABELS[0])

    def add(self, page: Page) -> None:
        """Append results."""
        request = self._request
        keys, scores, sort_values, _, payloads, explanations, fields, docs = page
        if request.explain_score:
            scores = list(zip(scores, map(_lines, explanations), strict=True))
        if request.with_sort_keys:
            sort_values = list(map(marked_sort_key, sort_values))
        columns = list(compress((keys, scores, docs, payloads, sort_values, fields), self._shown))
        self._pieces.append(loops.encode_rows(self._labels, columns, self._end, request.resp3))
        self._elements += len(keys) * (1 if request.resp3 else len(columns))

    def reply(self, total: int, warnings: list[str]) -> Reply:
        """The whole reply. Afterwards the writer is empty again."""
        pieces, elements = self._pieces, self._elements
        self._pieces, self._elements = [], 0
        if not self._request.resp3:
            return EncodedParts((b"*%d\r\n:%d\r\n" % (elements + 1, total), *pieces))
        return {
            Simple("attributes"): [],
            Simple("total_results"): total,
            Simple("format"): Simple("EXPAND" if self._request.options.expand else "STRING"),
            Simple("results"): EncodedParts((b"*%d\r\n" % elements, *pieces)),
            Simple("warning"): list(map(Simple, warnings)),
        }
