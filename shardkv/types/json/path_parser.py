"""Parses JSONPath as RedisJSON accepts it. An error lists what could have followed at the furthest position reached."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from math import isinf
from typing import Final, NamedTuple

from ...errors import ReplyError
from .codec import INT64, dumps, pattern
from .expressions import Arithmetic, Call, Operand, Relative
from .filters import Comparison, Condition, Filter, Negation, Test
from .nodes import Steps
from .selectors import Descendants, Keys, Query, Selector, Slice, Wildcard

MAX_LENGTH: Final = 32 * 1024
MAX_NESTING: Final = 64
#: Bytes of a path that are read between two pauses.
_SLICE: Final = 256

_NAME: Final = rb"[-A-Za-z0-9_`+#%$^/:]+"
_EARLIER_NAME: Final = rb"[-A-Za-z0-9_`+#%$^/:~]+"
_FUNCTION: Final = rb"[A-Za-z]\w* *\("
_WORD_OPERATOR: Final = rb"(?:n?in|subsetof|anyof|noneof|size(?:of)?|empty)\b"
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


class Parsed(NamedTuple):
    """A compiled path."""

    expression: Operand  #: a query, unless the path is a projection
    is_extended: bool  #: Redis before 8.10 refuses it, or could find other matches


def parse_path(text: bytes, *, earlier: bool = False) -> Steps[Parsed]:
    """Compile a JSONPath in UTF-8. ``earlier``: by the grammar of Redis before 8.10."""
    if len(text) > MAX_LENGTH:
        raise ReplyError(f"ERR the path is longer than {MAX_LENGTH} bytes")
    parser = _Parser(text, earlier)
    first = None
    if parser.take_root():
        first = yield from parser.methods(Query((yield from parser.selectors([]))))
    expression = yield from parser.expression("operand", first)
    parser.require(rb"\Z", "end")
    return Parsed(expression, parser.is_extended)


class _Parser:
    """Recursive descent. Spaces may stand between any two tokens."""

    def __init__(self, text: bytes, earlier: bool) -> None:
        self._text = text
        self._earlier = earlier
        self.is_extended = False
        self._at = self._paused_at = 0
        self._nesting = 0
        self._furthest = 0
        self._expected: set[str] = set()

    def take_root(self) -> bool:
        return self._take(rb"\$") is not None

    def require(self, source: bytes, label: str = "") -> bytes:
        token = self._take(source, label)
        if token is None:
            raise self._error()
        return token

    def _may_pause(self) -> bool:
        due = self._at - self._paused_at >= _SLICE
        if due:
            self._paused_at = self._at
        return due

    def selectors(self, found: list[Selector], label: str = "descent") -> Steps[list[Selector]]:
        while True:
            if self._may_pause():
                yield
            if self._take(rb"\.\.", "descent" if found else label):
                following = yield from self._after_dot()
                found += Descendants(following), following
            elif self._take(rb"\.(?! *%b)" % _FUNCTION):
                found.append((yield from self._after_dot()))
            elif self._take(rb"\["):
                found.append((yield from self._bracket()))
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

    def _after_dot(self) -> Steps[Selector]:
        if selector := self._bare("name", "wildcard"):
            return selector
        self.require(rb"\[")
        return (yield from self._bracket())

    def _bare(self, name_label: str = "", wildcard_label: str = "") -> Selector | None:
        if name := self._take(_EARLIER_NAME if self._earlier else _NAME, name_label):
            return Keys([b'"%b"' % name])
        return Wildcard() if self._take(rb"\*", wildcard_label) else None

    def _bracket(self) -> Steps[Selector]:
        selector: Selector
        if self._take(b"(?=(?:%b)? *:)" % _INTEGER, "slice") is not None:
            selector = self._slice()
        elif index := self._take(_INTEGER, "index"):
            selector = Keys((yield from self._list(_index, index, _INTEGER, "index")))
        elif name := self._take(_QUOTED, "names"):
            selector = Keys((yield from self._list(_string, name, _QUOTED)))
        elif self._take(rb"\*", "wildcard"):
            selector = Wildcard()
        else:
            self.require(rb"\?")
            selector = yield from self._filter()
        self.require(rb"\]")
        return selector

    def _list[T](self, convert: Callable[[bytes], T], first: bytes, source: bytes, label: str = "") -> Steps[list[T]]:
        keys = [convert(first)]
        while self._take(b","):
            keys.append(convert(self.require(source, label)))
            if self._may_pause():
                yield
        return keys

    def _slice(self) -> Slice:
        start = self._take(_INTEGER, "index")
        self.require(b":")
        stop = self._take(_INTEGER, "index")
        step = self._take(b":") and self._take(rb"[1-9][0-9]*", "step")
        return Slice(slice(*(_index(token) if token else None for token in (start, stop, step))))

    @contextmanager
    def _nested(self) -> Iterator[None]:
        outer = self._nesting
        self._deepen()
        yield
        self._nesting = outer

    def _deepen(self) -> None:
        self._nesting += 1
        if self._nesting > MAX_NESTING:
            raise ReplyError(f"ERR the path has more than {MAX_NESTING} levels of filters and parentheses")

    def _take_extension(self, source: bytes) -> bytes | None:
        """A token that only Redis 8.10 has."""
        token = None if self._earlier else self._take(source)
        self.is_extended |= token is not None
        return token

    def _filter(self) -> Steps[Filter]:
        with self._nested():
            alternatives = [[(yield from self._condition())]]
            while junction := self._take(rb"&&|\|\|", "junction"):
                if junction == b"||":
                    alternatives.append([])
                alternatives[-1].append((yield from self._condition()))
        return Filter(alternatives)

    def _condition(self) -> Steps[Condition]:
        if negations := self._take_extension(rb"![ !]*"):
            condition = yield from self._condition()
            return Negation(condition) if negations.count(b"!") % 2 else condition
        first = None
        if self._take(rb"\("):
            inner = yield from self._filter()
            self.require(rb"\)")
            if self._earlier or (first := inner.operand) is None:
                return inner
        left = yield from self.expression("condition", first)
        sign = self._take(rb"[<>]=?|[=!]=|=~", "operator") or self._take_extension(_WORD_OPERATOR)
        self.is_extended |= first is not None and sign is not None
        if sign:
            return Comparison(sign, left, (yield from self.expression("operand")))
        self.is_extended |= left == b"false"
        return Test(b"true" if self._earlier and left == b"false" else left)

    def expression(self, label: str, first: Operand | None = None) -> Steps[Operand]:
        """A sum of products. ``first``: its first factor, if that has been read."""
        left, rest = (yield from self._product(label, first)), []
        while sign := self._take_extension(rb"[-+]"):
            rest.append((sign, (yield from self._product("operand", None))))
        return Arithmetic(left, rest) if rest else left

    def _product(self, label: str, first: Operand | None) -> Steps[Operand]:
        left, rest = first or (yield from self._factor(label)), []
        while sign := self._take_extension(rb"[*/%]"):
            rest.append((sign, (yield from self._factor("operand"))))
        return Arithmetic(left, rest) if rest else left

    def _factor(self, label: str) -> Steps[Operand]:
        if self._may_pause():
            yield
        sign = self._take_extension(rb"-(?![0-9])|\+")
        if self._take_extension(rb"\("):
            with self._nested():
                operand = yield from self.expression(label)
            self.require(rb"\)")
        else:
            operand = yield from self.methods((yield from self._term(label)))
        return Arithmetic(operand, [(b"*", sign.strip(b"+") + b"1")]) if sign else operand

    def methods(self, receiver: Operand) -> Steps[Operand]:
        """The receiver with the ``~`` or the calls that follow it."""
        if self._take_extension(b"~"):
            return Call(b"keys", receiver)
        outer = self._nesting
        while method := self._take_extension(rb"\. *" + _FUNCTION):
            self._deepen()
            arguments = yield from self._items(rb"\)", partial(self.expression, "operand"))
            receiver = Call(method.strip(b". ("), receiver, *arguments)
        self._nesting = outer
        return receiver

    def _term(self, label: str) -> Steps[Operand]:
        if start := self._take(rb"[@$]"):
            is_operator = not self._earlier and self._take(b"(?=%b)" % _WORD_OPERATOR) is not None
            first = None if is_operator else self._bare()
            selectors = yield from self.selectors([first] if first else [], "selectors")
            query = Relative(selectors) if start == b"@" else Query(selectors)
            self.is_extended |= query.location is None
            # Before 8.10, several matches counted as none.
            return Call(b"value", query) if self._earlier and query.location is None else query
        if function := self._take_extension(_FUNCTION):
            return Call(function.strip(b" ("), *(yield from self._items(rb"\)", partial(self._term, "operand"))))
        return (yield from self._literal(label))

    def _literal(self, label: str = "operand") -> Steps[bytes]:
        if digits := self._take(_INTEGER + rb"(?:\.[0-9]+)?"):
            return _number(digits)
        if quoted := self._take(_QUOTED):
            return _string(quoted)
        if self._take_extension(rb"\["):
            return b"[%b]" % b",".join((yield from self._items(rb"\]", self._literal)))
        if self._take_extension(rb"\{"):
            members = dict((yield from self._items(rb"\}", self._member)))
            return b"{%b}" % b",".join(map(b":".join, members.items()))
        return self.require(b"true|false|null", label)

    def _member(self) -> Steps[tuple[bytes, bytes]]:
        name = _string(self.require(_QUOTED, "name"))
        self.require(b":")
        return name, (yield from self._literal())

    def _items[T](self, end: bytes, item: Callable[[], Steps[T]]) -> Steps[list[T]]:
        """Items between commas, up to a closing bracket."""
        if self._take(end):
            return []
        with self._nested():
            items = [(yield from item())]
            while self._take(b","):
                items.append((yield from item()))
                if self._may_pause():
                    yield
        self.require(end)
        return items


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
