"""The inverted index over all TEXT fields of an index."""

from array import array
from collections.abc import Iterator
from itertools import chain
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from pyroaring import BitMap

from ..tables.split_dict import SplitDict
from . import loops
from .analysis import Analyzer, is_derived
from .kernels_pure import HEADER, PAGE_BITS, last_id, varint
from .vocabulary import Vocabulary
from .words import split

if TYPE_CHECKING:
    from ..arguments import Steps
    from ..options import SearchOptions
    from ..schema import Field, Schema

LENGTH, HIGHEST_FREQUENCY = 0, 1  #: the two norms of a document
_PAGE: Final = 1 << PAGE_BITS
_BLOCK_BYTES: Final = 2048
_BLOCKS_PER_SLICE: Final = 64
_MAX_WEIGHT: Final = 1 << 24
_TERM_OVERHEAD: Final = 170  #: bytes of a term's objects and of its places in the dict and the vocabulary


class Postings(NamedTuple):
    """A posting list as a query found it; a later sweep leaves these blocks alone. It may have removed documents."""

    blocks: list[bytearray]
    fields: bytes  #: the mask of those that were asked for; empty for all

    def ids(self) -> Steps[BitMap]:
        """The documents, read from the blocks."""
        found = BitMap()
        for start in range(0, len(self.blocks), _BLOCKS_PER_SLICE):
            found |= BitMap(loops.read(self.blocks[start : start + _BLOCKS_PER_SLICE], self.fields), optimize=False)
            yield
        return found


class TextIndex:
    """Posting lists in blocks that are only appended to; ``sweep`` rewrites them without removed documents.

    A term that has filled a block also has its ids as a bitmap, which takes in new postings when it is next needed.
    A query reads the blocks of such a term only for the frequencies and positions of documents that it has matched, or
    if it is limited to some fields.
    """

    def __init__(self, schema: Schema, live: BitMap) -> None:
        self._schema = schema
        self._live = live
        self._tails: SplitDict[bytearray] = SplitDict()  #: the last block of each term
        self._sealed: dict[bytes, list[bytearray]] = {}  #: the blocks before it
        self._bitmaps: dict[bytes, BitMap] = {}
        self._term_count = 0
        self._pages: dict[int, array[Any]] = {}
        self._derived = Vocabulary()
        self.words = Vocabulary()
        self.total_length = 0  #: of the live documents
        self.records = 0
        self.posting_bytes = 0
        self.sealed_blocks = 0
        self.follow_schema()

    def follow_schema(self) -> None:
        """Take over new fields and synonyms."""
        self.analyzer = Analyzer(self._schema)
        self._bits = {field.name: 1 << number for number, field in enumerate(self._schema.text_fields())}

    def __len__(self) -> int:
        return self._term_count

    def __contains__(self, term: bytes) -> bool:
        return term in self._tails

    def memory(self) -> int:
        return self.posting_bytes * 5 // 4 + self._term_count * _TERM_OVERHEAD + len(self._pages) * 4 * _PAGE

    # ---- writing

    def add(self, doc: int, texts: list[tuple[Field, list[bytes]]], language: str, settings: SearchOptions) -> None:
        """Index the values of a document's TEXT fields."""
        terms: dict[bytes, list[int]] = {}
        position = length = 0
        for field, values in texts:
            variants = self.analyzer.variants(field, language, settings)
            weight = min(max(1, int(field.weight)), _MAX_WEIGHT)
            for number, value in enumerate(values):
                start = position + (max(0, settings.search_multi_text_slop - 1) if number else 0)
                words = [b""] if field.index_empty and not value else split(value, language)
                position = loops.gather(terms, words, variants, start, weight, self._bits[field.name])
                length += (position - start) * weight
        if terms:
            self._set_norms(doc, length, self._post(doc, terms))

    def _post(self, doc: int, terms: dict[bytes, list[int]]) -> int:
        schema = self._schema
        size, highest, new, full = loops.post(
            self._tails.parts, doc, terms, schema.frequencies, schema.offsets, _BLOCK_BYTES
        )
        self.posting_bytes += size
        self.records += len(terms)
        self._term_count += len(new)
        for term in new:
            self._vocabulary_of(term).add(term)
        for term in full:
            self._seal(term)
        return highest

    def _seal(self, term: bytes) -> None:
        self._sealed.setdefault(term, []).append(self._tails[term].copy())  # a copy has no spare capacity
        self._bitmaps[term] = self.ids(term)
        self._tails[term] = bytearray(HEADER)
        self.sealed_blocks += 1

    def _vocabulary_of(self, term: bytes) -> Vocabulary:
        return self._derived if is_derived(term) else self.words

    def _set_norms(self, doc: int, length: int, highest: int) -> None:
        number, place = divmod(doc, _PAGE)
        page = self._pages.get(number)
        if page is None:
            page = self._pages[number] = array("H", [0]) * (2 * _PAGE)
        if length | highest > 0xFFFF and page.typecode == "H":
            page = self._pages[number] = array("d", page)
        page[LENGTH * _PAGE + place] = length
        page[HIGHEST_FREQUENCY * _PAGE + place] = highest
        self.total_length += length

    def remove(self, doc: int) -> None:
        self.total_length -= int(self.norms(array("I", [doc]), LENGTH)[0])

    def sweep(self, dead: BitMap) -> Iterator[None]:
        """Drop the postings and norms of removed documents."""
        ids = dead.to_array()
        for count, term in enumerate(chain.from_iterable(self.terms())):
            if term in self._sealed:
                yield from self._sweep_sealed(term, dead, ids)
            tail = self._tails[term] = self._copy_live(self._tails[term], ids, bytearray(HEADER))
            if len(tail) == HEADER and term not in self._sealed:
                self._tails.pop(term)
                self._term_count -= 1
                self._vocabulary_of(term).remove(term)
            if count % _BLOCKS_PER_SLICE == 0:
                yield
        for count, number in enumerate(list(self._pages)):
            if not self._live.range_cardinality(number * _PAGE, (number + 1) * _PAGE):
                del self._pages[number]
            if count % _PAGE == 0:
                yield

    def _sweep_sealed(self, term: bytes, dead: BitMap, ids: array[int]) -> Iterator[None]:
        old = self._sealed[term]
        kept = [bytearray(HEADER)]
        for block in old:  # includes the blocks that are sealed meanwhile
            if len(kept[-1]) >= _BLOCK_BYTES // 2:
                kept.append(bytearray(HEADER))
            self._copy_live(block, ids, kept[-1])
            yield
        if len(kept[-1]) == HEADER:
            kept.pop()
        self.sealed_blocks += len(kept) - len(old)
        self._sealed[term] = kept
        self._bitmaps[term] = self._bitmaps[term] - dead
        if not kept:
            del self._sealed[term], self._bitmaps[term]

    def _copy_live(self, block: bytearray, dead: array[int], target: bytearray) -> bytearray:
        before = len(target) + len(block) - HEADER
        self.records -= loops.copy_live(block, dead, target)
        self.posting_bytes += len(target) - before
        return target

    def take_apart(self) -> Iterator[None]:
        """Free the posting lists in slices."""
        yield from self._derived.take_apart()
        yield from self.words.take_apart()
        yield from self._tails.take_apart()
        while self._sealed:
            del self._bitmaps[self._sealed.popitem()[0]]
            yield

    # ---- reading

    def terms(self) -> Iterator[list[bytes]]:
        """All terms, derived ones included, in short lists."""
        return chain(self._derived.starting(), self.words.starting())

    def norms(self, ids: array[int], which: int, base: float = 0.0, factor: float = 1.0) -> array[float]:
        """``base + factor * norm`` for each of these documents."""
        return loops.norms(self._pages, ids, which, base, factor)

    def postings(self, term: bytes, fields: frozenset[bytes] | None = None) -> Postings:
        """The postings of a term in these fields, by default in any."""
        tail = self._tails.get(term)
        restricted = fields is not None and self._schema.field_flags and not self._bits.keys() <= fields
        mask = varint(sum(self._bits.get(name, 0) for name in fields or ())) if restricted else b""
        return Postings([] if tail is None else [*self._sealed.get(term, ()), tail], mask)

    def ids(self, term: bytes) -> BitMap:
        """The documents that have a term in any field, removed ones included. The caller must not change them."""
        tail, known = self._tails.get(term), self._bitmaps.get(term)
        if tail is None:
            return BitMap()
        if known is not None and (len(tail) == HEADER or last_id(tail) in known):
            return known
        found = BitMap(loops.read([tail], b""), optimize=False)
        if known is not None:
            found = self._bitmaps[term] = known | found
            found.shrink_to_fit()
        return found

    def documents(self, term: bytes, fields: frozenset[bytes] | None = None) -> Steps[BitMap]:
        """The live documents that have a term in one of these fields, by default in any."""
        postings = self.postings(term, fields)
        return ((yield from postings.ids()) if postings.fields else self.ids(term)) & self._live

    def similar(self, word: bytes, distance: int) -> Steps[list[bytes]]:
        """The words within a Levenshtein distance. Some may belong to removed documents only."""
        found = []
        for batch in self.words.matching("FUZZY", word, distance):
            found += batch
            yield
        return found
