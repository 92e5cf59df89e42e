"""One index: its documents and the indexes of its fields."""

from array import array
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache, partial
from types import GeneratorType
from typing import TYPE_CHECKING, Any, Final, Protocol
from weakref import WeakSet

from pyroaring import BitMap

from ...errors import ReplyError
from ...utf8 import to_bytes, to_text
from .arguments import Steps, shown, to_number
from .backlog import Backlog, slice_seconds
from .documents import Source, open_source, scalar
from .expressions.filters import compile_filter
from .fields.field_index import FieldIndex, Unindexable, strings
from .fields.numbers import NumberIndex
from .fields.places import PlaceIndex
from .fields.tags import TagIndex
from .options import SearchOptions
from .scans import Scans
from .schema import Field, Schema, count_fields
from .shapes.index import ShapeIndex
from .tables.column import Column
from .tables.split_dict import SplitDict
from .text.languages import language_named
from .text.postings import TextIndex
from .vectors.index import VectorIndex

if TYPE_CHECKING:
    from shardkv.module import Keyspace


_FIELD_INDEXES: Final[dict[str, Callable[[Field, bool], FieldIndex]]] = {
    "TAG": TagIndex,
    "NUMERIC": NumberIndex,
    "GEO": PlaceIndex,
    "GEOSHAPE": ShapeIndex,
    "VECTOR": VectorIndex,
}
#: Removed documents are swept when they exceed this number plus a quarter of the live ones,
_SWEEP_THRESHOLD: Final = 100
#: or when the large ones among them take this many bytes plus a quarter of the index,
_SWEEP_BYTES: Final = 256 << 10
_LARGE_BYTES: Final = 1024
#: or else after this time plus a millisecond for each kilobyte of the index, which keeps sweeps near 1 % of the time.
_SWEEP_AFTER_MS: Final = 10_000
_SLICE: Final = 512
_SHARED_BYTES: Final = 64
BYTES_PER_DOCUMENT: Final = 130
_BYTES_PER_INDEX: Final = 27_000
_BYTES_PER_FIELD: Final = 1500
_BYTES_PER_NUMBER: Final = 8
_BYTES_PER_STRING: Final = 48
_PARTIAL_DATA: Final = "Index contains partial data due to an indexing failure caused by insufficient memory"


@lru_cache(maxsize=4096)
def _shared(tag: bytes) -> bytes:
    """One object for equal tags, which saves memory and makes grouping by them cheaper."""
    return tag


def _size(value: bytes | float | None) -> int:
    return 0 if value is None else _BYTES_PER_STRING + len(value) if isinstance(value, bytes) else _BYTES_PER_NUMBER


@dataclass(slots=True)
class Failures:
    """How many documents could not be indexed, and the latest of them."""

    count: int = 0
    error: str = "N/A"
    key: bytes = b"N/A"


@dataclass(slots=True)
class Sweeps:
    """What freeing the entries of removed documents has done so far."""

    count: int = 0
    freed: int = 0  #: bytes
    seconds: float = 0.0
    last_seconds: float = 0.0
    stopped: bool = False  #: by FT.DEBUG


class Reader(Protocol):
    """A query."""

    needed: BitMap  #: the documents that it may still read


class Index:
    """The documents of database 0 that a schema covers.

    Every write gives a document a new id and retires the old one, so posting lists are only appended to.
    """

    def __init__(self, schema: Schema, keyspace: Keyspace, scans: Scans, on_change: Callable[[Index], None]) -> None:
        self.schema = schema
        self.keyspace = keyspace
        self._on_change = on_change
        self.backlog = Backlog(keyspace, partial(scans.reader, self), self.update, self.changed)
        self.dropped = False
        self.cursors = 0
        self.uses = 0
        self.used_at = keyspace.now
        self.expiry_paused = False  #: by FT.DEBUG
        self.dialects: set[int] = set()
        self.failures: defaultdict[bytes | None, Failures] = defaultdict(Failures)  #: by field; None: of all fields
        self._filter = None if schema.filter is None else compile_filter(schema.filter)
        self.last_id = 0
        self.live = BitMap()
        self._snapshot: BitMap | None = None
        self.ids: SplitDict[int] = SplitDict()
        self.keys: Column[bytes] = Column()
        #: The keys of removed documents until they are swept: a running query may have found them already.
        self.retired: Column[bytes] = Column()
        self._dead = BitMap()
        #: Running queries and cursors. Sweeps spare their documents, which would be missing from their results.
        self.readers: WeakSet[Reader] = WeakSet()
        self._spared = BitMap()  #: by the last sweep
        self._lost = BitMap()  #: those that could not be spared, although their keys are still documents
        self._dead_since = 0  #: Unix milliseconds
        self._dead_bytes = 0  #: of the large ones
        self._large: dict[int, int] = {}  #: what each large live document has added to ``memory``
        self._sweeper: Iterator[None] | None = None
        self._emptying = 0
        self.sweeps = Sweeps()
        self.default_score = array("f", [schema.score])[0]
        self.scores: Column[float] = Column()  #: those that SCORE_FIELD gave
        self.payloads: Column[bytes] = Column()
        self.columns: dict[bytes, Column[bytes | float]] = {}  #: the values of SORTABLE fields
        self.value_bytes = 0  #: the size of the three above
        self.missing: dict[bytes, BitMap] = {}
        self.fields: dict[bytes, FieldIndex] = {}
        self.expiries = NumberIndex(Field(b"", b"", "NUMERIC"), False)  #: when the keys expire
        self._field_expiries = NumberIndex(self.expiries.field, False)
        self.text = TextIndex(schema, self.live)
        self.follow_schema()

    def follow_schema(self, *, rescan: bool = False) -> None:
        """Take over new fields and synonyms. Without ``rescan`` they only apply to later writes."""
        self.text.follow_schema()
        self.field_counts = count_fields(self.schema)  #: for INFO
        self.prepared: dict[bytes, Any] = {}  #: parsed requests by their query; see ``results.prepared``
        for name, field in self.schema.fields.items():
            if field.kind != "TEXT" and name not in self.fields:
                self.fields[name] = _FIELD_INDEXES[field.kind](field, self.schema.on_json)
            if field.sortable:
                self.columns.setdefault(name, Column())
            if field.index_missing:
                self.missing.setdefault(name, BitMap())
        if rescan:
            self.backlog.start_scan()
        self.changed()

    def changed(self) -> None:
        """Call this after a change of anything that INFO shows."""
        if not self.dropped:
            self._on_change(self)

    @property
    def needs_ticks(self) -> bool:
        """Whether it can expire, has a scan to resume, or removed documents to sweep."""
        return self.schema.temporary is not None or self.backlog.scanning or bool(self.retired)

    def note_dialect(self, dialect: int) -> None:
        """A query has used this dialect."""
        if dialect not in self.dialects:
            self.dialects.add(dialect)
            self.changed()

    def memory(self) -> int:
        """The approximate size in bytes."""
        size = BYTES_PER_DOCUMENT * (len(self.keys) + len(self.retired)) + self.value_bytes + self.text.memory()
        for each in self.fields.values():
            size += each.memory()
        return size

    def own_memory(self) -> int:
        """The bytes beside ``memory`` that stay whatever documents are deleted: empty tables, and a cache of words."""
        return _BYTES_PER_INDEX + _BYTES_PER_FIELD * len(self.schema.fields) + self.text.analyzer.memory()

    def live_memory(self) -> int:
        """The share of the live documents. The rest is freed without evicting anything."""
        return self.memory() * len(self.keys) // max(1, len(self.keys) + len(self.retired))

    # ---- reading

    def snapshot(self) -> BitMap:
        """A copy of ``live`` that must not be changed: queries share it until the next write."""
        if self._snapshot is None:
            self._snapshot = self.live.copy()
        return self._snapshot

    def check_open(self) -> None:
        """Fail a query whose index has been dropped, since it may have read from one that was half taken apart."""
        if self.dropped:
            raise ReplyError(f"{shown(self.schema.name)}: the index was dropped while the query was running")

    def check_kept(self, docs: Iterable[int]) -> None:
        """Fail a query that would miss some of these results, because a sweep could not spare them."""
        if self._lost and self._lost.intersect(BitMap(docs)):
            raise ReplyError(
                f"{shown(self.schema.name)}: results were lost, because open cursors and queries may hold only as "
                "many old versions of documents as the index has documents"
            )

    def source(self, key: bytes) -> Source | None:
        """The current value of a key, if it has the type of the index."""
        return open_source(self.schema, key, self.keyspace.get(0, key), self.keyspace.now)

    def key_of(self, doc: int) -> bytes | None:
        """The key of a document that is live or was recently removed."""
        key = self.keys.get(doc)
        return self.retired.get(doc) if key is None else key

    def open(self, doc: int) -> Source | None:
        """The current value of a document's key."""
        key = self.key_of(doc)
        return None if key is None else self.source(key)

    def current_keys(self) -> list[bytes]:
        """The keys of the documents that this node serves, after indexing the latest writes without a break."""
        for _ in self.backlog.catch_up():
            pass
        return [key for key in self.keys.values(self.live.to_array()) if self.keyspace.visible(0, key)]

    def keys_to_delete(self, count: int) -> Iterator[list[bytes]]:
        """The keys that this node serves, ``count`` at a time, until no more than that are left.

        Documents that are written meanwhile are left out. Sweeps wait, as the index is about to be dropped.
        """
        self._emptying += 1
        try:
            docs = self.live.to_array()
            for start in range(0, len(docs) - count, count):
                keys = self.keys.values(docs[start : start + count])
                yield [key for key in keys if key is not None and self.keyspace.visible(0, key)]
        finally:
            self._emptying -= 1
            self.start_sweep()

    def language_of(self, source: Source) -> str:
        """The language that LANGUAGE_FIELD names, else that of the index."""
        name = _special(source, self.schema.language_field)
        return (isinstance(name, bytes) and language_named(name)) or self.schema.language

    # ---- writing

    def is_current(self) -> bool:
        """Whether ``catch_up`` is known to have nothing to do."""
        return self.backlog.is_empty() and not self._field_expiries.records

    def await_documents(self) -> Steps[list[str]]:
        """``catch_up`` for a query, which fails unless the index then has all its documents. Returns the warnings, if
        ``search-on-oom`` accepts an index that lacks some."""
        whole = yield from self.catch_up()
        self.check_open()
        if whole:
            return []
        if self.keyspace.options(SearchOptions).search_on_oom == "fail":
            raise ReplyError(f"OOM the index '{shown(self.schema.name)}' cannot take in all keys under 'maxmemory'")
        return [_PARTIAL_DATA]

    def catch_up(self, *, scan: bool = True) -> Steps[bool]:
        """``Backlog.catch_up``, which here also takes in hash fields that have expired but are not deleted yet."""
        finished = yield from self.backlog.catch_up(scan=scan)
        if self._field_expiries.records:
            due = yield from self._field_expiries.between(0, self.keyspace.now - 1)
            self.backlog.note(self.keys[doc] for doc in due & self.live)
            yield from self.backlog.catch_up(scan=False)
        return finished

    def update(self, key: bytes) -> Iterator[None] | None:
        """Make the index agree with the current value of a key that has one of its prefixes.

        Returns the rest of that work, if there is any. It has to be done before the next update.
        """
        if (doc := self.ids.pop(key)) is not None:
            self._remove(doc, key)
        source = self.source(key)
        if source is not None and (self._filter is None or self._filter(source.lookup)):
            prepared = self._prepare(source)
            before = self.memory() if _is_bulky(prepared) else None
            self._add(source, prepared)
            if before is not None:
                self._large[self.last_id] = max(0, self.memory() - before)
            if slow := [(field, steps) for field, _, steps in prepared if type(steps) is GeneratorType]:
                return self._add_slowly(self.last_id, key, slow)
        return None

    def _add_slowly(self, doc: int, key: bytes, fields: list[tuple[Field, Any]]) -> Iterator[None]:
        for field, steps in fields:
            try:
                prepared = yield from steps
            except Unindexable as failure:
                self._count_failure(field, failure, key)
            else:
                if not field.noindex:
                    self.fields[field.name].add(doc, prepared)

    def _count_failure(self, field: Field, failure: Unindexable, key: bytes) -> None:
        for scope in (None, field.name):
            self.failures[scope] = Failures(self.failures[scope].count + 1, failure.text, key)

    def _prepare(self, source: Source) -> list[tuple[Field, list[Any], Any]]:
        """Each field with its values as stored and as converted. A field whose value does not fit is left out."""
        found = []
        for field in self.schema.fields.values():
            values = source.values(field.path)
            prepared = None
            try:
                if not values or (field.noindex and not field.sortable):
                    pass
                elif field.kind == "TEXT":
                    prepared = (strings(values, "TEXT") or None) if self.schema.on_json else values
                else:
                    prepared = self.fields[field.name].prepare(values)
            except Unindexable as failure:
                self._count_failure(field, failure, source.key)
            else:
                found.append((field, values, prepared))
        return found

    def _add(self, source: Source, fields: list[tuple[Field, list[Any], Any]]) -> None:
        doc = self.last_id = self.last_id + 1
        self.ids[source.key] = doc
        self.keys.add(doc, source.key)
        self.live.add(doc)
        self._snapshot = None
        self.used_at = self.keyspace.now
        if (expiry := self.keyspace.expiry(0, source.key)) is not None:
            self.expiries.add(doc, [expiry])
        if (expiry := source.next_expiry()) is not None:
            self._field_expiries.add(doc, [expiry])
        texts = []
        for field, values, prepared in fields:
            if field.index_missing and not values:
                self.missing[field.name].add(doc)
            if field.sortable and values:
                self._keep(self.columns[field.name], doc, self._sortable(field, source))
            if prepared is None or field.noindex or type(prepared) is GeneratorType:
                continue
            if field.kind == "TEXT":
                texts.append((field, prepared))
            else:
                self.fields[field.name].add(doc, prepared)
        if texts:
            self.text.add(doc, texts, self.language_of(source), self.keyspace.options(SearchOptions))
        self._add_score_and_payload(doc, source)

    def _sortable(self, field: Field, source: Source) -> bytes | float | None:
        value = source.sort_value(field)
        if not isinstance(value, bytes):
            return value
        if not field.unf:
            value = to_bytes(to_text(value).casefold())
        return _shared(value) if field.kind == "TAG" and len(value) <= _SHARED_BYTES else value

    def _add_score_and_payload(self, doc: int, source: Source) -> None:
        score = _special(source, self.schema.score_field)
        if isinstance(score, bytes):
            score = to_number(score)
        if score is not None:
            self._keep(self.scores, doc, array("f", [score])[0])
        payload = _special(source, self.schema.payload_field)
        if isinstance(payload, bytes) and payload:
            self._keep(self.payloads, doc, payload)

    def _keep(self, table: Column[Any], doc: int, value: bytes | float | None) -> None:
        if value is not None:
            table.add(doc, value)
            self.value_bytes += _size(value)

    def _remove(self, doc: int, key: bytes) -> None:
        self.keys.pop(doc)
        self.retired.add(doc, key)
        self.live.remove(doc)
        self._snapshot = None
        if not self._dead:
            self._dead_since = self.keyspace.now
        self._dead.add(doc)
        self._dead_bytes += self._large.pop(doc, 0)
        self.text.remove(doc)
        for each in self.fields.values():
            each.remove(doc)
        self.start_sweep()

    # ---- freeing

    def start_sweep(self, *, forced: bool = False) -> None:
        """Free the entries of removed documents in the background: if they are many or large, or if ``forced``."""
        if self._sweeper is None and not self._emptying and (forced or self._needs_sweep()):
            self._sweeper = self._sweep_while_needed(forced)
            self.keyspace.run_in_background(self._sweeper)

    def sweep_if_due(self) -> None:
        """Free even a few removed documents after a while."""
        waiting = self.retired and not self.sweeps.stopped
        if waiting and self.keyspace.now >= self._dead_since + _SWEEP_AFTER_MS + self.memory() // 1024:
            self.start_sweep(forced=True)

    def finish_sweep(self) -> Iterator[None]:
        """Work on the running sweep until it ends. Closing this generator leaves it running."""
        for _ in self._sweeper or ():
            yield

    def _needs_sweep(self) -> bool:
        threshold = _SWEEP_THRESHOLD + len(self.keys) // 4 if self.keys else 0
        heavy = self._dead_bytes > _SWEEP_BYTES and self._dead_bytes > _SWEEP_BYTES + self.memory() // 4
        return (len(self._dead) > threshold or heavy) and not self.sweeps.stopped

    def _sweep_while_needed(self, forced: bool) -> Iterator[None]:
        while (forced or self._needs_sweep()) and not self.dropped:
            forced = False
            size, started = self.memory(), self.keyspace.stopwatch()
            resumed = started
            for _ in self._sweep():
                behind = len(self.retired) > _SWEEP_THRESHOLD + len(self.keys) // 2 or self._dead_bytes > _SWEEP_BYTES
                if self.keyspace.stopwatch() >= resumed + slice_seconds(behind):
                    self.changed()
                    yield
                    if self.dropped:
                        return
                    resumed = self.keyspace.stopwatch()
            self.sweeps.count += 1
            self.sweeps.freed += max(0, size - self.memory())
            self.sweeps.last_seconds = self.keyspace.stopwatch() - started
            self.sweeps.seconds += self.sweeps.last_seconds
            self.changed()
        self._sweeper = None

    def _tables(self) -> list[Column[Any]]:
        return [self.scores, self.payloads, *self.columns.values()]

    def _sweep(self) -> Iterator[None]:
        dead, self._dead, self._dead_bytes = self._dead | self._spared, BitMap(), 0
        needed = BitMap().union(BitMap(), *(reader.needed for reader in self.readers))
        self._spared, self._dead_since = dead & needed, self.keyspace.now
        self._lost &= needed
        if len(self._spared) > _SWEEP_THRESHOLD + len(self.keys):  # open cursors must not hold memory without end
            self._spared = BitMap()
        if not (dead := dead - self._spared) and self._spared:
            return
        yield from self.text.sweep(dead)
        for each in [self.expiries, self._field_expiries, *self.fields.values()]:
            yield from each.sweep(dead)
        for documents in self.missing.values():
            documents -= dead
        tables = self._tables()
        for count, doc in enumerate(dead):
            key = self.retired.pop(doc)
            if doc in needed and key in self.ids:
                self._lost.add(doc)
            self.value_bytes -= sum(_size(table.pop(doc)) for table in tables)
            if count * len(tables) % _SLICE < len(tables):
                yield

    def close(self) -> None:
        """Stop all work, and free the memory in the background."""
        self.dropped = True
        self.prepared = {}  # their plans refer to the index
        self.backlog.close()
        self.keyspace.run_in_background(self._take_apart())

    def _take_apart(self) -> Iterator[None]:
        yield from self.ids.take_apart()
        for table in [self.keys, self.retired, *self._tables()]:
            yield from table.take_apart()
        yield from self.text.take_apart()
        while self.fields:
            yield from self.fields.popitem()[1].take_apart()
            yield


def _is_bulky(fields: list[tuple[Field, list[Any], Any]]) -> bool:
    """Whether the values of a document are large enough to make its size worth measuring."""
    size = 0
    for _, values, _ in fields:
        for value in values:
            kind = type(value)
            size += (
                len(value) if kind is bytes or kind is str else _BYTES_PER_STRING * len(value) if kind is list else 8
            )
    return size >= _LARGE_BYTES


def _special(source: Source, path: bytes | None) -> bytes | float | None:
    """The value of LANGUAGE_FIELD, SCORE_FIELD or PAYLOAD_FIELD."""
    if path is None or not (values := source.values(path)):
        return None
    return values[0] if isinstance(values[0], bytes) else scalar(values[0])
