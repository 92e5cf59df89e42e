"""The stages that read the index and the keys. In a cluster they always run on the shards."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from operator import attrgetter, methodcaller
from typing import Any, Final

from pyroaring import BitMap

from ..arguments import Steps
from ..documents import MULTI_VALUE_DIALECT, WIDE_ROW, Source, load_columns
from ..expressions.parser import MATCHED_TERMS
from ..expressions.values import Value
from ..index import Index
from ..query.nodes import Node
from ..query.options import QueryOptions
from ..query.running import Matches, run_query
from ..schema import Field
from ..slicing import in_slices
from ..text.words import fold
from . import loops
from .batches import ALL_FIELDS, BATCH, DOCUMENT, Batch, Name, displayed
from .stages import Origin, Transform

KEY: Final = b"__key"
SCORE: Final = b"__score"
_FEW_FIELDS: Final = 16
_LOADS_PER_SLICE: Final = 128
_VALUES_PER_BATCH: Final = 64 * BATCH

type _Reader = Callable[[Source], Any]


class Matching(Origin):
    """The documents that match a query, with their vector distances and, on request, scores and matched terms."""

    title = "Index"
    matches: Matches

    def __init__(self, index: Index, root: Node, options: QueryOptions) -> None:
        super().__init__()
        self.with_scores = self.with_terms = False
        self._index, self._root, self._options = index, root, options
        self._read = 0

    def start(self) -> Steps[None]:
        """See Origin."""
        self.matches = yield from run_query(self._index, self._root, self._options)
        self.found, self.warnings = len(self.matches.ids), self.matches.warnings

    def _next(self, wanted: int) -> Steps[Batch | None]:
        if self._read >= self.found:
            return None
        matches, index = self.matches, self._index
        span = BitMap()  # much cheaper than a slice of the bitmap
        span.add_range(matches.ids[self._read], matches.ids[min(self._read + wanted, self.found) - 1] + 1)
        ids = matches.ids & span
        index.check_kept(ids)
        for doc in () if len(index.keys) == index.last_id else ids - index.live:
            if index.retired.get(doc) not in index.ids:  # deleted, not just written again
                ids.remove(doc)
        docs = ids.to_array()
        self._read += wanted
        columns: dict[Name, Sequence[Value]] = {DOCUMENT: docs}
        for name, distances in matches.distances.items():
            columns[name] = list(map(distances.get, docs))
        if self.with_scores:
            columns[SCORE] = list((yield from matches.scores(docs)))
        if self.with_terms:
            columns[MATCHED_TERMS] = yield from in_slices(map(tuple, map(matches.terms, docs)), _LOADS_PER_SLICE)
        return Batch(len(docs), columns)


class Load(Transform):
    """Adds properties to rows. A row whose document has been removed since the query ran is dropped.

    ``sortables`` come from the index. ``fields`` maps names to what is read from the key; ``everything`` is LOAD *.
    """

    title = "Loader"

    def __init__(self, index: Index, options: QueryOptions) -> None:
        self.sortables: list[bytes] = []
        self.fields: dict[bytes, bytes] = {}
        self.everything = False
        self._index, self._options = index, options
        self._readers: dict[Name, _Reader] = {}  #: made for the first batch

    def take_apart(self) -> Iterator[None]:
        """See Stage."""
        while len(self._readers) > WIDE_ROW:
            for _ in range(WIDE_ROW):
                self._readers.popitem()
            yield
        self._readers.clear()

    def _next(self, wanted: int) -> Steps[Batch | None]:
        return super()._next(min(wanted, 1 + _VALUES_PER_BATCH // (1 + len(self.fields))))

    def _transform(self, batch: Batch) -> Steps[Batch]:
        index, docs = self._index, batch.columns[DOCUMENT]
        index.check_kept(docs)
        for name in self.sortables:
            batch.columns[name] = index.columns[name].values(docs)
        if any(loops.has_none(batch.columns[name]) for name in self.sortables) and loops.has_none(
            index.keys.values(docs)
        ):
            batch = batch.select([at for at, doc in enumerate(docs) if doc in index.keys or doc in index.retired])
        for count, (column, reader) in enumerate(() if self._readers else self._new_readers(), 1):
            self._readers[column] = reader
            if count % WIDE_ROW == 0:
                yield
        if not self._readers or self._load_columns(batch):
            yield
            return batch
        rows = yield from self._rows(map(index.open, batch.columns[DOCUMENT]))
        if None in rows:
            index.check_kept(docs)
            batch = batch.select([at for at, row in enumerate(rows) if row])
        batch.columns |= Batch.of_rows(list(self._readers), list(filter(None, rows))).columns
        yield
        return batch

    def _rows(self, sources: Iterator[Source | None]) -> Steps[list[list[Value] | None]]:
        readers = list(self._readers.values())
        if len(readers) <= WIDE_ROW:
            loading = (None if source is None else [read(source) for read in readers] for source in sources)
            return (yield from in_slices(loading, _LOADS_PER_SLICE // len(readers)))
        rows = []
        for source in sources:
            rows.append(None if source is None else (yield from source.read_each(_read, readers)))
            yield
        return rows

    def _load_columns(self, batch: Batch) -> bool:
        """The common case, column by column: a few plain fields, shown as they are. False if it is another."""
        index, options = self._index, self._options
        keys = index.keys.values(batch.columns[DOCUMENT])
        shows_arrays = index.schema.on_json and options.dialect >= MULTI_VALUE_DIALECT
        if shows_arrays or self.everything or len(self.fields) > _FEW_FIELDS or loops.has_none(keys):
            return False
        names = [name for name, source in self.fields.items() if source != KEY]
        columns = load_columns(index.schema, index.keyspace.get_many(0, keys), map(self.fields.__getitem__, names))
        if columns is not None:
            loaded = dict(zip(names, columns, strict=True))
            batch.columns |= {name: loaded.get(name, keys) for name in self.fields}
        return columns is not None

    def _new_readers(self) -> Iterator[tuple[Name, _Reader]]:
        options = self._options
        if self.everything and options.expand:
            yield ALL_FIELDS, lambda source: {b"$": source.expanded(b"$")}
        elif self.everything:
            yield ALL_FIELDS, methodcaller("load_all", options.dialect)
        if options.dialect >= MULTI_VALUE_DIALECT and self._index.schema.on_json and not options.expand:
            for field in (self._index.schema.fields[name] for name in self.sortables):
                yield displayed(field.name), partial(_all_sortable_values, field)
        for name, path in self.fields.items():
            if path == KEY:
                yield name, attrgetter("key")
                continue
            yield name, methodcaller("load", path, 2)
            if options.expand:
                yield displayed(name), methodcaller("expanded", path)
            elif options.dialect >= MULTI_VALUE_DIALECT and self._index.schema.on_json:
                yield displayed(name), methodcaller("load", path, options.dialect)


def _read(source: Source, reader: _Reader) -> Any:
    return reader(source)


def _all_sortable_values(field: Field, source: Source) -> Value:
    """The index keeps only the first of them."""
    values = source.values(field.path)
    several = len(values) > 1 or any(isinstance(value, list) for value in values)
    text = source.load(field.name, MULTI_VALUE_DIALECT) if several else source.sort_value(field)
    return fold(text) if isinstance(text, bytes) and not field.unf else text
