"""The reply to FT.SEARCH. Each page is encoded as soon as it is loaded, so a large reply is never handled at once."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from shardkv.resp.replies import EncodedParts, Reply, Simple

from . import loops

if TYPE_CHECKING:
    from .request import SearchRequest
    from .rows import Page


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

    def add(self, page: Page) -> None:
        """Append results."""
        request = self._request
        keys, scores, sort_values, _, payloads, explanations, fields = page
        columns: dict[bytes, Sequence[Any]] = {b"id": keys}
        if request.explain_score:
            columns[b"score"] = list(zip(scores, map(_lines, explanations), strict=True))
        elif request.with_scores:
            columns[b"score"] = scores
        if request.with_payloads:
            columns[b"payload"] = payloads
        if request.with_sort_keys:
            columns[b"sortkey"] = list(map(_sort_key, sort_values))
        if not request.no_content:
            columns[b"extra_attributes"] = fields
        labels, end = [b""] * len(columns), b""
        if request.resp3:
            labels, end = [b"+%b\r\n" % name for name in columns], b"+values\r\n*0\r\n"
            labels[0] = b"%%%d\r\n%b" % (len(columns) + 1, labels[0])
        self._pieces.append(loops.encode_rows(labels, list(columns.values()), end, request.resp3))
        self._elements += len(keys) * (1 if request.resp3 else len(columns))

    def reply(self, total: int, warnings: list[str]) -> Reply:
        """The whole reply."""
        if not self._request.resp3:
            return EncodedParts((b"*%d\r\n:%d\r\n" % (self._elements + 1, total), *self._pieces))
        return {
            Simple("attributes"): [],
            Simple("total_results"): total,
            Simple("format"): Simple("EXPAND" if self._request.options.expand else "STRING"),
            Simple("results"): EncodedParts((b"*%d\r\n" % self._elements, *self._pieces)),
            Simple("warning"): list(map(Simple, warnings)),
        }
