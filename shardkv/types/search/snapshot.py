"""Index definitions in snapshots, in the format of Redis's ``ft_index0``. Version 23 is written, 23 to 28 are read.

Version 23 has no place for INDEXALL, EPSILON, SQ8 or SVS-VAMANA. An index with one of them gets a flag of ours and is
followed by its FT.CREATE request; Redis cannot load such a file.

The fields are stored in an order that FT.CREATE can express. If that is not their own, their
positions are in bits of their flags that other readers ignore.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Any, Final

from shardkv.module import Malformed, Reader, ReplyError, Writer

from .arguments import shown
from .definition_requests import unambiguous_order
from .schema import Field, Schema
from .schema_parser import parse_create
from .vectors.elements import ELEMENTS, METRICS
from .vectors.spec import HNSW_COMPRESSIONS, SVS, VectorSpec

#: A schema and its aliases.
type Definition = tuple[Schema, list[bytes]]

_KINDS: Final = {"TEXT": 1, "NUMERIC": 2, "GEO": 4, "TAG": 8, "VECTOR": 16, "GEOSHAPE": 32}
_FIELD_FLAGS: Final = {
    "sortable": 1,
    "nostem": 2,
    "noindex": 4,
    "unf": 0x20,
    "suffix_trie": 0x40,
    "index_empty": 0x100,
    "index_missing": 0x200,
}
_PHONETIC: Final = 8
_POSITION_SHIFT: Final = 32
_TAG_DEFAULTS: Final = 6
_INDEX_FLAGS: Final = {"offsets": 1, "field_flags": 2, "frequencies": 0x10, "highlights": 0x40, "max_text_fields": 0x80}
_STOPWORDS, _SYNONYMS, _TEMPORARY, _REQUEST_FOLLOWS = 8, 0x100, 0x200, 1 << 40
_NO_TIMEOUT: Final = (1 << 64) - 1000
_RULE_TEXTS: Final = ("filter", "language_field", "score_field", "payload_field")
_LANGUAGE_NAMES: Final = (
    "english arabic basque catalan chinese danish dutch finnish french german greek hindi hungarian italian indonesian "
    "irish lithuanian nepali norwegian portuguese romanian russian spanish swedish tamil turkish armenian serbian "
    "yiddish"
)
_LANGUAGES: Final = _LANGUAGE_NAMES.split()
_FLAT, _HNSW, _TIERED, _SVS = range(4)


# ---- writing


def save_definitions(out: Writer, definitions: Sequence[Definition]) -> None:
    """Write all definitions."""
    out.number(len(definitions))
    for schema, aliases in definitions:
        flags = _index_flags(schema)
        out.text(schema.name + b"\0")
        out.number(flags)
        fields = unambiguous_order(schema)
        _save_fields(out, schema, fields)
        _save_rule(out, schema)
        if schema.stopwords is not None:
            _save_texts(out, schema.stopwords, end=b"")
        if schema.synonyms:
            out.number(len(schema.synonyms))
            for term, groups in schema.synonyms.items():
                out.text(term + b"\0")
                _save_texts(out, groups)
        out.number(_NO_TIMEOUT if schema.temporary is None else min(schema.temporary * 1000, _NO_TIMEOUT // 2))
        _save_texts(out, aliases)
        if flags & _REQUEST_FOLLOWS:
            _save_texts(out, replace(schema, fields={field.name: field for field in fields}).words())


def _save_texts(out: Writer, texts: Collection[bytes], end: bytes = b"\0") -> None:
    out.number(len(texts))
    for text in texts:
        out.text(text + end)


def _bits(owner: Schema | Field, flags: dict[str, int]) -> int:
    return sum(bit for name, bit in flags.items() if getattr(owner, name))


def _index_flags(schema: Schema) -> int:
    fields = schema.fields.values()
    vectors = [field.vector for field in fields if field.vector]
    newer_vectors = any(
        spec.algorithm == SVS or spec.asks_for_sq8 or spec.given.get("EPSILON", 0.01) != 0.01 for spec in vectors
    )
    derived = {
        _STOPWORDS: schema.stopwords is not None,
        _SYNONYMS: schema.synonyms,
        _TEMPORARY: schema.temporary is not None,
        _REQUEST_FOLLOWS: schema.index_all or newer_vectors or schema.language not in _LANGUAGES,
        # Summaries of the fields, which Redis relies on.
        0x80: len(schema.text_fields()) > 32,
        0x400: any(field.phonetic for field in fields),
        0x4000: any(field.path != field.name for field in fields),
        0x8000: vectors,
        0x10000: any(field.suffix_trie for field in schema.text_fields()),
        0x40000: any(field.kind == "GEOSHAPE" for field in fields),
        0x80000: any(not field.index_empty for field in schema.text_fields()),
    }
    return _bits(schema, _INDEX_FLAGS) | sum(bit for bit, is_set in derived.items() if is_set)


def _save_fields(out: Writer, schema: Schema, fields: list[Field]) -> None:
    out.number(len(fields))
    reordered = [field.name for field in fields] != list(schema.fields)
    positions = {name: at << _POSITION_SHIFT if reordered else 0 for at, name in enumerate(schema.fields)}
    sortables = texts = 0
    for field in fields:
        out.text(field.name + b"\0")
        _save_texts(out, [] if field.path == field.name else [field.path])
        out.number(_KINDS[field.kind])
        out.number(_bits(field, _FIELD_FLAGS) | (_PHONETIC if field.phonetic else 0) | positions[field.name])
        out.signed(sortables if field.sortable else -1)
        sortables += field.sortable
        if field.kind == "TEXT":
            out.number(0xFFFF if field.noindex else texts)
            out.real(field.weight)
            texts += not field.noindex
        elif field.kind == "TAG":
            out.number(_TAG_DEFAULTS | field.case_sensitive)
            out.text(field.separator or b"\0")
        elif field.kind == "GEOSHAPE":
            out.number(int(not field.flat))
        elif field.vector is not None:
            several = schema.on_json and any(sign in field.path for sign in (b"*", b"..", b"?", b":", b","))
            _save_vector(out, field.vector, several)


def _save_vector(out: Writer, spec: VectorSpec, several: bool) -> None:
    shape = (ELEMENTS.index(spec["TYPE"]), spec["DIM"], METRICS.index(spec["DISTANCE_METRIC"]), int(several))
    if spec.algorithm == "FLAT":
        numbers = [_FLAT, *shape, spec["INITIAL_CAP"], spec["BLOCK_SIZE"]]
    else:
        numbers = [_TIERED, _HNSW, 0, *shape, spec.given.get("INITIAL_CAP", 1024), *spec.graph_parameters()]
    for number in (spec.size, *numbers):
        out.number(number)


def _save_rule(out: Writer, schema: Schema) -> None:
    out.text(b"JSON\0" if schema.on_json else b"HASH\0")
    _save_texts(out, schema.prefixes)
    for name in _RULE_TEXTS:
        text = getattr(schema, name)
        _save_texts(out, [] if text is None else [text])
    out.real(schema.score)
    out.number(_LANGUAGES.index(schema.language) if schema.language in _LANGUAGES else 0)


# ---- reading


def load_definitions(source: Reader, version: int) -> list[Definition]:
    """Read all definitions. Each is checked as FT.CREATE would check it. Raises Malformed."""
    count = source.number()
    if count and not 23 <= version <= 28:
        raise Malformed(f"search indexes of version {version}; versions 23 to 28 are supported")
    return [_load_index(source, version) for _ in range(count)]


def _load_texts(source: Reader) -> list[bytes]:
    return [source.text()[:-1] for _ in range(source.number())]


def _load_choice(source: Reader, choices: Sequence[str], what: str) -> str:
    number = source.number()
    if number >= len(choices):
        raise Malformed(f"a search index with the unknown {what} {number}")
    return choices[number]


def _set_flags(owner: Schema | Field, flags: dict[str, int], bits: int) -> None:
    for name, bit in flags.items():
        setattr(owner, name, bool(bits & bit))


def _load_index(source: Reader, version: int) -> Definition:
    schema, flags = Schema(source.text()[:-1]), source.number()
    _set_flags(schema, _INDEX_FLAGS, flags)
    placed = [_load_field(source, version) for _ in range(source.number())]
    schema.fields = {field.name: field for _, field in placed}
    _load_rule(source, version, schema)
    if flags & _STOPWORDS:
        schema.stopwords = [source.text() for _ in range(source.number())]
    synonyms = {source.text()[:-1]: _load_texts(source) for _ in range(source.number() if flags & _SYNONYMS else 0)}
    timeout, aliases = source.number(), _load_texts(source)
    schema.temporary = timeout // 1000 if flags & _TEMPORARY else None
    request = [b"FT.CREATE", schema.name, *_load_texts(source)[2:]] if flags & _REQUEST_FOLLOWS else schema.words()
    try:
        schema = parse_create(request, stored=True)
    except ReplyError as error:
        raise Malformed(f"the search index '{shown(schema.name)}' is invalid: {error}") from None
    positions = {field.name: position for position, field in placed}
    schema.fields = dict(sorted(schema.fields.items(), key=lambda item: positions.get(item[0], 0)))
    schema.synonyms = synonyms
    return schema, aliases


def _load_field(source: Reader, version: int) -> tuple[int, Field]:
    """A field after its position, which is 0 for all if they were written in their order."""
    name, paths, kinds, bits = source.text()[:-1], _load_texts(source), source.number(), source.number()
    kind = next((kind for kind, bit in _KINDS.items() if bit == kinds), None)
    if kind is None:
        raise Malformed(f"a search index with the unknown field type {kinds}")
    field = Field(name, paths[0] if paths else name, kind, phonetic=b"dm:en" if bits & _PHONETIC else None)
    _set_flags(field, _FIELD_FLAGS, bits)
    source.signed()  # its position among the sortable fields
    if kind == "TEXT":
        _, field.weight = source.number(), source.real()
    elif kind == "TAG":
        field.case_sensitive, field.separator = bool(source.number() & 1), source.text().strip(b"\0")
    elif kind == "GEOSHAPE":
        field.flat = not source.number()
    elif kind == "VECTOR":
        field.vector = _load_vector(source, version)
    return bits >> _POSITION_SHIFT, field


def _load_vector(source: Reader, version: int) -> VectorSpec:
    _, algorithm = source.number(), source.number()
    if algorithm == _TIERED:
        algorithm, _ = source.number(), source.number()
    given: dict[str, Any] = {
        "TYPE": _load_choice(source, ELEMENTS, "vector type"),
        "DIM": source.number(),
        "DISTANCE_METRIC": _load_choice(source, METRICS, "metric"),
    }
    source.number()  # whether a document may have several vectors
    name, parameters = _vector_layout(algorithm, version)
    for parameter in parameters:
        value = source.real() if parameter == "EPSILON" else source.number()
        if parameter and value:
            given[parameter] = value
    if name == "HNSW" and version >= 28:
        compression, threshold = _load_choice(source, HNSW_COMPRESSIONS, "compression"), source.number()
        if compression == "SQ8":
            given |= {"COMPRESSION": compression, "TRAINING_THRESHOLD": threshold}
    if name == "HNSW" and version >= 27:
        source.number()  # RERANK, which is for indexes on disk
    return VectorSpec(name, given)


def _vector_layout(algorithm: int, version: int) -> tuple[str, list[str]]:
    """The name of an algorithm and its stored parameters; "" stands for one that has no effect here."""
    if algorithm == _FLAT:
        return "FLAT", ["", ""] if version < 25 else []
    if algorithm == _HNSW:
        graph = ["M", "EF_CONSTRUCTION", "EF_RUNTIME"]
        return "HNSW", ["", *graph] if version < 25 else [*graph, "EPSILON"]
    if algorithm == _SVS:
        return SVS, ["", "GRAPH_MAX_DEGREE", "CONSTRUCTION_WINDOW_SIZE", "", "SEARCH_WINDOW_SIZE", "EPSILON"]
    raise Malformed(f"a search index with the unknown vector algorithm {algorithm}")


def _load_rule(source: Reader, version: int, schema: Schema) -> None:
    schema.on_json = source.text() == b"JSON\0"
    schema.prefixes = _load_texts(source)
    for name in _RULE_TEXTS:
        setattr(schema, name, next(iter(_load_texts(source)), None))
    schema.score = source.real()
    schema.language = _load_choice(source, _LANGUAGES, "language")
    schema.index_all = version >= 24 and bool(source.number())
