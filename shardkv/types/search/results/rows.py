"""One result of FT.SEARCH: loading it, and its form in a reply."""

from __future__ import annotations

from itertools import chain
from math import log2
from typing import TYPE_CHECKING, Any, NamedTuple

from hiredis import pack_command

from shardkv.resp.replies import Encoded, Reply, Simple

from ..arguments import number_text
from ..documents import MULTI_VALUE_DIALECT, Source
from ..query.nodes import Knn
from .highlighting import occurrences

if TYPE_CHECKING:
    from ..index import Index
    from ..query.running import Matches
    from .request import SearchRequest


_ID, _FIELDS, _VALUES = map(Simple, ("id", "extra_attributes", "values"))


class Row(NamedTuple):
    """A result as plain data, which a shard can send."""

    key: bytes
    score: float
    sort_value: Any
    distance: float  #: in a KNN query
    payload: bytes | None
    explanation: Any
    fields: dict[bytes, Any]


class RowLoader:
    """Reads what a request asks for of each result."""

    def __init__(self, index: Index, request: SearchRequest, matches: Matches) -> None:
        self._index = index
        self._request = request
        self._matches = matches
        root = request.root
        self._nearest = matches.distances[root.alias or b""] if isinstance(root, Knn) else {}
        #: Redis puts these fields first.
        self._leading = [*matches.distances, *filter(None, [request.sort_by])]
        self._returned = request.returned or {}
        self._returned = {
            name: self._returned[name] for name in self._leading if name in self._returned
        } | self._returned

    def row(self, doc: int, score: float, sort_value: Any) -> Row | None:
        """None if the key has been deleted since the query started."""
        index, request = self._index, self._request
        key, fields = index.key_of(doc), {}
        if key is None:
            return None
        if not request.no_content:
            if (source := index.source(key)) is None:
                return None
            fields = self._chosen(doc, source) if self._returned else self._all(doc, source)
            if request.marks:
                self._mark(doc, source, fields)
        explanation = self._matches.scorer.explain(doc) if request.explain_score else None
        return Row(key, score, sort_value, self._nearest.get(doc, 0.0), index.payloads.get(doc), explanation, fields)

    def _all(self, doc: int, source: Source) -> dict[bytes, Any]:
        options = self._request.options
        whole = {b"$": source.expanded(b"$")} if options.expand else source.load_all(options.dialect)
        if not self._leading:
            return whole
        return {name: value for name in self._leading if (value := self._value(doc, source, name)) is not None} | whole

    def _chosen(self, doc: int, source: Source) -> dict[bytes, Any]:
        fields = {}
        for name, path in self._returned.items():
            value = self._value(doc, source, path)
            if value is not None or source.is_null(path):
                fields[name] = value
        return fields

    def _value(self, doc: int, source: Source, name: bytes) -> Any:
        options = self._request.options
        value: bytes | float | None
        if name in self._matches.distances:
            value = self._matches.distances[name].get(doc)
        elif name == b"__key":
            value = source.key
        elif options.expand:
            return source.expanded(name)
        elif options.dialect >= MULTI_VALUE_DIALECT and name in self._index.columns and source.is_scalar(name):
            value = source.load(name)
        else:
            value = source.load(name, options.dialect)
        return number_text(value) if isinstance(value, float) and not options.expand else value

    def _mark(self, doc: int, source: Source, fields: dict[bytes, Any]) -> None:
        index, request = self._index, self._request
        language = index.language_of(source)
        weights: dict[bytes, float] = {
            hits.term: int(log2(1 + (len(index.keys) + 1) / hits.document_frequency))
            for hits in self._matches.root.terms(doc)
            if hits.kind == "TEXT"
        }
        texts = {name: field for field in index.schema.text_fields() for name in (field.path, field.name)}
        for name, value in fields.items():
            field = texts.get(self._returned.get(name, name))
            if field is not None and isinstance(value, bytes):
                variants = index.text.analyzer.variants(field, language, request.options.settings)
                matching = occurrences(value, language, variants, weights)
                fields[name] = request.markup.apply(
                    name if name in request.markup.named() else field.name, value, matching
                )


def _lines(explanation: Any) -> Reply:
    return Simple(explanation) if isinstance(explanation, str) else list(map(_lines, explanation))


def _encoded(fields: dict[bytes, Any], resp3: bool) -> Reply:
    """A map of strings is encoded by hiredis, which is faster than our encoder."""
    if not fields or None in fields.values():
        return fields
    words: Any = tuple(chain.from_iterable(fields.items()))
    flat = pack_command(words)
    return Encoded(b"%%%d%b" % (len(fields), flat[flat.index(b"\r") :]) if resp3 else flat)


def row_reply(request: SearchRequest, row: Row) -> dict[Simple, Reply]:
    """A result as RESP3 has it; RESP2 has only the values."""
    reply: dict[Simple, Reply] = {_ID: row.key}
    if request.with_scores:
        reply[Simple("score")] = [row.score, _lines(row.explanation)] if request.explain_score else row.score
    if request.with_payloads:
        reply[Simple("payload")] = row.payload
    if request.with_sort_keys:
        value = row.sort_value
        reply[Simple("sortkey")] = (
            None if value is None else (b"$%b" if isinstance(value, bytes) else b"#%.17g") % value
        )
    if not request.no_content:
        reply[_FIELDS] = row.fields if request.options.expand else _encoded(row.fields, request.resp3)
    if request.resp3:
        reply[_VALUES] = []
    return reply
