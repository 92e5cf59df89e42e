"""ARGREP: the elements of an array that match texts, globs or regular expressions."""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

from ...declaration.flags import Flags
from ...declaration.grammar import flag, integer, maybe, one_of, pattern, value
from ...errors import ReplyError, SyntaxFault
from ...state.context import Context
from ...values.globs import glob
from ...values.regex_search import regex
from .indexes import KEY, array_command, index_reply, parse_index, parse_limit, read_array

_MAX_PREDICATES: Final = 250
MAX_REGEX: Final = 2048


class _Search:
    """The predicates and options of a request."""

    def __init__(self, words: list[bytes]) -> None:
        self.limit: int | None = None
        self.with_values = nocase = False
        self._combine = any
        given: list[tuple[bytes, bytes]] = []
        rest = iter(words)
        for token in map(bytes.upper, rest):
            if token in (b"AND", b"OR"):
                self._combine = all if token == b"AND" else any
            elif token == b"WITHVALUES":
                self.with_values = True
            elif token == b"NOCASE":
                nocase = True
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
        self._tests = [_predicate(token, word, nocase) for token, word in given]

    def matcher(self) -> Callable[[bytes], object]:
        """All predicates as one."""
        tests, combine = self._tests, self._combine
        return tests[0] if len(tests) == 1 else lambda text: combine(test(text) for test in tests)


def _predicate(kind: bytes, word: bytes, nocase: bool) -> Callable[[bytes], object]:
    if kind == b"GLOB":
        return glob(word, nocase=nocase)
    if kind == b"RE":
        if not word:
            raise ReplyError("ERR regular expression is empty")
        return regex(word, nocase=nocase).search
    if nocase:
        test = _predicate(kind, word.lower(), False)
        return lambda text: test(text.lower())
    return word.__eq__ if kind == b"EXACT" else lambda text: text.find(word) >= 0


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
def argrep(ctx: Context, words: list[bytes]) -> list[Any]:
    """Returns the indexes of the elements in a range that equal or contain a string, or match a glob or a POSIX
    extended regular expression. `-` and `+` stand for the ends of the array."""
    bounds = [0 if word == b"-" else None if word == b"+" else parse_index(word) for word in words[2:4]]
    search = _Search(words[4:])
    held = read_array(ctx, words[1])
    start, end = (held.length - 1 if bound is None else bound for bound in bounds)
    matches = search.matcher()
    found = islice((item for item in held.items(start, end) if matches(item[1])), search.limit)
    return [[index_reply(index), text] if search.with_values else index_reply(index) for index, text in found]
