"""Paths as commands receive them: JSONPath (``$.a``) and legacy paths (``.a``, ``a``).

A path from a primary, an AOF or an index definition keeps its meaning from before Redis 8.10, if it had one. Those
versions read extended paths differently, so a write with one is propagated as the whole document.
"""

from contextlib import suppress
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Final

from ...errors import ReplyError
from ...extensions import is_compiled
from . import access
from .codec import pattern
from .expressions import evaluate
from .nodes import Location, Node, Steps, finish
from .parsing import utf8
from .path_parser import Parsed, parse_path
from .programs import Program
from .selectors import Matches, Query, Search
from .terms import nodes_of

#: Longer paths are not cached.
_CACHED_LENGTH: Final = 256
#: How a JSONPath starts: with the root or a parenthesis, perhaps after a sign, or with a function call.
_JSONPATH: Final = rb"(?:[-+] *)?(?:\$(?:[.[~]|\Z)|\()|[A-Za-z_]\w* *\("


def match_at_once(root: Node, start: Location, program: Program) -> bytes | None:
    """The matches as a JSON array, or None to leave them to ``Query.walk``. Only compiled code tries."""
    return None


if not TYPE_CHECKING and is_compiled(".matching", __package__):
    from .matching import match_at_once


class Path:
    """A path. As in Redis, its syntax is not checked before it is applied to a document."""

    def __init__(self, word: bytes, *, stored: bool = False) -> None:
        """``stored``: see ``as_stored``."""
        self._stored = stored
        self.original = text = utf8(word)
        self.legacy = not pattern(_JSONPATH).match(word)
        if self.legacy:
            text = "$" if text == "." else "$." + text.removeprefix(".")
        self.text = text  #: as JSONPath
        self.is_root = text == "$"
        self._error: str | None = None  #: of an earlier attempt to parse it

    @cached_property
    def as_stored(self) -> Path:
        """The path as a primary, an AOF or an index definition means it. These may be older than the grammar of Redis
        8.10, so a path that was valid before keeps its meaning."""
        return Path(self.original.encode(), stored=True)

    @cached_property
    def parsed(self) -> Parsed:
        """Raises ReplyError."""
        if self._error is not None:
            raise ReplyError(self._error)
        if self._stored:
            with suppress(ReplyError):
                return finish(parse_path(self.text.encode(), earlier=True))
        return finish(parse_path(self.text.encode()))

    def parse_in_steps(self) -> Steps[None]:
        """Compute ``parsed`` ahead of its use. An error is kept until then."""
        try:
            self.parsed = yield from parse_path(self.text.encode())
        except ReplyError as error:
            self._error = error.text

    @cached_property
    def query(self) -> Query:
        """The compiled form. Raises ReplyError, also for a projection."""
        query = self.parsed.expression
        if type(query) is not Query:
            raise ReplyError("ERR computed/projection expressions are only supported by JSON.GET/JSON.MGET/JSON.RESP")
        return query

    @property
    def is_valid(self) -> bool:
        """Whether it compiles."""
        try:
            return self.parsed is not None
        except ReplyError:
            return False

    @property
    def is_projection(self) -> bool:
        """Whether it computes values instead of selecting them. Raises ReplyError."""
        return type(self.parsed.expression) is not Query

    @property
    def is_single(self) -> bool:
        """Whether it can match at most one value."""
        return self.query.location is not None

    def matches(self, root: Node, *, limited: bool = True) -> Matches:
        """Its matches in a document. For ``limited`` see ``Budget``."""
        location = self.query.location
        if location is None:
            return self.query.walk(root, Search(root, limited=limited))
        node = access.find(root, location)
        return () if node is None else ((location, node),)

    def results(self, root: Node) -> Matches:
        """Its matches, or the values of a projection; these have no location."""
        return self._project(root) if self.is_projection else self.matches(root)

    def _project(self, root: Node) -> Matches:
        search = Search(root, limited=True)
        for node in nodes_of((yield from evaluate(self.parsed.expression, root, search))):
            if search.spend():
                yield None
            yield (), node

    @cached_property
    def _compiled(self) -> tuple[Location, Program] | None:
        is_query = len(self.text) <= _CACHED_LENGTH and self.is_valid and not self.is_projection
        return self.query.compiled() if is_query else None

    def array_at_once(self, root: Node) -> bytes | None:
        """The text of an array of its matches, if compiled code finds them within a millisecond or two."""
        return None if self._compiled is None else match_at_once(root, *self._compiled)

    def first(self, root: Node) -> Steps[Node | None]:
        """The value of its first match."""
        for match in self.matches(root):
            if match is not None:
                return match[1]
            yield
        return None


_cached: Final = lru_cache(maxsize=1024)(Path)


def path_of(word: bytes) -> Path:
    return _cached(word) if len(word) <= _CACHED_LENGTH else Path(word)


def read_path(word: bytes) -> Steps[Path]:
    """``path_of`` for a command, which pauses while a long path is parsed."""
    path = path_of(word)
    if len(word) > _CACHED_LENGTH:
        yield from path.parse_in_steps()
    return path
