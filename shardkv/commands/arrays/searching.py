"""ARGREP: the elements of an array that match texts, globs or regular expressions."""

from collections.abc import Callable, Generator
from itertools import islice
from typing import Any, Final, NamedTuple

from ...declaration.flags import Flags
from ...declaration.grammar import flag, integer, maybe, one_of, pattern, value
from ...errors import ReplyError, SyntaxFault
from ...state.context import Context
from ...values.arrays import ArrayValue
from ...values.globs import glob
from ...values.regex_search import Automaton, regex
from .indexes import KEY, array_command, index_reply, parse_index, parse_limit, read_array

_MAX_PREDICATES: Final = 250
MAX_REGEX: Final = 2048
#: The most steps of compiled code between two chances to pause, and the steps that one call in Python is worth.
_SLICE_STEPS: Final = 1 << 18
_CALL_STEPS: Final = 128


class _Predicate(NamedTuple):
    """A test, and the most steps that it takes for one byte."""

    test: Callable[[bytes], object]
    weight: int = 1
    automaton: Automaton | None = None

    def in_slices(self, text: bytes) -> Generator[None, None, bool]:
        """The test of a long text."""
        if self.automaton is None:
            yield
            return bool(self.test(text))
        active: frozenset[int] | None = frozenset()
        size = _SLICE_STEPS // self.weight + 1
        for start in range(0, len(text) + 1, size):
            yield
            if active is None or (active := self.automaton.advance(active, text, start, start + size)) is None:
                return True
        return False


class _Search:
    """The predicates and options of a request."""

    def __init__(self, words: list[bytes]) -> None:
        self.limit: int | None = None
        self.with_values = self._nocase = False
        self._combine = any
        given: list[tuple[bytes, bytes]] = []
        rest = iter(words)
        for token in map(bytes.upper, rest):
            if token in (b"AND", b"OR"):
                self._combine = all if token == b"AND" else any
            elif token == b"WITHVALUES":
                self.with_values = True
            elif token == b"NOCASE":
                self._nocase = True
            elif token not in (b"EXACT", b"MATCH", b"GLOB", b"RE", b"LIMIT") or (word := next(rest, None)) is None:
                raise SyntaxFault
            elif token == b"LIMIT":
                self.limit = parse_limit(word)
            elif len(given) == _MAX_PREDICATES:
                raise ReplyError(f"ERR too many predicates, maximum is {_MAX_PREDICATES}")
            elif token == b"RE" and len(word) > MAX_REGEX:
                raise ReplyError(f"ERR regular expression is too long, maximum is {MAX_REGEX} bytes")
            else:
                given.append((token, word))
        if not given:
            raise SyntaxFault
        self._given = given
        self._predicates: list[_Predicate] = []

    def compile(self) -> Generator[None]:
        """Build the predicates. Raises ReplyError."""
        for kind, word in self._given:
            if self._predicates and kind == b"RE":
                yield
            self._predicates.append(_predicate(kind, word, self._nocase))

    def find(self, held: ArrayValue, start: int, end: int) -> Generator[None, None, list[tuple[int, bytes]]]:
        """The matching elements of a range, as they are now: a search that pauses goes on in a copy."""
        predicates, combine = self._predicates, self._combine
        tests = [predicate.test for predicate in predicates]
        matches = tests[0] if len(tests) == 1 else lambda text: combine(test(text) for test in tests)
        weight, calls = sum(predicate.weight for predicate in predicates), _CALL_STEPS * len(tests)
        found: list[tuple[int, bytes]] = []
        items, steps, copied = held.items(start, end), 0, False
        while len(found) != self.limit and (item := next(items, None)) is not None:
            cost = calls + weight * len(item[1])
            steps += cost
            if steps > _SLICE_STEPS:
                if not copied:
                    items, copied = islice(held.part(item[0], end).items(item[0], end), 1, None), True
                steps = 0
                yield
            if matches(item[1]) if cost <= _SLICE_STEPS else (yield from self._matches_in_slices(item[1])):
                found.append(item)
        return found

    def _matches_in_slices(self, text: bytes) -> Generator[None, None, bool]:
        decisive = self._combine is any
        for predicate in self._predicates:
            if (yield from predicate.in_slices(text)) is decisive:
                return decisive
        return not decisive


def _predicate(kind: bytes, word: bytes, nocase: bool) -> _Predicate:
    if kind == b"GLOB":
        return _Predicate(glob(word, nocase=nocase), len(word) + 1)
    if kind == b"RE":
        if not word:
            raise ReplyError("ERR regular expression is empty")
        automaton = regex(word, nocase=nocase)
        return _Predicate(automaton.search, automaton.size, automaton)
    if nocase:
        test = _predicate(kind, word.lower(), False).test
        return _Predicate(lambda text: test(text.lower()))
    return _Predicate(word.__eq__ if kind == b"EXACT" else lambda text: text.find(word) >= 0)


@array_command(
    "ARGREP",
    KEY,
    value("start"),
    value("end"),
    one_of(
        "predicate",
        value("string", token="EXACT"),
        value("string", token="MATCH"),
        pattern(token="GLOB"),
        pattern(token="RE"),
        many=True,
    ),
    maybe(
        one_of(
            "options",
            flag("AND"),
            flag("OR"),
            integer("limit", token="LIMIT"),
            flag("WITHVALUES"),
            flag("NOCASE"),
            many=True,
        )
    ),
    flags=Flags.READONLY,
    complexity="O(M) for M bytes in the range, for each predicate",
)
def argrep(ctx: Context, words: list[bytes]) -> Any:
    """Returns the indexes of the elements in a range that equal or contain a string, or match a glob or a POSIX
    extended regular expression. `-` and `+` stand for the ends of the array."""
    bounds = [0 if word == b"-" else None if word == b"+" else parse_index(word) for word in words[2:4]]
    return ctx.run_steps(_grep(ctx, words[1], bounds, _Search(words[4:])))


def _grep(ctx: Context, name: bytes, bounds: list[int | None], search: _Search) -> Generator[None, None, Any]:
    yield from search.compile()
    ctx.check_slot()
    held = read_array(ctx, name)
    start, end = (held.length - 1 if bound is None else bound for bound in bounds)
    found = yield from search.find(held, start, end)
    return [[index_reply(index), text] if search.with_values else index_reply(index) for index, text in found]
