"""Turns JSON text into a stored value, page by page, with RedisJSON's error messages.

``compacting`` and msgspec do nearly all the work, on a short text whole and on a long one in runs of members.
``_Parser`` walks the structure between those runs, and reads token by token what they refuse.
"""

from collections.abc import Callable
from math import isinf
from typing import Final

from ...errors import ReplyError
from ...extensions import is_compiled
from .access import depth_of, leaves, text_of
from .building import Builder
from .codec import INT64, dumps, pattern, rewritten
from .nodes import ARRAY, AT_ONCE, CONTAINERS, ENCLOSE, MAX_VALUE_DEPTH, NUMBERS, OBJECT, PAGE, STRING, Node, Steps
from .scanning import is_ordinary, run_end, string_end

NOT_UTF8: Final = "Couldn't parse as UTF-8 string"
#: Bytes of a string in one page, and bytes that are scanned for line ends in one step.
_STRING_PAGE: Final = 16 * 1024
_SCAN: Final = 256 * 1024
_WORDS: Final = {word[0]: word for word in (b"true", b"false", b"null")}
_CHARACTERS: Final = (
    rb'(?:[^"\\\x00-\x1f]++|\\["\\/bfnrt]'
    rb"|\\u(?i:(?!d[89a-f])[0-9a-f]{4})|\\u(?i:d[89ab][0-9a-f]{2})\\u(?i:d[c-f][0-9a-f]{2}))*"
)
_END: Final = -1

# Compiled shortcuts.
_compacted: Callable[[bytes, int], bytes | None] | None = None
_paged: Callable[[bytes], Node] | None = None
if is_compiled(".compacting", __package__) and is_compiled(".paging", __package__):
    from .compacting import compacted
    from .paging import paged

    _compacted, _paged = compacted, paged


class _Invalid(Exception):
    """A syntax error. The arguments are its description and the offset after the wrong byte."""


def utf8(word: bytes) -> str:
    """An argument as text."""
    try:
        return word.decode()
    except UnicodeDecodeError:
        raise ReplyError(NOT_UTF8) from None


def _compact(text: bytes, max_depth: int) -> bytes | None:
    """The compact form of a valid text; None if it has to be read token by token."""
    if _compacted and (compact := _compacted(text, max_depth)):
        return compact
    return rewritten(text) if is_ordinary(text, max_depth) else None


def is_shallow(node: Node, max_depth: int) -> bool:
    """Whether a value has at most so many levels of nesting; a scalar has none."""
    if node[0] not in CONTAINERS:
        return max_depth >= 0
    if isinstance(node, bytes):
        few_brackets = node.count(b"[") + node.count(b"{") <= max_depth
        return few_brackets or bool(_compacted and _compacted(node, max(0, max_depth))) or depth_of(node) <= max_depth
    return all(
        is_shallow(leaf, max_depth) if isinstance(leaf, bytes) else is_shallow(leaf.value, max_depth - 1)
        for leaf in leaves(node)
    )


def parse_at_once(text: bytes, max_depth: int = MAX_VALUE_DEPTH) -> Node | None:
    """The value of a valid text that is short enough to need no pause; None if it needs ``parse``."""
    compact = _compact(text, max_depth) if len(text) <= (AT_ONCE if _paged else PAGE) else None
    return _paged(compact) if _paged and compact else compact


def parse(text: bytes, *, max_depth: int = MAX_VALUE_DEPTH, prefix: str = "", lenient: bool = False) -> Steps[Node]:
    """The value of a JSON text. ``prefix`` starts syntax errors. ``lenient`` ignores what follows the value."""
    node = parse_at_once(text, max_depth)
    if node is not None:
        return node
    parser = _Parser(text)
    try:
        node = yield from parser.value(max_depth)
        if not lenient and parser.peek() != _END:
            raise parser.unexpected("trailing characters")
    except _Invalid as invalid:
        problem, offset = invalid.args
    else:
        return node
    if len(text) <= _SCAN:
        utf8(text)
    line, line_start = 1, 0
    for start in range(0, offset, _SCAN):
        stop = min(start + _SCAN, offset)
        line += text.count(b"\n", start, stop)
        line_start = text.rfind(b"\n", start, stop) + 1 or line_start
        yield
    raise ReplyError(f"{prefix}{problem} at line {line} column {offset - line_start}")


class _Parser:
    """A position in a text. Each level of nesting takes one generator."""

    __slots__ = ("at", "text")

    def __init__(self, text: bytes) -> None:
        self.text = text
        self.at = 0

    def peek(self) -> int:
        """Skips white space and returns the next byte."""
        if self.text[self.at : self.at + 1].isspace():
            self._take(rb"[ \t\r\n]*")
        return self.text[self.at] if self.at < len(self.text) else _END

    def unexpected(self, problem: str, within: str = "a value") -> _Invalid:
        if self.at >= len(self.text):
            return _Invalid(f"EOF while parsing {within}", len(self.text))
        return _Invalid(problem, self.at + 1)

    def value(self, depth: int) -> Steps[Node]:
        first = self.peek()
        if first == STRING:
            return self._string()
        if first == _END or first not in CONTAINERS:
            return self._scalar(first)
        if not depth:
            raise self.unexpected("recursion limit exceeded")
        return self._container(first, depth)

    def _take(self, source: bytes) -> bytes:
        found = pattern(source).match(self.text, self.at)
        if found is None:
            return b""
        self.at = found.end()
        return found[0]

    def _container(self, kind: int, depth: int) -> Steps[Node]:
        builder, text, enclose = Builder(kind), self.text, ENCLOSE[kind]
        closer, within = enclose[-1], "a list" if kind == ARRAY else "an object"
        self.at = tried = self.at + 1
        if self.peek() == _END:
            raise self.unexpected("", within)
        more = self.peek() != closer
        while more:
            page = None
            if self.at >= tried and (tried := run_end(text, self.at)) > self.at:
                page = _compact(enclose % text[self.at : tried], depth)
            if page is not None:
                builder.add_leaf(page)
                self.at = tried
            else:
                name = (yield from self._name()) if kind == OBJECT else b""
                builder.add((yield from self.value(depth - 1)), name)
            more = self._comma(closer, within)
            yield
        self.at += 1
        return (yield from builder.result())

    def _comma(self, closer: int, within: str) -> bool:
        """Whether another member follows."""
        following = self.peek()
        if following == closer:
            return False
        if following != ord(","):
            raise self.unexpected(f"expected `,` or `{closer:c}`", within)
        self.at += 1
        if self.peek() == closer:
            raise self.unexpected("trailing comma")
        return True

    def _name(self) -> Steps[bytes]:
        if self.peek() != STRING:
            raise self.unexpected("key must be a string")
        name = yield from self._string()
        if self.peek() != ord(":"):
            raise self.unexpected("expected `:`", "an object")
        self.at += 1
        return text_of(name)

    def _scalar(self, first: int) -> Steps[Node]:
        yield from ()
        if first != _END and first in NUMBERS:
            return self._number()
        if first not in _WORDS:
            raise self.unexpected("expected value")
        for letter in _WORDS[first]:
            if self.at == len(self.text) or self.text[self.at] != letter:
                raise self.unexpected("expected ident")
            self.at += 1
        return _WORDS[first]

    def _number(self) -> bytes:
        start = self.at
        self._take(rb"-")
        if not self._take(rb"0|[1-9][0-9]*") or self.text[self.at : self.at + 1].isdigit():
            raise self.unexpected("invalid number")
        integer_end = self.at
        for mark in (rb"\.", rb"[eE][-+]?"):
            if self._take(mark) and not self._take(rb"[0-9]+"):
                raise self.unexpected("invalid number")
        digits = self.text[start : self.at]
        if self.at == integer_end and len(digits) <= 20 and digits != b"-0" and -INT64 <= int(digits) < 2 * INT64:
            return digits
        if isinf(value := float(digits)):
            raise _Invalid("number out of range", self.at)
        return dumps(value)

    def _string(self) -> Steps[Node]:
        self.at += 1
        page = self._string_page()
        if len(page) <= PAGE and self._take(b'"'):
            return page
        builder = Builder(STRING)
        builder.add_leaf(page)
        while not self._take(b'"'):
            builder.add_leaf(self._string_page())
            yield
        return (yield from builder.result())

    def _string_page(self) -> bytes:
        """The next characters of a string as a string of their own."""
        text, start = self.text, self.at
        if start == len(text):
            raise self.unexpected("", "a string")
        end = string_end(text, start, min(start + _STRING_PAGE, len(text)))
        for _ in range(3):  # back to the first byte of a character
            end -= end < len(text) and text[end] & 0xC0 == 0x80
        page = _compact(b'"%b"' % text[start:end], 0)
        if page is None:  # an escape was cut, or there is an error
            valid = pattern(_CHARACTERS).match(text, start, end)
            if valid is None or (end := valid.end()) == start:
                raise self._bad_character()
            page = _compact(b'"%b"' % text[start:end], 0)
            if page is None:
                raise ReplyError(NOT_UTF8)
        self.at = end
        return page

    def _bad_character(self) -> _Invalid:
        if not self._take(rb"\\"):
            return self.unexpected(r"control character (\u0000-\u001F) found while parsing a string")
        if not self._take(b"u"):
            return self.unexpected("invalid escape", "a string")
        if self._hex_escape() < 0xDC00:
            if not self._take(rb"\\") or not self._take(b"u"):
                return self.unexpected("unexpected end of hex escape", "a string")
            self._hex_escape()
        return _Invalid("lone leading surrogate in hex escape", self.at)

    def _hex_escape(self) -> int:
        if self.at + 4 > len(self.text):
            self.at = len(self.text)
        digits = self._take(rb"[0-9a-fA-F]{1,4}")
        if len(digits) < 4:
            raise self.unexpected("invalid escape", "a string")
        return int(digits, 16)
