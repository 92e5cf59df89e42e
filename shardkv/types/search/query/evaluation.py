"""Finds the documents of a query with operations on bitmaps. Scores are computed afterwards, if they are needed."""

from array import array
from collections.abc import Callable
from functools import partial, reduce
from math import inf, nextafter
from operator import and_
from typing import TYPE_CHECKING, Any, Final

from pyroaring import BitMap

from shardkv.errors import ReplyError

from ..arguments import Steps, number_text, shown
from ..fields.places import METERS_PER_UNIT
from ..options import SearchOptions
from ..tables.loops import untracked
from ..text import loops
from ..text.analysis import STEM
from ..text.words import MAX_WORD_BYTES
from . import nodes
from .expansion import Expander
from .hits import Hits, batches, compare_positions
from .lexer import unescape
from .nodes import Node
from .options import MAX_SLOP, QueryOptions

if TYPE_CHECKING:
    from ..fields.tags import TagIndex
    from ..index import Index
    from ..text.postings import Postings
    from ..text.vocabulary import Vocabulary

#: If patterns are cut short, those of one query together may expand to this many times their limit.
_FULL_EXPANSIONS: Final = 50
_TRUNCATED: Final = "Max prefix expansions limit was reached"
_NEEDS_INDEXEMPTY: Final = "Use `INDEXEMPTY` in field creation in order to index and query for empty strings"
_NONE: Final = BitMap()
_COMBINED_AT_ONCE: Final = 64
_MANY_PARTS: Final = 256
_FIELD_KINDS: Final[dict[type[Node], str]] = {
    nodes.Tags: "TAG",
    nodes.Range: "NUMERIC",
    nodes.Radius: "GEO",
    nodes.Shape: "GEOSHAPE",
    nodes.VectorRange: "VECTOR",
    nodes.Knn: "VECTOR",
}


def nothing() -> Hits:
    return Hits("EMPTY", _NONE)


def _union(children: list[Hits], description: bytes) -> Steps[Hits]:
    if len(children) == 2:
        one, other = children[0].ids, children[1].ids  # often a word and its stem
        return Hits("UNION", other if one.issubset(other) else one | other, children, term=description)
    ids = BitMap()
    for start in range(0, len(children), _COMBINED_AT_ONCE):
        ids = ids.union(*[child.ids for child in children[start : start + _COMBINED_AT_ONCE]])
        yield
    return Hits("UNION", ids, children, term=description) if children else nothing()


def _either(children: list[Hits], description: bytes) -> Steps[Hits]:
    return children[0] if len(children) == 1 else (yield from _union(children, description))


def _untracked(root: Hits) -> Hits:
    """Hide a part of a long query from the cycle collector, whose passes over all of them would take too long."""
    for hits in (root, *root.children) if len(root.children) <= _MANY_PARTS else ():
        for holder in (hits, hits.ids, hits.children, hits.postings, hits.postings and hits.postings.blocks):
            untracked(holder)
    return root


class Evaluator:
    """Evaluates one query over the documents that were live when it started."""

    def __init__(self, index: Index, options: QueryOptions, warnings: list[str]) -> None:
        self._index = index
        self._options = options
        self._warnings = warnings
        self._expander = Expander(index.text.analyzer, options)
        self._stopwatch = index.keyspace.stopwatch
        self._live = index.snapshot()
        self._live_count = len(self._live)
        self._cuts_patterns = options.settings.is_given(SearchOptions.search_max_prefix_expansions)
        self._most_expansions = options.settings.search_max_prefix_expansions * (
            _FULL_EXPANSIONS if self._cuts_patterns else 1
        )
        self._expanded = 0
        self._terms: dict[tuple[bytes, frozenset[bytes] | None], tuple[BitMap, int, Postings]] = {}  #: read once
        self.distances: dict[bytes, dict[int, float]] = {}

    def run(self, root: Node) -> Steps[tuple[Hits, BitMap]]:
        """The evaluated tree, and those of its documents that the client may see."""
        hits = yield from self._evaluate(root)
        return hits, hits.ids if isinstance(root, nodes.Knn) else (yield from self._admitted(hits.ids))

    def _admitted(self, ids: BitMap) -> Steps[BitMap]:
        """Without documents outside INKEYS, expired ones, and those of slots that this node does not serve."""
        index, keyspace = self._index, self._index.keyspace
        if self._options.in_keys is not None:
            ids = ids & BitMap(index.ids.get(key) or 0 for key in self._options.in_keys)
        if index.expiries.records:
            ids = ids - (yield from index.expiries.between(-inf, keyspace.now - 1))
        if keyspace.hides_slots(0):
            ids = ids.copy()
            for batch in batches(ids, 1024):
                ids -= BitMap(doc for doc in batch if not keyspace.visible(0, index.key_of(doc) or b""))
                yield
        return ids

    def _evaluate(self, node: Node, *, expanded: bool = False) -> Steps[Hits]:
        """Words are expanded one at a time: the cycle collector would stall on the whole tree of a long query."""
        started = self._stopwatch()
        if not expanded and isinstance(node, nodes.Term | nodes.Phrase | nodes.Pattern):
            node, expanded = (yield from self._expander.expand(node)), True
        if isinstance(node, nodes.Term):
            hits = yield from self._word(node)
        elif isinstance(node, nodes.Pattern):
            hits = yield from self._pattern(node, self._index.text.words, partial(self._term, self._fields(node)))
        elif isinstance(node, nodes.OfField):
            hits = yield from self._of_field(node)
        else:
            hits = yield from self._combine(node, (yield from self._children(node, expanded)))
        hits.weight *= node.weight
        hits.seconds = self._stopwatch() - started
        return hits

    def _children(self, node: Node, expanded: bool) -> Steps[list[Hits]]:
        """Of a union, only those that are not empty."""
        children, is_union = [], isinstance(node, nodes.Union)
        for child in node.children:
            if isinstance(child, nodes.Term) and child.expanded and child.text not in self._index.text:
                continue
            hits = yield from self._evaluate(child, expanded=expanded)
            if self.distances and hits.kind == "INTERSECT" and not isinstance(node, nodes.Intersection):
                yield from self._narrow_distances(child, hits.ids)
            if not is_union or hits.kind != "EMPTY":
                children.append(_untracked(hits) if len(node.children) > _MANY_PARTS else hits)
            yield
        return children

    def _narrow_distances(self, node: Node, ids: BitMap) -> Steps[None]:
        """A document that matches through another part of the query gets no distance from this one."""
        for name in self.distances.keys() & nodes.distance_names(node):
            known, kept = self.distances[name], {}
            for batch in batches(ids, 1024):
                kept.update({doc: known[doc] for doc in batch if doc in known})
                yield
            self.distances[name] = kept

    def _combine(self, node: Node, children: list[Hits]) -> Steps[Hits]:
        match node:
            case nodes.Union():
                return (yield from _either(children, b"UNION"))
            case nodes.Intersection() | nodes.Phrase():
                return (yield from self._intersection(node, children))
            case nodes.Negation():
                return Hits("NOT", self._live - children[0].ids, children)
            case nodes.Optional():
                return Hits("OPTIONAL", self._live, children)
            case nodes.Everything():
                return Hits("WILDCARD", self._live)
        return nothing()

    def _intersection(self, node: Node, children: list[Hits]) -> Steps[Hits]:
        if len(children) == 1:
            return children[0]
        slop = node.slop if node.slop >= 0 else self._options.slop
        in_order = self._options.in_order if node.in_order is None else node.in_order
        if isinstance(node, nodes.Phrase):
            slop, in_order = 0, True
        sets = sorted([child.ids for child in children], key=len)
        ids = reduce(and_, sets[:_COMBINED_AT_ONCE])
        for start in range(_COMBINED_AT_ONCE, len(sets), _COMBINED_AT_ONCE):
            yield
            ids = reduce(and_, sets[start : start + _COMBINED_AT_ONCE], ids)
        if slop >= 0 or in_order:
            near = partial(loops.near, slop=slop if slop >= 0 else MAX_SLOP, in_order=in_order)
            candidates, ids = ids.to_array(), BitMap()
            yield from compare_positions(children, candidates, near, ids.update)
        return Hits("INTERSECT", ids, children, ordered=in_order)

    # ---- text

    def _fields(self, node: Node) -> frozenset[bytes] | None:
        allowed = self._options.in_fields
        if allowed is None or node.fields is None:
            return allowed or node.fields
        return allowed & node.fields

    def _word(self, node: nodes.Term) -> Steps[Hits]:
        if not node.text and node.fields is not None:
            fields = self._index.schema.text_fields(node.fields)
            if fields and not any(field.index_empty for field in fields):
                raise ReplyError(_NEEDS_INDEXEMPTY)
        if node.text.startswith(b"+") and (stem := STEM + node.text[1:]) in self._index.text:
            return self._word_or_stem(self._fields(node), node.text, stem)
        return self._term(self._fields(node), node.text if node.expanded else node.text[:MAX_WORD_BYTES])

    def _word_or_stem(self, fields: frozenset[bytes] | None, word: bytes, stem: bytes) -> Steps[Hits]:
        """A word with an escaped plus before it also names a stem."""
        both = (yield from self._term(fields, word)), (yield from self._term(fields, stem))
        return (yield from _either([hits for hits in both if hits.kind != "EMPTY"], b"UNION"))

    def _term(self, fields: frozenset[bytes] | None, term: bytes) -> Steps[Hits]:
        if (term, fields) not in self._terms:
            if term not in self._index.text:
                return nothing()
            ids, postings = self._index.text.ids(term), self._index.text.postings(term, fields)
            if self._index.last_id > self._live_count:  # else none was ever removed, nor added since
                ids = ids & self._live
            count = len(ids)
            if postings.fields:
                ids = ids & (yield from postings.ids())
            self._terms[term, fields] = ids, count, postings
        ids, count, postings = self._terms[term, fields]
        return Hits("TEXT", ids, term=term, document_frequency=count, postings=postings) if count else nothing()

    def _pattern(
        self, node: nodes.Pattern, vocabulary: Vocabulary, look_up: Callable[[bytes], Steps[Hits]]
    ) -> Steps[Hits]:
        if node.kind not in ("FUZZY", "WILDCARD") and len(node.text) < self._options.settings.search_min_prefix:
            return nothing()
        children = yield from self._expansions(node, vocabulary, look_up)
        text = unescape(node.text) if node.kind == "WILDCARD" else node.text
        hits = yield from _union(children, b"%b - %b" % (node.kind.encode(), text))
        hits.best_only = True
        return hits

    def _expansions(
        self, node: nodes.Pattern, vocabulary: Vocabulary, look_up: Callable[[bytes], Steps[Hits]]
    ) -> Steps[list[Hits]]:
        found: list[Hits] = []
        for terms in vocabulary.matching(node.kind, node.text, node.distance):
            for term in terms:
                if (term or self._options.dialect > 1) and (hits := (yield from look_up(term))).ids:
                    if self._cuts_patterns and len(found) == self._options.settings.search_max_prefix_expansions:
                        self._warnings[:] = {*self._warnings, _TRUNCATED}
                        return found
                    if self._expanded == self._most_expansions:
                        raise ReplyError(
                            f"The patterns of the query match more than {self._most_expansions} terms. Make them "
                            "longer, or set search-max-prefix-expansions."
                        )
                    self._expanded += 1
                    found.append(hits)
                yield
            yield
        return found

    # ---- other fields

    def _of_field(self, node: nodes.OfField) -> Steps[Hits]:
        field = self._index.schema.fields.get(node.field)
        if field is not None and isinstance(node, nodes.Missing):
            if not field.index_missing:
                raise ReplyError(f"'ismissing' requires field '{shown(field.name)}' to be defined with 'INDEXMISSING'")
            return Hits("MISSING", self._index.missing[field.name] & self._live, term=field.name)
        if field is None or field.kind != _FIELD_KINDS[type(node)]:
            return nothing()
        values: Any = self._index.fields[field.name]
        if isinstance(node, nodes.Tags):
            return (yield from self._tags(node, values))
        if isinstance(node, nodes.Knn):
            return (yield from self._nearest(node, values))
        hits = yield from self._region(node, values)
        hits.ids = hits.ids & self._live
        return hits

    def _region(self, node: Node, values: Any) -> Steps[Hits]:
        match node:
            case nodes.Range() if node.low < node.high or not (node.low_open or node.high_open):
                low = nextafter(node.low, inf) if node.low_open else node.low
                high = nextafter(node.high, -inf) if node.high_open else node.high
                limits = b"%b - %b" % (number_text(node.low), number_text(node.high))
                return Hits("NUMERIC", (yield from values.between(low, high)), term=limits)
            case nodes.Radius():
                meters = node.radius * METERS_PER_UNIT[node.unit]
                return Hits("GEO", (yield from values.around(node.longitude, node.latitude, meters)))
            case nodes.Shape():
                return Hits("GEO-SHAPE", (yield from values.matching(node.relation, node.wkt)))
            case nodes.VectorRange():
                distances = yield from values.within(node.blob, node.radius, node.attributes)
                if node.alias is not None:
                    self.distances[node.alias] = distances
                return Hits("METRIC - VECTOR DISTANCE", BitMap(distances))
        return nothing()

    def _nearest(self, node: nodes.Knn, vectors: Any) -> Steps[Hits]:
        children = [(yield from self._evaluate(node.children[0]))] if node.children else []
        allowed = yield from self._admitted(children[0].ids if children else self._live)
        unfiltered = not children and len(allowed) == self._live_count
        distances = yield from vectors.nearest(node.blob, node.k, None if unfiltered else allowed, node.attributes)
        self.distances[node.alias or b""] = distances
        return Hits("VECTOR", BitMap(array("I", distances), optimize=False), children)

    def _tags(self, node: nodes.Tags, values: TagIndex) -> Steps[Hits]:
        children = []
        for child in node.children:
            if isinstance(child, nodes.Pattern):
                pattern = nodes.Pattern(child.kind, values.normalize(child.text))
                children.append((yield from self._pattern(pattern, values.tags, partial(self._tag, values))))
                continue
            tag = b" ".join(word.text for word in child.walk() if isinstance(word, nodes.Term))
            if not tag and isinstance(child, nodes.Term) and child.verbatim and not values.field.index_empty:
                raise ReplyError(_NEEDS_INDEXEMPTY)
            children.append((yield from self._tag(values, values.normalize(tag))))
        return (yield from _either([child for child in children if child.kind != "EMPTY"], b"TAG"))

    def _tag(self, values: TagIndex, tag: bytes) -> Steps[Hits]:
        ids = values.documents(tag) & self._live
        yield
        return Hits("TAG", ids, term=tag, field=values.field.name, document_frequency=len(ids)) if ids else nothing()
