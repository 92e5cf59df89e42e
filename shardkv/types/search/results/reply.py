"""The reply to FT.SEARCH. Each page is encoded as soon as it is loaded, so a large reply is never handled at once."""

from __future__ import annotations

from itertools import compress
from typing import TYPE_CHECKING, Any, Final

from shardkv.resp.replies import EncodedParts, Reply, Simple

from . import loops

if TYPE_CHECKING:
    from .request import SearchRequest
    from .rows import Page

_LABELS: Final = [b"+%b\r\n" % name for name in (b"id", b"score", b"payload", b"sortkey", b"extra_attributes")]


def _lines(explanation: Any) -> Reply:
    return Simple(explanation) if isinstance(explanation, str) else list(map(_lines, explanation))


def _sort_key(value: Any) -> bytes | None:
    return None if value is None else (b"$%b" if isinstance(value, bytes) else b"#%.17g") % value


class ReplyWriter:
    """In RESP3 each result is a map. RESP2 has only the values, all in one array."""

    def __init__(self, request: SearchRequest) -> None:
        self._request = request
        self._pieces: list[bytes] = []
        self._elements = 0
        shown = (True, request.with_scores, request.with_payloads, request.with_sort_keys, not request.no_content)
        self._shown = shown
        self._labels, self._end = [b""] * sum(shown), b""
        if request.resp3:
            self._labels, self._end = list(compress(_LABELS, shown)), b"+values\r\n*0\r\n"
            self._labels[0] = b"%%%d\r\n%b" % (sum(shown) + 1, _LABELS[0])

    def add(self, page: Page) -> None:
        """Append results."""
        request = self._request
        keys, scores, sort_values, _, payloads, explanations, fields = page
        if request.explain_score:
            scores = list(zip(scores, map(_lines, explanations), strict=True))
        if request.with_sort_keys:
            sort_values = list(map(_sort_key, sort_values))
        columns = list(compress((keys, scores, payloads, sort_values, fields), self._shown))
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
