"""Replaces each word of a query by the union of itself, its synonym groups, its sound and its stem."""

from itertools import pairwise
from typing import TYPE_CHECKING, Final

from shardkv.errors import ReplyError

from ..text.analysis import SOUND, STEM, SYNONYM, Analyzer
from ..text.phonetics import metaphone
from ..text.words import MAX_WORD_BYTES, split
from .nodes import Intersection, Node, Pattern, Phrase, Tags, Term, Union

if TYPE_CHECKING:
    from ..arguments import Steps
    from .options import QueryOptions


#: Chinese has no blanks, so a word of a query may be a whole sentence.
_CHINESE_BYTES: Final = 3 * MAX_WORD_BYTES
_NODES_PER_SLICE: Final = 16


def _characters(word: bytes, term: Node) -> Node:
    """A Chinese word as a phrase, with the attributes of ``term``."""
    parts: list[Node] = [Term(part, fields=term.fields) for part in split(word[:_CHINESE_BYTES], "chinese")]
    return Phrase(children=parts, fields=term.fields, weight=term.weight)


def _with_gaps(phrase: Node) -> Node:
    """Also the documents that have the characters as several words, of two or more each: every character must stand
    beside one of its neighbours. Those with the whole phrase score higher."""
    if len(phrase.children) < 4:
        return phrase
    fields = phrase.fields
    pairs: list[Node] = [Phrase(children=list(pair), fields=fields) for pair in pairwise(phrase.children)]
    inner = [Union(children=list(either), fields=fields) for either in pairwise(pairs[1:-1])]
    words = Intersection(children=[pairs[0], *inner, pairs[-1]], fields=fields, weight=phrase.weight)
    return Union(children=[phrase, words], fields=fields)


def _chinese_pattern(pattern: Pattern) -> Node:
    """Words have no boundaries in the index, so a prefix, suffix or infix is the phrase of its characters. Other
    letters at its open end stay a pattern."""
    phrase = _characters(pattern.text, pattern)
    if len(phrase.children) < 2:
        return pattern
    ends: list[Node] = []
    for at, kind in ((0, "SUFFIX"), (-1, "PREFIX")):
        end = phrase.children[at]
        if pattern.kind in (kind, "INFIX") and isinstance(end, Term) and end.text.isascii() and len(end.text) > 1:
            ends.append(Pattern(kind, end.text, fields=pattern.fields))
            del phrase.children[at]
    parts = [phrase, *ends] if phrase.children else ends
    return Intersection(children=parts, fields=pattern.fields) if ends else phrase


class Expander:
    """Expands trees without changing them."""

    def __init__(self, analyzer: Analyzer, options: QueryOptions) -> None:
        self._analyzer = analyzer
        self._options = options
        self._count = 0
        self._language = options.language or analyzer.schema.language

    def expand(self, node: Node) -> Steps[Node]:
        """The tree that is evaluated for ``node``."""
        if isinstance(node, Term):
            return self._word(node, node.verbatim or self._options.verbatim)
        if isinstance(node, Pattern) and self._language == "chinese" and node.kind in ("PREFIX", "SUFFIX", "INFIX"):
            return node if node.text.isascii() else _chinese_pattern(node)
        if isinstance(node, Tags) or not node.children:
            return node
        children = []
        for child in node.children:
            children.append((yield from self.expand(child)))
            self._count += 1
            if self._count % _NODES_PER_SLICE == 0:
                yield
        node = node.with_children(children)
        if isinstance(node, Phrase):
            node.children = [word for child in node.children for word in child.children or [child]]
        return node

    def _word(self, term: Term, verbatim: bool) -> Node:
        fields = term.fields
        if self._language == "chinese" and not term.text.isascii():
            words = [term.text] if verbatim else self._with_synonyms(term.text)
            if phrases := [phrase for word in words if (phrase := _characters(word, term)).children]:
                phrases = phrases if verbatim else list(map(_with_gaps, phrases))
                return phrases[0] if len(phrases) == 1 else Union(children=phrases, fields=fields)
        if verbatim or not (word := term.text[:MAX_WORD_BYTES]):
            return term
        variants = [Term(text, expanded=True, fields=fields) for text in self._variants(term, word)]
        variants += self._stems(word, fields)
        return Union(children=[term, *variants], fields=fields) if variants else term

    def _with_synonyms(self, word: bytes) -> list[bytes]:
        """Chinese text is indexed by character, so its synonyms are resolved when it is searched."""
        synonyms = self._analyzer.schema.synonyms
        groups = set(synonyms.get(word, ()))
        return [other for other, its in synonyms.items() if groups.intersection(its)] if groups else [word]

    def _variants(self, term: Term, word: bytes) -> list[bytes]:
        expander, found = self._options.expander, []
        if expander in (b"DEFAULT", b"SYNONYM"):
            found += [SYNONYM + group for group in self._analyzer.schema.synonyms.get(word, ())]
        if expander in (b"DEFAULT", b"PHONETIC") and self._by_sound(term) and (sound := metaphone(word)):
            found.append(SOUND + sound)
        return found

    def _stems(self, word: bytes, fields: frozenset[bytes] | None) -> list[Term]:
        """They are not searched in NOSTEM fields that the query names."""
        if self._options.expander not in (b"DEFAULT", b"SBSTEM"):
            return []
        if fields and not (fields := fields - self._analyzer.unstemmed_fields):
            return []
        stem = self._analyzer.stemmers.stem(word, self._language)
        texts = [STEM + stem] if stem == word else [STEM + stem, stem]
        return [Term(text, expanded=True, fields=fields) for text in texts]

    def _by_sound(self, term: Term) -> bool:
        phonetic = self._analyzer.phonetic_fields
        possible = bool(phonetic if term.fields is None else phonetic & term.fields)
        if term.phonetic is not None and not possible:
            raise ReplyError("field does not support phonetics")
        return possible and term.phonetic is not False
