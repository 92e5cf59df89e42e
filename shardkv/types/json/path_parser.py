"""Parses JSONPath as RedisJSON accepts it. An error lists what could have followed at the furthest position reached."""

from __future__ import annotations

from math import isinf
from typing import Final

from ...errors import ReplyError
from .codec import INT64, dumps, pattern
from .filters import Comparison, Filter, Operand, Relative
from .selectors import Descendants, Keys, Query, Selector, Slice, Wildcard

MAX_LENGTH: Final = 32 * 1024
MAX_NESTING: Final = 64

_NAME: Final = rb"[-A-Za-z0-9_`~+#%$^/:]+"
_INTEGER: Final = rb"-?(?:0|[1-9][0-9]*)"
_QUOTED: Final = rb"""\"(?:[^"\\]|\\["\\])*+"|'(?:[^'\\]|\\['\\])*+'"""

# What Redis calls the tokens, in the order in which it lists them.
_EXPECTED: Final = {
    "end": "EOI",
    "name": "<string>",
    "names": "'<string>[,<string>,...]'",
    "step": "pos_number",
    "index": "'<number>'",
    "slice": "['start:end:steps']",
    "operand": "decimal, from_current, from_root, boolean_true, boolean_false, null",
    "operator": "ge, gt, le, lt, eq, ne, re",
    "condition": "single_filter",
    "junction": "and, or",
    "wildcard": "'*'",
    "descent": "'..'",
    "selectors": "root",
}


def parse_path(text: bytes) -> Query:
    """The query of a path in UTF-8 that starts with ``$``."""
    if len(text) > MAX_LENGTH:
        raise ReplyError(f"ERR the path is longer than {MAX_LENGTH} bytes")
    parser = _Parser(text)
    query = Query(parser.selectors([]))
    parser.require(rb"\Z", "end")
    return query


class _Parser:
    """Recursive descent. Spaces may stand between any two tokens."""

    def __init__(self, text: bytes) -> None:
        self._text = text
        self._at = 1
        self._nesting = 0
        self._furthest = 0
        self._expected: set[str] = set()

    def require(self, source: bytes, label: str = "") -> bytes:
        token = self._take(source, label)
        if token is None:
            raise self._error()
        return token

    def selectors(self, found: list[Selector], label: str = "descent") -> list[Selector]:
        while True:
            if self._take(rb"\.\.", "descent" if found else label):
                following = self._after_dot()
                found += Descendants(following), following
            elif self._take(rb"\."):
                found.append(self._after_dot())
            elif self._take(rb"\["):
                found.append(self._bracket())
            else:
                return found

    def _take(self, source: bytes, label: str = "") -> bytes | None:
        while self._text.startswith(b" ", self._at):
            self._at += 1
        found = pattern(source).match(self._text, self._at)
        if found is not None:
            self._at = found.end()
            return found[0]
        if label:
            if self._at > self._furthest:
                self._furthest, self._expected = self._at, set()
            self._expected.add(label)
        return None

    def _error(self) -> ReplyError:
        before, after = self._text[: self._furthest].decode(), self._text[self._furthest :].decode()
        place = f"{before} ---->>>> {after}" if after else f"{before} <<<<----"
        expected = ", ".join(text for label, text in _EXPECTED.items() if label in self._expected)
        return ReplyError(
            f'Error occurred on position {self._furthest}, "{place}", expected one of the following: {expected}.'
        )

    def _after_dot(self) -> Selector:
        if selector := self._bare("name", "wildcard"):
            return selector
        self.require(rb"\[")
        return self._bracket()

    def _bare(self, name_label: str = "", wildcard_label: str = "") -> Selector | None:
        if name := self._take(_NAME, name_label):
            return Keys([b'"%b"' % name])
        return Wildcard() if self._take(rb"\*", wildcard_label) else None

    def _bracket(self) -> Selector:
        selector: Selector
        if self._take(b"(?=(?:%b)? *:)" % _INTEGER, "slice") is not None:
            selector = self._slice()
        elif index := self._take(_INTEGER, "index"):
            selector = Keys(list(map(_index, self._list(index, _INTEGER, "index"))))
        elif name := self._take(_QUOTED, "names"):
            selector = Keys(list(map(_string, self._list(name, _QUOTED))))
        elif self._take(rb"\*", "wildcard"):
            selector = Wildcard()
        else:
            self.require(rb"\?")
            selector = self._filter()
        self.require(rb"\]")
        return selector

    def _list(self, first: bytes, source: bytes, label: str = "") -> list[bytes]:
        tokens = [first]
        while self._take(b","):
            tokens.append(self.require(source, label))
        return tokens

    def _slice(self) -> Slice:
        start = self._take(_INTEGER, "index")
        self.require(b":")
        stop = self._take(_INTEGER, "index")
        step = self._take(b":") and self._take(rb"[1-9][0-9]*", "step")
        return Slice(slice(*(_index(token) if token else None for token in (start, stop, step))))

    def _filter(self) -> Filter:
        self._nesting += 1
        if self._nesting > MAX_NESTING:
            raise ReplyError(f"ERR the path has more than {MAX_NESTING} levels of filters and parentheses")
        alternatives = [[self._condition()]]
        while junction := self._take(rb"&&|\|\|", "junction"):
            if junction == b"||":
                alternatives.append([])
            alternatives[-1].append(self._condition())
        self._nesting -= 1
        return Filter(alternatives)

    def _condition(self) -> Comparison | Filter:
        if self._take(rb"\("):
            inner = self._filter()
            self.require(rb"\)")
            return inner
        left = self._operand("condition")
        sign = self._take(rb"[<>]=?|[=!]=|=~", "operator")
        return Comparison(sign, left, self._operand("operand")) if sign else Comparison(b"", left)

    def _operand(self, label: str) -> Operand:
        if start := self._take(rb"[@$]"):
            first = self._bare()
            selectors = self.selectors([first] if first else [], "selectors")
            return Relative(selectors) if start == b"@" else Query(selectors)
        if digits := self._take(_INTEGER + rb"(?:\.[0-9]+)?"):
            return _number(digits)
        if quoted := self._take(_QUOTED):
            return _string(quoted)
        return self.require(b"true|false|null", label)


def _index(digits: bytes) -> int:
    """An index or bound. Digits past the 18th are dropped: it is beyond any array without them, too."""
    return int(digits[:18])


def _number(digits: bytes) -> bytes:
    if b"." not in digits and len(digits) <= 20 and -INT64 <= int(digits) < INT64:
        return dumps(int(digits))
    if isinf(float(digits)):
        raise ReplyError("ERR a number in the path is out of range")
    return dumps(float(digits))


def _string(quoted: bytes) -> bytes:
    return dumps(pattern(rb"\\(.)").sub(rb"\1", quoted[1:-1]).decode())
