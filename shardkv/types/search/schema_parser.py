"""The arguments of FT.CREATE and FT.ALTER."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import pairwise
from math import isfinite
from typing import Final

from shardkv.errors import ReplyError
from shardkv.types.json.api import compile_path

from .arguments import NOT_CONVERTIBLE, Arguments, bad_argument, shown, to_number
from .expressions.filters import compile_filter
from .schema import Field, Schema
from .text.languages import language_named
from .text.words import fold
from .vectors.spec import parse_vector

MAX_FIELDS: Final = 1024
MAX_TEXT_FIELDS: Final = 128
_NARROW_TEXT_FIELDS: Final = 32
_MAX_TEMPORARY: Final = 1 << 52

#: Options of an index without a value: the attributes of the schema that each one sets.
_INDEX_FLAGS: Final[dict[bytes, dict[str, bool]]] = {
    b"NOOFFSETS": {"offsets": False, "highlights": False},
    b"NOHL": {"highlights": False},
    b"NOFIELDS": {"field_flags": False},
    b"NOFREQS": {"frequencies": False},
    b"MAXTEXTFIELDS": {"max_text_fields": True},
    b"SKIPINITIALSCAN": {"skip_initial_scan": True},
    b"NOSCOREIDX": {},  # obsolete
    b"ASYNC": {},
}
_MISSING: Final = {b"INDEXMISSING": "index_missing"}
_OF_STRINGS: Final = _MISSING | {b"WITHSUFFIXTRIE": "suffix_trie", b"INDEXEMPTY": "index_empty"}
#: The same for each type of field.
_FIELD_FLAGS: Final = {
    "TEXT": _OF_STRINGS | {b"NOSTEM": "nostem"},
    "TAG": _OF_STRINGS | {b"CASESENSITIVE": "case_sensitive"},
    "NUMERIC": _MISSING,
    "GEO": _MISSING,
    "GEOSHAPE": _MISSING | {b"FLAT": "flat"},
    "VECTOR": _MISSING,
}
_MATCHERS: Final = (b"dm:en", b"dm:fr", b"dm:pt", b"dm:es")


def parse_create(words: Sequence[bytes], *, stored: bool = False) -> Schema:
    """The schema that an FT.CREATE request defines. ``stored``: it may be the result of ``Schema.words``."""
    schema = Schema(words[1])
    args = Arguments(words, 2)
    while not args.accept(b"SCHEMA"):
        _index_option(args, schema)
    if not args:
        raise ReplyError("Fields arguments are missing")
    if schema.filter is not None:
        compile_filter(schema.filter)
    schema.fields = (stored and _stored_fields(list(words[args.at :]), schema)) or parse_fields(args, schema)
    return schema


def _stored_fields(words: list[bytes], schema: Schema) -> dict[bytes, Field]:
    """The fields, if each begins with ``path AS name TYPE`` as in ``Field.words``. That marks where it begins, so a
    path that is spelled like an option is not taken for one."""
    starts: list[int] = []
    for at in range(len(words) - 3):
        if words[at + 1] == b"AS" and shown(words[at + 3]) in _FIELD_FLAGS and (not starts or at >= starts[-1] + 4):
            starts.append(at)
    if starts[:1] == [0] and len(starts) <= MAX_FIELDS:
        parts = [Arguments(words[start:end]) for start, end in pairwise([*starts, len(words)])]
        with suppress(ReplyError):
            fields = {field.name: field for field in (_field(part, schema) for part in parts)}
            if len(fields) == len(parts) and not any(parts) and _count_texts(fields) <= MAX_TEXT_FIELDS:
                return fields
    return {}


def may_follow(before: Field, field: Field) -> bool:
    """Whether one request can define these fields in this order: the path must not read as an option of ``before``."""
    args = Arguments([*before.words(), field.path])
    try:
        _field(args, Schema(b""))
    except ReplyError:
        return False
    return bool(args)


def _index_option(args: Arguments, schema: Schema) -> None:
    word = args.required("No schema found")
    match option := word.upper():
        case b"ON":
            kind = args.word("ON")
            if kind.upper() not in (b"HASH", b"JSON"):
                raise ReplyError(f"Invalid rule type: {shown(kind)}")
            schema.on_json = kind.upper() == b"JSON"
        case b"PREFIX":
            schema.prefixes = args.counted("PREFIX") or [b""]
        case b"FILTER" | b"LANGUAGE_FIELD" | b"SCORE_FIELD" | b"PAYLOAD_FIELD":
            setattr(schema, option.lower().decode(), args.word(option.decode()))
        case b"LANGUAGE":
            if (language := language_named(args.word("LANGUAGE"))) is None:
                raise ReplyError("Invalid language")
            schema.language = language
        case b"SCORE":
            if (score := to_number(args.word("SCORE"))) is None or not 0 <= score <= 1:
                raise ReplyError("Invalid score")
            schema.score = score
        case b"STOPWORDS":
            schema.stopwords = sorted(set(map(fold, args.counted("STOPWORDS"))))
        case b"TEMPORARY":
            schema.temporary = args.integer("TEMPORARY", 0, _MAX_TEMPORARY)
        case b"INDEXALL":
            if (choice := args.word("INDEXALL").upper()) not in (b"ENABLE", b"DISABLE"):
                raise ReplyError("Invalid argument for `INDEXALL`, use ENABLE/DISABLE")
            schema.index_all = choice == b"ENABLE"
        case _ if option in _INDEX_FLAGS:
            for attribute, value in _INDEX_FLAGS[option].items():
                setattr(schema, attribute, value)
        case _:
            raise ReplyError(f"Unknown argument `{shown(word)}`")


def parse_fields(args: Arguments, schema: Schema, *, skip_existing: bool = False) -> dict[bytes, Field]:
    """The fields of ``schema`` followed by those in the remaining arguments. The schema is not changed."""
    fields = dict(schema.fields)
    while args:
        field = _field(args, schema)
        if field.name in fields and not skip_existing:
            raise ReplyError(f"Duplicate field in schema - {shown(field.name)}")
        fields.setdefault(field.name, field)
        if len(fields) > MAX_FIELDS:
            raise ReplyError(f"Schema is limited to {MAX_FIELDS} fields")
    if _count_texts(fields) > MAX_TEXT_FIELDS:
        raise ReplyError(f"Schema is limited to {MAX_TEXT_FIELDS} TEXT fields")
    return fields


def _count_texts(fields: dict[bytes, Field]) -> int:
    return sum(field.kind == "TEXT" and not field.noindex for field in fields.values())


def check_names(fields: Iterable[Field]) -> None:
    """Refuse the names that Redis refuses in a new field. Stored indexes may have them."""
    for field in fields:
        if not field.name:
            raise ReplyError("Field name cannot be empty")
        if b"\0" in field.name + field.path:
            raise ReplyError(f"Field {'name' if 0 in field.name else 'path'} cannot contain null bytes")


def check_widening(schema: Schema, fields: dict[bytes, Field]) -> None:
    """As in Redis, FT.ALTER cannot go beyond 32 TEXT fields unless the index was created for more."""
    narrow = schema.field_flags and not schema.max_text_fields
    if narrow and _count_texts(schema.fields) <= _NARROW_TEXT_FIELDS < _count_texts(fields):
        raise ReplyError("Cannot add more fields. Declare index with wide fields to allow adding unlimited fields")


def _field(args: Arguments, schema: Schema) -> Field:
    path = args.word()
    name = args.required("AS requires an argument") if args.accept(b"AS") else path
    kind = shown(args.required(f"Field `{shown(name)}` does not have a type").upper())
    if kind not in _FIELD_FLAGS:
        raise ReplyError(f"Invalid field type for field `{shown(name)}`")
    field = Field(name, path, kind, separator=b"," if kind == "TAG" and not schema.on_json else b"")
    if kind == "VECTOR":
        field.vector = parse_vector(args)
    while _type_option(args, field):
        pass
    while kind != "VECTOR" and _storage_option(args, field, schema):
        pass
    if field.noindex and field.index_missing:
        raise ReplyError(f"'Field `{shown(name)}` cannot be defined with both `NOINDEX` and `INDEXMISSING`'")
    if schema.on_json:
        _check_path(field, schema)
    return field


def _check_path(field: Field, schema: Schema) -> None:
    try:
        compile_path(field.path)
    except ReplyError:
        raise ReplyError(
            f"Invalid JSONPath '{shown(field.path)}' in attribute '{shown(field.name)}' in index '{shown(schema.name)}'"
        ) from None


def _type_option(args: Arguments, field: Field) -> bool:
    if args.peek() in _FIELD_FLAGS[field.kind]:
        setattr(field, _FIELD_FLAGS[field.kind][args.word().upper()], True)
    elif field.kind == "TEXT" and args.accept(b"WEIGHT"):
        weight = to_number(args.word()) if args else None
        if weight is None or not isfinite(weight):
            raise bad_argument("weight", NOT_CONVERTIBLE)
        field.weight = weight
    elif field.kind == "TEXT" and args.accept(b"PHONETIC"):
        field.phonetic = _MATCHERS[0]  # all work alike, and snapshots do not tell them apart
        if args.required("PHONETIC requires an argument") not in _MATCHERS:
            raise ReplyError(
                "Matcher Format: <2 chars algorithm>:<2 chars language>. Support algorithms: double metaphone (dm). "
                "Supported languages: English (en), French (fr), Portuguese (pt) and Spanish (es)"
            )
    elif field.kind == "TAG" and args.accept(b"SEPARATOR"):
        separator = args.required("SEPARATOR requires an argument")
        if len(separator) != 1:
            raise ReplyError(f"Tag separator must be a single character. Got `{shown(separator)}`")
        field.separator = separator.strip(b"\0")
    else:
        return field.kind == "GEOSHAPE" and args.accept(b"SPHERICAL")
    return True


def _storage_option(args: Arguments, field: Field, schema: Schema) -> bool:
    if args.accept(b"SORTABLE"):
        field.sortable = True
        field.unf = args.accept(b"UNF") or field.kind == "NUMERIC" or field.case_sensitive or schema.on_json
    elif args.accept(b"NOINDEX"):
        field.noindex = True
    else:
        return False
    return True
