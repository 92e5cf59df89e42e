"""Loads the results of FT.SEARCH, a page at a time."""

from collections.abc import Sequence
from functools import partial
from math import log2
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from shardkv.errors import ReplyError

from ..arguments import Steps, number_text
from ..documents import MULTI_VALUE_DIALECT, WIDE_ROW, Source, plain_hashes
from ..query.nodes import Knn
from ..slicing import release
from . import loops
from .highlighting import MAX_MARKUP_BYTES, occurrences

if TYPE_CHECKING:
    from ..index import Index
    from ..query.running import Matches
    from .request import SearchRequest

_ABSENT: Final = object()
_FREED_AT_ONCE: Final = 1024


class Row(NamedTuple):
    """A result as plain data, which a shard can send."""

    key: bytes
    score: float
    sort_value: Any
    distance: float | None  #: in a KNN query
    payload: bytes | None
    explanation: Any
    fields: dict[bytes, Any]
    doc: int = 0  #: sent only for WITHRAWIDS


#: Some results by column, in the order of the fields of Row.
type Page = Sequence[Sequence[Any]]


def page_of(rows: Sequence[Row]) -> Page:
    """The columns of these rows."""
    return list(zip(*rows, strict=True)) or [()] * len(Row._fields)


def _is_normalized_alias(index: Index, name: bytes | None) -> bool:
    """Whether a result shows this SORTBY field in lower case, because no field of the hash takes its place."""
    field = None if name is None or index.schema.on_json else index.schema.fields.get(name)
    return field is not None and field.sortable and field.kind != "NUMERIC" and not field.unf and field.path != name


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
        self._sorts_by_normalized_alias = request.returned is None and _is_normalized_alias(index, request.sort_by)
        #: Whether results are loaded by ``wide_page``.
        self.wide = len(self._returned) > WIDE_ROW and not request.no_content
        self._picks = None if self.wide else self._plain_picks()
        self._markup_bytes = 0

    def _plain_picks(self) -> list[tuple[bytes, Any, bool]] | None:
        """The picks for ``pick_fields``, if that can serve the request."""
        schema, distances = self._index.schema, self._matches.distances
        hides_fields = (schema.language_field, schema.score_field, schema.payload_field) != (None, None, None)
        if schema.on_json or (hides_fields and not self._returned):
            return None
        if self._sorts_by_normalized_alias:
            return None
        picks: list[tuple[bytes, Any, bool]] = []
        for name in self._returned or self._leading:
            path = self._returned.get(name, name)
            if path in distances:
                picks.append((name, distances[path], True))
            elif path == b"__key":
                return None
            elif (field := schema.fields.get(path)) is None:
                picks.append((name, path, False))
            else:
                picks.append((name, field.path, field.kind == "NUMERIC"))
        return picks

    def page(self, docs: Sequence[int], scores: Sequence[float], sort_values: Sequence[Any]) -> Page:
        """The results for these documents, without those whose keys have been deleted since the query started, and
        without explanations."""
        index = self._index
        keys, nothing = index.keys.values(docs), [None] * len(docs)
        fields = None if None in keys else self._plain_fields(docs, keys)
        if fields is None:
            return page_of(list(filter(None, map(self._row, docs, scores, sort_values, strict=False))))
        payloads = index.payloads.values(docs) if self._request.with_payloads else nothing
        return keys, scores, sort_values, list(map(self._nearest.get, docs)), payloads, nothing, fields, docs

    def wide_page(self, docs: Sequence[int], scores: Sequence[float], sort_values: Sequence[Any]) -> Steps[Page]:
        """``page`` for a RETURN of many fields, in slices."""
        rows, paths = [], list(self._returned.values())
        for doc, score, sort_value in zip(docs, scores, sort_values, strict=True):
            if (source := self._index.open(doc)) is not None:
                row = self._row_of(doc, source.key, score, sort_value, {})
                values = yield from source.read_each(partial(self._returned_value, doc), paths)
                row.fields.update(pair for pair in zip(self._returned, values, strict=True) if pair[1] is not _ABSENT)
                rows.append(row)
        return page_of(rows)

    def _plain_fields(self, docs: Sequence[int], keys: list[bytes]) -> list[dict[bytes, bytes]] | None:
        if self._request.no_content:
            return [{}] * len(docs)
        if self._picks is None or (hashes := plain_hashes(self._index.keyspace.get_many(0, keys))) is None:
            return None
        return loops.pick_fields(docs, hashes, self._picks, not self._returned)

    def _row(self, doc: int, score: float, sort_value: Any) -> Row | None:
        index, request = self._index, self._request
        key, fields = index.key_of(doc), {}
        if key is None:
            return None
        if not request.no_content:
            if (source := index.source(key)) is None:
                return None
            fields = self._chosen(doc, source) if self._returned else self._all(doc, source)
        return self._row_of(doc, key, score, sort_value, fields)

    def _row_of(self, doc: int, key: bytes, score: float, sort_value: Any, fields: dict[bytes, Any]) -> Row:
        return Row(key, score, sort_value, self._nearest.get(doc), self._index.payloads.get(doc), None, fields, doc)

    def _all(self, doc: int, source: Source) -> dict[bytes, Any]:
        options = self._request.options
        whole = {b"$": source.expanded(b"$")} if options.expand else source.load_all(options.dialect)
        if not self._leading:
            return whole
        return {name: value for name in self._leading if (value := self._value(doc, source, name)) is not None} | whole

    def _chosen(self, doc: int, source: Source) -> dict[bytes, Any]:
        return {
            name: value
            for name, path in self._returned.items()
            if (value := self._returned_value(doc, source, path)) is not _ABSENT
        }

    def _returned_value(self, doc: int, source: Source, path: bytes) -> Any:
        value = self._value(doc, source, path)
        return value if value is not None or source.is_null(path) else _ABSENT

    def _value(self, doc: int, source: Source, name: bytes) -> Any:
        options = self._request.options
        value: bytes | float | None
        if name in self._matches.distances:
            value = self._matches.distances[name].get(doc)
        elif name == b"__key":
            value = source.key
        elif self._sorts_by_normalized_alias:
            value = self._index.columns[name].get(doc)
        elif options.expand:
            return source.expanded(name)
        elif options.dialect >= MULTI_VALUE_DIALECT and name in self._index.columns and source.is_scalar(name):
            value = source.load(name)
        else:
            value = source.load(name, options.dialect)
        return number_text(value) if isinstance(value, float) and not options.expand else value

    def mark(self, page: Page) -> Steps[None]:
        """Apply HIGHLIGHT and SUMMARIZE to the fields of results that were loaded just now."""
        index, markup, settings = self._index, self._request.markup, self._request.options.settings
        *_, rows, docs = page
        texts = {name: field for field in index.schema.text_fields() for name in (field.path, field.name)}
        for doc, fields, language in zip(docs, rows, self._languages(docs), strict=True):
            weights = {
                hits.term: int(log2(1 + (len(index.keys) + 1) / hits.document_frequency))
                for hits in self._matches.root.terms(doc)
                if hits.kind == "TEXT"
            }
            for name, value in fields.items():
                field = texts.get(self._returned.get(name, name))
                if field is not None and isinstance(value, bytes):
                    variants = index.text.analyzer.variants(field, language, settings)
                    matching = yield from occurrences(value, language, variants, weights)
                    known_as = markup.name_for(name, field.name)
                    self._markup_bytes += markup.added_bytes(known_as, len(matching))
                    if self._markup_bytes > MAX_MARKUP_BYTES:
                        raise ReplyError(f"HIGHLIGHT and SUMMARIZE may add at most {MAX_MARKUP_BYTES} bytes to a reply")
                    fields[name] = yield from markup.apply(known_as, value, matching, weights)
                    if len(matching) > _FREED_AT_ONCE:
                        yield from release(matching)
                    yield
            yield

    def _languages(self, docs: Sequence[int]) -> list[str]:
        index = self._index
        sources = [None] * len(docs) if index.schema.language_field is None else map(index.open, docs)
        return [index.schema.language if source is None else index.language_of(source) for source in sources]
