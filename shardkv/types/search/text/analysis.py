"""The terms under which a word is indexed: itself, its stem, its synonym groups and its sound."""

from typing import TYPE_CHECKING, Final

from .languages import Stemmers
from .phonetics import metaphone
from .words import MAX_WORD_BYTES

if TYPE_CHECKING:
    from ..options import SearchOptions
    from ..schema import Field, Schema

#: Derived terms start with a control character, which no word contains.
STEM: Final = b"\x01"
SYNONYM: Final = b"\x02"
SOUND: Final = b"\x03"
_MARKS: Final = {STEM: b"+", SYNONYM: b"~", SOUND: b"<"}
_CACHED_WORDS: Final = 32_768
_BYTES_PER_CACHED_WORD: Final = 110


def is_derived(term: bytes) -> bool:
    return term[:1] in _MARKS


def display(term: bytes) -> bytes:
    """A term as Redis shows it."""
    return _MARKS.get(term[:1], term[:1]) + term[1:]


def from_display(text: bytes) -> bytes:
    """The inverse of ``display`` for a derived term."""
    return next((kind + text[1:] for kind, mark in _MARKS.items() if text.startswith(mark)), text)


class Variants(dict[bytes, tuple[bytes, ...]]):
    """The terms of each word, for one language and one kind of field; none for a stop word. A bounded cache."""

    def __init__(self, analyzer: Analyzer, language: str, min_stem: int | None, min_sound: int | None) -> None:
        self._stemmers = analyzer.stemmers
        self.stopwords = analyzer.schema.stopword_set()
        self._synonyms = analyzer.schema.synonyms
        self._language = language
        self._min_stem = min_stem
        self._min_sound = min_sound

    def __missing__(self, word: bytes) -> tuple[bytes, ...]:
        if len(word) > MAX_WORD_BYTES:
            return self[word[:MAX_WORD_BYTES]]
        if len(self) >= _CACHED_WORDS:
            self.clear()
        terms = self[word] = () if word in self.stopwords else self._terms(word)
        return terms

    def _terms(self, word: bytes) -> tuple[bytes, ...]:
        terms = [word]
        if self._min_stem and len(word) >= self._min_stem:
            stem = self._stemmers.stem(word, self._language)
            if stem != word:
                terms.append(STEM + stem)
        if word in self._synonyms:
            terms += [SYNONYM + group for group in self._synonyms[word]]
        if self._min_sound and len(word) >= self._min_sound and (sound := metaphone(word)):
            terms.append(SOUND + sound)
        return tuple(terms)


class Analyzer:
    """The caches of variants of one index. It is replaced when the fields or synonyms change."""

    def __init__(self, schema: Schema) -> None:
        self.schema = schema
        self.stemmers = Stemmers()
        self.phonetic_fields = {field.name for field in schema.text_fields() if field.phonetic}
        self.unstemmed_fields = {field.name for field in schema.text_fields() if field.nostem}
        self._variants: dict[tuple[str, int | None, int | None], Variants] = {}

    def memory(self) -> int:
        """An estimate of the bytes of the caches."""
        return _BYTES_PER_CACHED_WORD * sum(map(len, self._variants.values()))

    def variants(self, field: Field, language: str, settings: SearchOptions) -> Variants:
        """The terms of the words in this field."""
        kind = (
            language,
            None if field.nostem else settings.search_min_stem_len,
            settings.search_min_phonetic_term_len if field.phonetic else None,
        )
        if kind not in self._variants:
            self._variants[kind] = Variants(self, *kind)
        return self._variants[kind]
