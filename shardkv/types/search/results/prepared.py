"""Parsed KNN requests, kept like prepared statements.

An application sends the same request again and again with another vector, and parsing it takes as long as the search.
Nothing that depends on the documents is kept.
"""

from collections.abc import Sequence
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ..options import SearchOptions
from ..query.nodes import Knn

if TYPE_CHECKING:
    from .nearest import NearestPlan
    from .request import SearchRequest

_KEPT: Final = 16
_MOST_WORDS: Final = 64
_LONGEST_QUERY: Final = 256
_MOST_BYTES: Final = 32_768
#: The options that parsing reads.
PARSING_SETTINGS: Final = (
    "search_bm25std_tanh_factor",
    "search_default_dialect",
    "search_default_scorer",
    "search_max_search_results",
    "search_timeout",
)
_SETTINGS: Final = attrgetter(*PARSING_SETTINGS)


class Prepared(NamedTuple):
    """A request with all that its parsing depended on, apart from the schema."""

    request: SearchRequest
    root: Knn
    words: list[bytes]
    place: int  #: of the vector among the words
    settings: Any
    plan: NearestPlan | None = None


def take(idle: dict[bytes, Prepared], words: Sequence[bytes], settings: SearchOptions, resp3: bool) -> Prepared | None:
    """The request for these words, if one that differs only in its vector is idle. No two clients share one."""
    prepared = idle.pop(words[2], None) if len(words) > 2 else None
    if prepared is None or len(words) != len(prepared.words):
        return None
    request, root, known, place, known_settings, _ = prepared
    root.blob = request.options.params[root.parameter] = known[place] = words[place]
    return prepared if known == words and request.resp3 == resp3 and known_settings == _SETTINGS(settings) else None


def put(idle: dict[bytes, Prepared], prepared: Prepared) -> None:
    """Keep a request that has run, in place of the one that was idle for longest."""
    if len(prepared.root.blob) <= _MOST_BYTES:
        idle[prepared.words[2]] = prepared
        if len(idle) > _KEPT:
            del idle[next(iter(idle))]


def is_short(words: Sequence[bytes]) -> bool:
    """Whether a request is small enough to be parsed without a break, and to be kept."""
    return len(words) <= _MOST_WORDS and len(words[2]) <= _LONGEST_QUERY and sum(map(len, words)) <= _MOST_BYTES


def prepare(request: SearchRequest, words: Sequence[bytes]) -> Prepared | None:
    """A request that was just parsed, if it has a vector that serves nothing but its KNN clause."""
    root = request.root
    if not isinstance(root, Knn) or words.count(root.blob) != 1 or words[2].count(b"$" + root.parameter) != 1:
        return None
    return Prepared(request, root, list(words), words.index(root.blob), _SETTINGS(request.options.settings))
