"""Reading the fields of a hash or JSON document, for indexing and for replies."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from types import NoneType
from typing import TYPE_CHECKING, Any, Final

from shardkv.errors import ReplyError
from shardkv.types.json.api import MAX_REPLY_DEPTH, Document, compile_path, dumps, select, select_each, select_texts
from shardkv.values.hashes import HashValue

from .arguments import Steps, to_number, to_numbers
from .fields.field_index import scalars
from .slicing import in_slices
from .tables import loops

if TYPE_CHECKING:
    from .schema import Field, Schema

#: From this dialect on a JSONPath loads all of its matches, as a JSON array.
MULTI_VALUE_DIALECT: Final = 3
#: A row with more fields than this is read in slices.
WIDE_ROW: Final = 256
#: Copying this many fields of a hash takes about as long as reading one.
_COPIES_PER_READ: Final = 4


class Source(ABC):
    """The current value of an indexed key."""

    __slots__ = ("key", "schema")

    key: bytes
    schema: Schema

    @abstractmethod
    def values(self, path: bytes) -> list[Any]:
        """The value of a hash field or the matches of a JSONPath; empty if there are none."""

    @abstractmethod
    def load(self, name: bytes, dialect: int = 1) -> bytes | float | None:
        """An attribute of the schema, else a hash field or JSONPath; numbers as floats."""

    @abstractmethod
    def load_all(self, dialect: int = 1) -> dict[bytes, bytes]:
        """The whole document."""

    @abstractmethod
    def _copy(self, reads: int) -> Source | None:
        """A copy that later writes do not change; None if making it would take longer than that many reads."""

    def read_each[T](self, read: Callable[[Source, T], Any], fields: Sequence[T]) -> Steps[list[Any]]:
        """``read`` of each field, in slices, and all from the value as it is now."""
        if (copy := self._copy(len(fields))) is None:
            return [read(self, field) for field in fields]
        return (yield from in_slices((read(copy, field) for field in fields), WIDE_ROW))

    def expanded(self, name: bytes) -> Any:
        """The same as ``load`` for FORMAT EXPAND: JSON values as nested replies."""
        return self.load(name)

    def next_expiry(self) -> int | None:
        """When the first of the fields expires."""
        return None

    def is_null(self, name: bytes) -> bool:
        """Whether ``load`` found a JSON null rather than nothing."""
        return self.values(self.path_of(name))[:1] == [None]

    def is_scalar(self, name: bytes) -> bool:
        """Whether an attribute has exactly one value, which is no array."""
        values = self.values(self.path_of(name))
        return len(values) == 1 and not isinstance(values[0], list)

    def sort_value(self, field: Field) -> bytes | float | None:
        """The first value of an attribute: always a number for NUMERIC fields, and bytes for the others."""
        return self.load(field.name)

    def path_of(self, name: bytes) -> bytes:
        """What is read for an attribute's name; any other name is a path itself."""
        field = self.schema.fields.get(name)
        return name if field is None else field.path

    def lookup(self, name: bytes) -> bytes | float | None:
        """A property of a FILTER expression."""
        return self.key if name == b"__key" else self.load(name)


class HashSource(Source):
    """A hash. Reading does not see expired fields."""

    __slots__ = ("_hash", "_now", "_timed")

    def __init__(self, schema: Schema, key: bytes, value: HashValue, now: int) -> None:
        self.schema = schema
        self.key = key
        self._hash = value
        self._timed = value.timed
        self._now = now

    def _copy(self, reads: int) -> Source | None:
        if len(self._hash) > _COPIES_PER_READ * reads:
            return None
        return HashSource(self.schema, self.key, self._hash.copy(), self._now)

    def next_expiry(self) -> int | None:
        return self._hash.next_expiry

    def _expired(self, name: bytes) -> bool:
        return (at := self._hash.expiry(name)) is not None and at < self._now

    def values(self, path: bytes) -> list[bytes]:
        value = self._hash.get(path)
        return [] if value is None or (self._timed and self._expired(path)) else [value]

    def load(self, name: bytes, dialect: int = 1) -> bytes | float | None:
        field = self.schema.fields.get(name)
        values = self.values(name if field is None else field.path)
        if not values:
            return None
        return to_number(values[0]) if field is not None and field.kind == "NUMERIC" else values[0]

    def load_all(self, dialect: int = 1) -> dict[bytes, bytes]:
        fields = self._hash.as_dict()
        if self._timed:
            fields = {name: value for name, value in fields.items() if not self._expired(name)}
        for name in (self.schema.language_field, self.schema.score_field, self.schema.payload_field):
            if name is not None:
                fields.pop(name, None)
        return fields


def scalar(value: Any) -> bytes | float | None:
    """A JSON value as a property: strings without quotes, booleans as numbers, containers as JSON text."""
    if isinstance(value, str):
        return value.encode("utf-8", "surrogatepass")
    if isinstance(value, int | float):
        return float(value)
    return None if value is None else dumps(value)


def _as_reply(value: Any, depth: int = MAX_REPLY_DEPTH + 1) -> Any:
    """The list of a path's matches as nested maps and arrays."""
    if isinstance(value, dict | list) and not depth:
        raise ReplyError(f"ERR the reply would have more than {MAX_REPLY_DEPTH} levels of nesting")
    if isinstance(value, dict):
        return {scalar(name): _as_reply(member, depth - 1) for name, member in value.items()}
    if isinstance(value, list):
        return [_as_reply(member, depth - 1) for member in value]
    if isinstance(value, bool):
        return int(value)
    return scalar(value) if isinstance(value, str) else value


class JsonSource(Source):
    """A JSON document. An invalid path matches nothing."""

    __slots__ = ("_document",)

    def __init__(self, schema: Schema, key: bytes, document: Document) -> None:
        self.schema = schema
        self.key = key
        self._document = document

    def _copy(self, reads: int) -> Source:
        return JsonSource(self.schema, self.key, self._document.copy())

    def values(self, path: bytes) -> list[Any]:
        try:
            return select(self._document, compile_path(path))
        except ReplyError:
            return []

    def _matches(self, name: bytes) -> list[Any]:
        return self.values(self.path_of(name)) if name in self.schema.fields or name.startswith(b"$") else []

    def load(self, name: bytes, dialect: int = 1) -> bytes | float | None:
        if self.path_of(name) == b"$":
            return self.load_all(dialect)[b"$"]
        matches = self._matches(name)
        if not matches:
            return None
        if dialect >= MULTI_VALUE_DIALECT:
            return dumps(matches)
        field = self.schema.fields.get(name)
        is_no_number = (
            field is not None
            and field.kind == "NUMERIC"
            and any(isinstance(each, str | dict) for each in scalars(matches[:1]))
        )
        return None if is_no_number else scalar(matches[0])

    def load_all(self, dialect: int = 1) -> dict[bytes, bytes]:
        [text] = select_texts(self._document, compile_path(b"$"))
        return {b"$": b"[%b]" % text if dialect >= MULTI_VALUE_DIALECT else text}

    def sort_value(self, field: Field) -> bytes | float | None:
        for value in scalars(self.values(field.path))[:1]:
            if field.kind == "NUMERIC":
                return float(value) if isinstance(value, int | float) else None
            return scalar(value) if isinstance(value, str) else dumps(value)
        return None

    def expanded(self, name: bytes) -> Any:
        return _as_reply(self._matches(name)) or None


def plain_hashes(values: Iterable[Any]) -> list[dict[bytes, bytes]] | None:
    """The fields of each value, to be read only; None unless all are small hashes without field expiry."""
    found: list[Any] = [value.plain_fields() if type(value) is HashValue else None for value in values]
    return None if None in found else found


def load_columns(schema: Schema, values: list[Any], names: Iterable[bytes]) -> list[list[Any]] | None:
    """What ``load`` and ``sort_value`` give for each of these stored values, name by name, but much faster. None
    unless all are small hashes without field expiry, or documents whose values there are strings or numbers."""
    if not schema.on_json:
        fields = [(name, schema.fields.get(name)) for name in names]
        texts = loops.hash_columns(values, [name if field is None else field.path for name, field in fields])
        return texts and [_typed(field, column) for (_, field), column in zip(fields, texts, strict=True)]
    if not set(map(type, values)) <= {Document}:
        return None
    columns: list[Any] = [_json_column(schema, values, name) for name in names]
    return None if None in columns else columns


def _typed(field: Field | None, texts: list[Any]) -> list[Any]:
    if field is None or field.kind != "NUMERIC":
        return texts
    return to_numbers(texts) or [to_number(text) if text else None for text in texts]


def _json_column(schema: Schema, documents: list[Document], name: bytes) -> list[Any] | None:
    field = schema.fields.get(name)
    if field is None and not name.startswith(b"$"):
        return None
    try:
        found = select_each(documents, compile_path(name if field is None else field.path))
    except ReplyError:
        return None
    kinds = {list} if found is None else set(map(type, found)) - {NoneType}
    if found is not None and kinds <= {str} and (field is None or field.kind != "NUMERIC"):
        return [None if text is None else text.encode("utf-8", "surrogatepass") for text in found]
    if found is not None and kinds <= {int, float} and (field is None or field.kind == "NUMERIC"):
        return [None if number is None else float(number) for number in found]
    return None


def open_source(schema: Schema, key: bytes, value: object, now: int) -> Source | None:
    """The reader for a stored value, if that has the type of the index."""
    if schema.on_json:
        return JsonSource(schema, key, value) if isinstance(value, Document) else None
    return HashSource(schema, key, value, now) if isinstance(value, HashValue) else None
