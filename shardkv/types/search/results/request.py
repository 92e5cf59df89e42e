"""The arguments of FT.SEARCH."""

from collections.abc import Sequence
from math import inf
from typing import TYPE_CHECKING, Final

from shardkv.errors import ReplyError

from ..arguments import Arguments, Steps, shown
from ..fields.places import METERS_PER_UNIT
from ..options import SearchOptions
from ..query import conditions, nodes
from ..query.options import QueryOptions
from ..query.parser import parse_query
from .highlighting import Markup

if TYPE_CHECKING:
    from ..index import Index

_WORDS_PER_SLICE: Final = 256
_FLAGS: Final = {
    b"NOCONTENT": "no_content",
    b"WITHSCORES": "with_scores",
    b"WITHRAWIDS": "with_ids",
    b"WITHPAYLOADS": "with_payloads",
    b"WITHSORTKEYS": "with_sort_keys",
    b"EXPLAINSCORE": "explain_score",
}


class SearchRequest:
    """``FT.SEARCH index query ...``. Options and query are read by ``parsed``."""

    def __init__(self, index: Index, words: Sequence[bytes], settings: SearchOptions, resp3: bool) -> None:
        self.schema = index.schema
        self.resp3 = resp3
        self.options = QueryOptions(settings)
        self.no_content = self.with_scores = self.with_payloads = self.with_sort_keys = self.explain_score = False
        self.with_ids = False
        self.offset, self.count = 0, min(10, settings.search_max_search_results)
        self.sort_by: bytes | None = None
        self.descending = False
        self.returned: dict[bytes, bytes] | None = None  #: what RETURN reads for each name; None: everything
        self.markup = Markup()
        self._filters: list[nodes.Node] = []
        self._args = Arguments(words, 2)
        self._query = self._args.required("No query string provided")

    def parsed(self) -> Steps[SearchRequest]:
        """This request, checked and with the ``root`` of its query."""
        args, pause_at = self._args, _WORDS_PER_SLICE
        while args:
            if not self.options.take(args):
                if args.accept(b"RETURN"):
                    yield from self._take_return(Arguments(args.counted("RETURN")))
                else:
                    self._take(args)
            if args.at >= pause_at:
                pause_at = args.at + _WORDS_PER_SLICE
                yield
        self.options.check_format(self.schema, self.resp3)
        self.marks = bool(self.markup)
        self.root = self._filtered((yield from parse_query(self._query, self.schema, self.options)))
        self._check()
        return self

    @property
    def needs_scores(self) -> bool:
        return self.count > 0 and (self.with_scores or self.sort_by is None)

    def _take(self, args: Arguments) -> None:
        word = args.word()
        match option := word.upper():
            case _ if option in _FLAGS:
                setattr(self, _FLAGS[option], True)
            case b"LIMIT":
                self._take_limit(args)
            case b"SORTBY":
                if self.sort_by is not None:
                    raise ReplyError("Multiple SORTBY steps are not allowed")
                self.sort_by = args.required("Bad SORTBY arguments")
                self.descending = not args.accept(b"ASC") and args.accept(b"DESC")
                if args.peek() == b"MAX":
                    raise ReplyError("SORTBY MAX is not supported by FT.SEARCH")
            case b"FILTER":
                self._filters.append(_numeric_filter(args))
            case b"GEOFILTER":
                self._filters.append(_geo_filter(args))
            case b"HIGHLIGHT" | b"SUMMARIZE":
                self.markup.take(option, args)
            case b"ADDSCORES":
                raise ReplyError("ADDSCORES is not supported on FT.SEARCH")
            case b"WITHCOUNT" | b"WITHOUTCOUNT":
                pass  # the exact count costs nothing
            case _:
                raise ReplyError(f"Unknown argument `{shown(word)}` at position {args.at - 3} for <main>")

    def _take_limit(self, args: Arguments) -> None:
        if len(args) < 2:
            raise ReplyError("LIMIT requires two arguments")
        self.offset, count = (args.integer_or("LIMIT needs two numeric arguments") for _ in range(2))
        most = self.options.settings.search_max_search_results
        if max(count, self.offset) > most:
            raise ReplyError(f"{'LIMIT' if count > most else 'OFFSET'} exceeds maximum of {most}")
        is_default = most == SearchOptions.search_max_search_results.default
        self.count = count if is_default else min(count, most - self.offset)

    def _take_return(self, args: Arguments) -> Steps[None]:
        self.returned, pause_at = {}, _WORDS_PER_SLICE
        while args:
            path = args.word()
            name = args.required("RETURN path AS name - must be accompanied with NAME") if args.accept(b"AS") else path
            if name is not path and name.upper() == b"AS":
                raise ReplyError("Alias for RETURN cannot be `AS`")
            self.returned.setdefault(name, path)
            if args.at >= pause_at:
                pause_at += _WORDS_PER_SLICE
                yield

    def _filtered(self, root: nodes.Node) -> nodes.Node:
        if not self._filters:
            return root
        if isinstance(root, nodes.Knn):
            root.children = [nodes.Intersection(children=self._filters + root.children)]
        elif isinstance(root, nodes.Intersection):
            root.children[:0] = self._filters
        else:
            root = nodes.Intersection(children=[*self._filters, root])
        return root

    def _check(self) -> None:
        self.no_content |= self.returned == {}
        if self.explain_score and not self.with_scores:
            raise ReplyError("EXPLAINSCORE must be accompanied with WITHSCORES")
        name = self.sort_by
        if name is not None and name not in self.schema.fields and name not in nodes.distance_names(self.root):
            raise ReplyError(f"Property `{shown(name)}` not loaded nor in schema")
        self.markup.check(self.schema, self.returned)


def _numeric_filter(args: Arguments) -> nodes.Node:
    if len(args) < 3:
        raise ReplyError("FILTER requires 3 arguments")
    field, low, high = args.word(), args.word(), args.word()
    return nodes.Range(field, *conditions.bound(low, "lower", inf), *conditions.bound(high, "upper", -inf))


def _geo_filter(args: Arguments) -> nodes.Node:
    if len(args) < 5:
        raise ReplyError("GEOFILTER requires 5 arguments")
    field, longitude, latitude, radius = args.word(), args.real("<lon>"), args.real("<lat>"), args.real("<radius>")
    unit = args.word()
    if unit.lower() not in METERS_PER_UNIT:
        raise ReplyError(f"Unknown distance unit {shown(unit)}")
    return conditions.circle(field, longitude, latitude, radius, unit)
