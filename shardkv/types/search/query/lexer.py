"""The tokens of a query. Punctuation without a meaning separates words, like blanks."""

import re
from collections import deque
from functools import cache
from typing import Final, NamedTuple

from shardkv.errors import ReplyError

from ..arguments import Steps, shown
from ..tables.loops import untracked

MAX_TOKENS: Final = 100_000
MAX_BYTES: Final = 4 << 20
#: Of a word or a pattern without quotes.
MAX_TOKEN_BYTES: Final = 1 << 16
#: In a quoted text or a parameter.
MAX_ESCAPES: Final = MAX_TOKEN_BYTES // 2
#: Of the values of parameters, each as often as it is used. Vectors do not count.
MAX_PARAMETER_BYTES: Final = 4 * MAX_BYTES
TOKENS_PER_SLICE: Final = 128
#: Reading this many bytes takes as long as reading a token.
_BYTES_PER_TOKEN: Final = 16

_ESCAPE: Final = re.compile(rb"\\([!-/:-@\[-`{-~\s])")
_LETTER: Final = rb"(?:[\w\x80-\xff]|\\[!-/:-@\[-`{-~\s])"
#: A match ends just beyond those limits, so that none takes long.
_BOUND: Final = MAX_TOKEN_BYTES + 2
_WORD: Final = rb"%b{1,%d}+" % (_LETTER, _BOUND)
_BLANKS: Final = rb"[\x00-\x20#&,/?^`\x7f]*+"


def _quoted(quote: bytes, least: int = 0) -> bytes:
    character = rb"(?:[^%b\\]++|\\.)" % quote
    return rb"%b%b{%d,%d}+(?:%b|(?=%b))" % (quote, character, least, _BOUND, quote, character)


_QUOTED: Final = _quoted(b'"') + b"|" + _quoted(b"'")


@cache
def _pattern(modern: bool) -> re.Pattern[bytes]:
    """The tokens of dialect 1, or of the later ones. Where two match, the longer one stands first."""
    if modern:
        digits = rb"[-+]?(?:(?:\d++\.?\d*+|\.\d++)(?:[eE][-+]?\d++)?|(?i:inf(?:inity)?))"
    else:
        digits = rb"-?\d++(?:\.\d++)?(?:[eE]-?\d++)?|[-+]?inf"
    # A number that a word continues is part of that word, unless it has a sign or a point.
    number = rb"(?:(?=[-+.]|\d++\.%b)(?>%b)|(?>%b)(?!%b))" % (b"" if modern else rb"\d", digits, digits, _LETTER)
    number = rb"(?![-+]?(?i:inf)(?!inity)%b)%b" % (_LETTER, number)  # -info negates a word
    core = rb"(?:%b|\$%b|%b%b)" % (number, _WORD, _WORD, b"|" + _QUOTED if modern else b"")
    kinds = {
        b"MARK": rb"[|(){}\[\]:;~%]",  # No other token starts like these two kinds, which are the most frequent.
        b"FIELD": b"@" + _WORD,
        b"WILDCARD": b"w" + _quoted(b"'", 1) if modern else rb"(?!)",
        b"INFIX": rb"\*%b\*" % core,
        b"SUFFIX": rb"\*%b" % core,
        b"PREFIX": rb"%b\*" % core,
        b"NUMBER": number,
        b"WORD": _WORD,
        b"PARAM": rb"\$" + _WORD,
        b"QUOTED": _QUOTED if modern else rb"(?!)",
        b"SIGN": rb'=>|[-*"]' + (rb"|\+(?=\$)" if modern else b""),
        b"COMPARISON": rb"[=!<>]=?" if modern else rb"(?!)",
        b"SKIPPED": rb".|\Z",
    }
    return re.compile(b"%b(?:%b)" % (_BLANKS, b"|".join(b"(?P<%b>%b)" % kind for kind in kinds.items())), re.DOTALL)


#: How many bytes at the start and at the end of a token are not part of its text.
_MARGINS: Final = {
    "WILDCARD": (2, 1),
    "INFIX": (1, 1),
    "SUFFIX": (1, 0),
    "PREFIX": (0, 1),
    "FIELD": (1, 0),
    "PARAM": (1, 0),
    "QUOTED": (1, 1),
}

COMPARISONS: Final = ("==", "!=", "<", "<=", ">", ">=")
#: After other tokens these signs only separate words.
_BEFORE_COMPARISON: Final = ("FIELD", *COMPARISONS)


class Token(NamedTuple):
    """``kind`` is the sign itself for punctuation, whose ``text`` is that of the last word: errors quote it."""

    kind: str
    text: bytes
    offset: int


def unescape(text: bytes) -> bytes:
    """The text without the backslashes before punctuation and blanks."""
    if b"\\" not in text:
        return text
    _check_escapes(text)
    return b"".join(_ESCAPE.split(text))


def _check_escapes(text: bytes) -> None:
    if text.count(b"\\") - text.count(b"\\\\") > MAX_ESCAPES:
        raise ReplyError(f"Syntax error: a quoted text or a parameter is limited to {MAX_ESCAPES} escapes")


def _token(match: re.Match[bytes], previous: Token) -> Token | None:
    kind = match.lastgroup or ""
    text, offset = match[kind], match.start(kind)
    if kind == "SKIPPED" or (kind == "COMPARISON" and previous.kind not in _BEFORE_COMPARISON):
        return None
    if kind in ("MARK", "SIGN", "COMPARISON"):
        return Token(text.decode(), previous.text, offset)
    start, end = _MARGINS.get(kind, (0, 0))
    if len(text) > MAX_TOKEN_BYTES:
        if not text.lstrip(b"*").startswith((b'"', b"'", b"w'")):
            raise ReplyError(f"Syntax error at offset {offset}: a word is limited to {MAX_TOKEN_BYTES} bytes")
        _check_escapes(text)
    return Token(kind, text[start : len(text) - end], offset)


class Tokens:
    """A position in the tokens of a query, and its parameters. The last token is END."""

    def __init__(self, dialect: int, params: dict[bytes, bytes]) -> None:
        self.modern = dialect > 1
        self._params = params
        self._parameter_bytes = 0
        self._unread: deque[Token] = deque()
        self._count = 0
        self._work = 0  #: since the last pause, in tokens

    def read(self, query: bytes) -> Steps[None]:
        """Cut a query into tokens, before anything else."""
        if len(query) > MAX_BYTES:
            raise ReplyError(f"Syntax error at offset {MAX_BYTES}: a query is limited to {MAX_BYTES} bytes")
        last = Token("", b"", 0)
        for match in _pattern(self.modern).finditer(query):
            if token := _token(match, last):
                self._unread.append(last := untracked(token))
                if len(self._unread) > MAX_TOKENS:
                    break  # ``take`` refuses the last
            self._work += 1 + (match.end() - match.start()) // _BYTES_PER_TOKEN
            if self.pause_is_due():
                yield
        self.next = self.after_next = self._end = Token("END", last.text, last.offset)
        self.take()
        self.take()

    def count(self, tokens: int, offset: int) -> None:
        """Count tokens against the limit."""
        self._count += tokens
        if self._count > MAX_TOKENS:
            raise ReplyError(f"Syntax error at offset {offset}: a query is limited to {MAX_TOKENS} tokens")

    def pause_is_due(self) -> bool:
        """Whether a slice's worth of tokens was read since this was last true."""
        if self._work < TOKENS_PER_SLICE:
            return False
        self._work = 0
        return True

    def take(self, *kinds: str) -> Token:
        """Consume a token, which must be of one of these kinds, if any are given."""
        token = self.next
        if kinds and token.kind not in kinds:
            raise self.error()
        self.next, self.after_next = self.after_next, self._unread.popleft() if self._unread else self._end
        self.count(self.after_next is not self._end, self.after_next.offset)
        self._work += 1 + len(token.text) // _BYTES_PER_TOKEN
        return token

    def accept(self, kind: str) -> bool:
        """Consume the next token if it is of this kind."""
        return self.next.kind == kind and bool(self.take())

    def value(self, *kinds: str) -> bytes:
        """Consume a token of one of these kinds, or a parameter. Returns its text or value."""
        if self.modern and self.next.kind == "PARAM":
            return self.text_parameter(self.take().text)
        return unescape(self.take(*kinds).text)

    def word(self, *kinds: str) -> bytes:
        """``value`` for a word or tag. As in Redis, a parameter may escape punctuation, though it need not."""
        return unescape(self.value(*kinds)) if self.next.kind == "PARAM" else self.value(*kinds)

    def parameter(self, name: bytes) -> bytes:
        """The value of a parameter. It is data, and never read as syntax."""
        if name not in self._params:
            raise ReplyError(f"No such parameter `{shown(name)}`")
        return self._params[name]

    def text_parameter(self, name: bytes) -> bytes:
        """``parameter`` for a value that is read as text."""
        value = self.parameter(name)
        self._work += len(value) // _BYTES_PER_TOKEN
        self._parameter_bytes += len(value)
        if self._parameter_bytes > MAX_PARAMETER_BYTES:
            raise ReplyError(f"A query is limited to {MAX_PARAMETER_BYTES} bytes with its parameters filled in")
        return value

    def error(self, token: Token | None = None, expected: str = "") -> ReplyError:
        """A syntax error at a token, by default the next one."""
        token = token or self.next
        return ReplyError(
            f"Syntax error{expected and ': '}{expected} at offset {token.offset} near {shown(token.text)}"
        )
