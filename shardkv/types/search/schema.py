"""The definition of an index: which keys it covers and which fields it has."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from .vectors.spec import VectorSpec

_ENGLISH: Final = (
    b"a is the an and are as at be but by for if in into it no not of on or such that their then there these they "
    b"this to was will with"
)
DEFAULT_STOPWORDS: Final = frozenset(_ENGLISH.split())


def _flags(**flags: bool) -> list[bytes]:
    return [name.encode() for name, is_set in flags.items() if is_set]


def _valued(**options: bytes | None) -> list[bytes]:
    return [word for name, value in options.items() if value is not None for word in (name.encode(), value)]


@dataclass(slots=True)
class Field:
    """One attribute of an index."""

    name: bytes  #: in queries
    path: bytes  #: the hash field or JSONPath that is read
    kind: str  #: TEXT, TAG, NUMERIC, GEO, GEOSHAPE or VECTOR
    sortable: bool = False
    unf: bool = False  #: the sortable value keeps its case
    nostem: bool = False
    noindex: bool = False
    phonetic: bytes | None = None
    suffix_trie: bool = False
    index_empty: bool = False
    index_missing: bool = False
    weight: float = 1.0
    separator: bytes = b""  #: of tags; empty for none
    case_sensitive: bool = False
    flat: bool = False  #: shapes lie in a plane, not on the globe
    vector: VectorSpec | None = None

    def flags(self) -> list[bytes]:
        """The options without a value, as FT.INFO lists them."""
        return _flags(
            CASESENSITIVE=self.case_sensitive,
            SORTABLE=self.sortable,
            UNF=self.sortable and self.unf,
            NOSTEM=self.nostem,
            NOINDEX=self.noindex,
            WITHSUFFIXTRIE=self.suffix_trie,
            INDEXEMPTY=self.index_empty,
            INDEXMISSING=self.index_missing,
        )

    def words(self) -> list[bytes]:
        """The field as FT.CREATE takes it."""
        words = [self.path, b"AS", self.name, self.kind.encode()]
        if self.vector is not None:
            words += self.vector.words()
        elif self.kind == "TEXT":
            words += _valued(WEIGHT=b"%r" % self.weight, PHONETIC=self.phonetic)
        elif self.kind == "TAG":
            words += _valued(SEPARATOR=self.separator or b"\0")
        elif self.kind == "GEOSHAPE":
            words.append(b"FLAT" if self.flat else b"SPHERICAL")
        return words + sorted(self.flags(), key=lambda flag: flag in (b"SORTABLE", b"UNF", b"NOINDEX"))


@dataclass(slots=True)
class Schema:
    """What FT.CREATE, FT.ALTER and FT.SYNUPDATE have defined."""

    name: bytes
    fields: dict[bytes, Field] = field(default_factory=dict)
    on_json: bool = False
    prefixes: list[bytes] = field(default_factory=lambda: [b""])
    filter: bytes | None = None
    language: str = "english"
    language_field: bytes | None = None
    score: float = 1.0
    score_field: bytes | None = None
    payload_field: bytes | None = None
    stopwords: list[bytes] | None = None  #: None for the default list
    offsets: bool = True
    field_flags: bool = True
    frequencies: bool = True
    highlights: bool = True
    max_text_fields: bool = False
    temporary: int | None = None  #: seconds without use after which the index is dropped
    index_all: bool = False
    skip_initial_scan: bool = field(default=False, compare=False)
    synonyms: dict[bytes, list[bytes]] = field(default_factory=dict)  #: the groups of each term

    def stopword_set(self) -> frozenset[bytes]:
        return DEFAULT_STOPWORDS if self.stopwords is None else frozenset(self.stopwords)

    def text_fields(self, names: frozenset[bytes] | None = None) -> list[Field]:
        """The searchable TEXT fields, or those of them that are named."""
        return [
            each
            for each in self.fields.values()
            if each.kind == "TEXT" and not each.noindex and (names is None or each.name in names)
        ]

    def flags(self) -> list[bytes]:
        """The options without a value, as FT.INFO lists them."""
        return _flags(
            NOFREQS=not self.frequencies,
            NOFIELDS=not self.field_flags,
            NOOFFSETS=not self.offsets,
            NOHL=not self.highlights,
            MAXTEXTFIELDS=self.max_text_fields,
        )

    def words(self) -> list[bytes]:
        """The FT.CREATE request for this schema, without its synonyms. Redis misreads it if a field is named like an
        option of the one before: see ``definition_requests``."""
        words = [b"FT.CREATE", self.name, b"ON", b"JSON" if self.on_json else b"HASH"]
        words += [b"PREFIX", b"%d" % len(self.prefixes), *self.prefixes, *self.flags()]
        words += _valued(
            FILTER=self.filter,
            LANGUAGE=self.language.encode(),
            LANGUAGE_FIELD=self.language_field,
            SCORE=b"%r" % self.score,
            SCORE_FIELD=self.score_field,
            PAYLOAD_FIELD=self.payload_field,
            TEMPORARY=None if self.temporary is None else b"%d" % self.temporary,
            INDEXALL=b"ENABLE" if self.index_all else None,
        )
        if self.stopwords is not None:
            words += [b"STOPWORDS", b"%d" % len(self.stopwords), *self.stopwords]
        return [*words, b"SCHEMA", *(word for each in self.fields.values() for word in each.words())]


def count_fields(schema: Schema) -> dict[tuple[str, str], int]:
    """How many fields of each type there are, and how many have each option."""
    found: dict[tuple[str, str], int] = {}
    for each in schema.fields.values():
        algorithm = each.vector and each.vector.algorithm
        counts = {
            each.kind.title(): 1,
            "Sortable": each.sortable,
            "NoIndex": each.noindex,
            "CaseSensitive": each.case_sensitive,
            "Flat": algorithm == "FLAT",
            "HNSW": algorithm == "HNSW",
            "IndexErrors": 0,
        }
        for option, count in counts.items():
            found[each.kind, option] = found.get((each.kind, option), 0) + count
    return found
