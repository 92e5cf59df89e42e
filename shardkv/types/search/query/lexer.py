"""The tokens of a query. Punctuation without a meaning separates words, like blanks."""

from __future__ import annotations

import re
from functools import cache
from typing import Final, NamedTuple

from shardkv.errors import ReplyError

from ..arguments import shown

MAX_TOKENS: Final = 100_000
MAX_BYTES: Final = 4 << 20
TOKENS_PER_SLICE: Final = 128

_ESCAPE: Final = re.compile(rb"\\([!-/:-@\[-`{-~\s])")
_LETTER: Final = rb"(?:[\w\x80-\xff]|\\[!-/:-@\[-`{-~\s])"
_WORD: Final = _LETTER + rb"++"
_QUOTED: Final = rb""""(?:[^"\\]|\\.)*+"|'(?:[^'\\]|\\.)*+'"""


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
        b"WILDCARD": rb"w'(?:[^'\\]|\\.)++'" if modern else rb"(?!)",
        b"INFIX": rb"\*%b\*" % core,
        b"SUFFIX": rb"\*%b" % core,
        b"PREFIX": rb"%b\*" % core,
        b"NUMBER": number,
        b"WORD": _WORD,
        b"FIELD": b"@" + _WORD,
        b"PARAM": rb"\$" + _WORD,
        b"QUOTED": _QUOTED if modern else rb"(?!)",
        b"SIGN": rb"""=>|[-|(){}\[\]:;~*%"]""" + (rb"|\+(?=\$)" if modern else b""),
        b"COMPARISON": rb"[=!<>]=?" if modern else rb"(?!)",
    }
    return re.compile(b"|".join(b"(?P<%b>%b)" % kind for kind in kinds.items()), re.DOTALL)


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
    return _ESCAPE.sub(rb"\1", text) if b"\\" in text else text


class Tokens:
    """A position in the tokens of a query, and its parameters. The last token is END."""

    def __init__(self, query: bytes, dialect: int, params: dict[bytes, bytes]) -> None:
        if len(query) > MAX_BYTES:
            raise ReplyError(f"Syntax error at offset {MAX_BYTES}: a query is limited to {MAX_BYTES} bytes")
        self.modern = dialect > 1
        self._params = params
        self._matches = _pattern(self.modern).finditer(query)
        self._count = self._paused_at = 0
        self.next = self._read(Token("", b"", 0))
        self.after_next = self._read(self.next)

    def _read(self, previous: Token) -> Token:
        match = next(self._matches, None)
        while match is not None and match.lastgroup == "COMPARISON" and previous.kind not in _BEFORE_COMPARISON:
            self.count(1, match.start())
            match = next(self._matches, None)
        if match is None:
            return Token("END", previous.text, previous.offset)
        self.count(1, match.start())
        kind, text = match.lastgroup or "", match[0]
        if kind in ("SIGN", "COMPARISON"):
            return Token(text.decode(), previous.text, match.start())
        start, end = _MARGINS.get(kind, (0, 0))
        return Token(kind, text[start : len(text) - end], match.start())

    def count(self, tokens: int, offset: int) -> None:
        """Count tokens against the limit."""
        self._count += tokens
        if self._count > MAX_TOKENS:
            raise ReplyError(f"Syntax error at offset {offset}: a query is limited to {MAX_TOKENS} tokens")

    def pause_is_due(self) -> bool:
        """Whether a slice's worth of tokens was read since this was last true."""
        if self._count < self._paused_at + TOKENS_PER_SLICE:
            return False
        self._paused_at = self._count
        return True

    def take(self, *kinds: str) -> Token:
        """Consume a token, which must be of one of these kinds, if any are given."""
        token = self.next
        if kinds and token.kind not in kinds:
            raise self.error()
        self.next, self.after_next = self.after_next, self._read(self.after_next)
        return token

    def accept(self, kind: str) -> bool:
        """Consume the next token if it is of this kind."""
        return self.next.kind == kind and bool(self.take())

    def value(self, *kinds: str) -> bytes:
        """Consume a token of one of these kinds, or a parameter. Returns its text or value."""
        if self.modern and self.next.kind == "PARAM":
            return self.parameter(self.take().text)
        return unescape(self.take(*kinds).text)

    def word(self, *kinds: str) -> bytes:
        """``value`` for a word or tag. As in Redis, a parameter may escape punctuation, though it need not."""
        return unescape(self.value(*kinds)) if self.next.kind == "PARAM" else self.value(*kinds)

    def parameter(self, name: bytes) -> bytes:
        """The value of a parameter. It is data, and never read as syntax."""
        if name not in self._params:
            raise ReplyError(f"No such parameter `{shown(name)}`")
        return self._params[name]

    def error(self, token: Token | None = None, expected: str = "") -> ReplyError:
        """A syntax error at a token, by default the next one."""
        token = token or self.next
        return ReplyError(
            f"Syntax error{expected and ': '}{expected} at offset {token.offset} near {shown(token.text)}"
        )
