"""Parses the regular expressions of filters, in the dialect of Redis: no backreferences and no lookaround.

Only the structure is parsed here. What matches a single character (classes, Unicode properties, case folding) and the
assertions are left to the ``regex`` library.
"""

import re
from typing import Final, NamedTuple

import regex

from ...errors import ReplyError

MAX_LENGTH: Final = 1024
MAX_NESTING: Final = 50

_REPEAT: Final = re.compile(r"(?:([*+?])|\{ *([0-9]+) *(?:(,) *([0-9]*) *)?\})\??")
_GROUP: Final = re.compile(r"\((?:\?P?<[^\W\d][\w.\[\]]*>|\?([imsxuU]*)(?:-([imsxuU]+))?([:)])|(?!\?))")
_ESCAPE: Final = r"\\(?:[pPxuU]\{[^}]*\}|[pP].|x..|u.{4}|U.{8}|[adDfnrsStvwW]|[^0-9A-Za-z])"
_CHARACTER: Final = re.compile(_ESCAPE + r"|[^\\*+?{]", re.DOTALL)
_IN_CLASS: Final = re.compile(r"\[\^?\]?|" + _ESCAPE + r"|[^\\]", re.DOTALL)
_ASSERTION: Final = re.compile(r"[$^]|\\[AzbB<>]")
_IGNORED: Final = re.compile(r"(?:\s|#.*)*")
_BRACED_CODE: Final = re.compile(r"\\[xuU]\{([0-9a-fA-F]{1,8})\}")
_BOUNDS: Final = {"*": (0, None), "+": (1, None), "?": (0, 1)}
_ASSERTIONS: Final = {"^": r"\A", "$": r"\Z", r"\z": r"\Z", r"\<": r"\m", r"\>": r"\M"}


class Atom(NamedTuple):
    """One character, or an assertion about the characters on both sides of a position."""

    test: regex.Pattern[str]
    consumes: bool


class Repeat(NamedTuple):
    """An expression that occurs several times."""

    body: Expression
    least: int
    most: int | None


#: A list holds alternatives, each a sequence.
type Expression = Atom | Repeat | list[list[Expression]]


def too_complex() -> ReplyError:
    return ReplyError("ERR the regular expression is too long or too complex")


def parse_regex(source: str) -> Expression | None:
    """The structure of a regular expression, or None if it is invalid."""
    if len(source) > MAX_LENGTH:
        raise too_complex()
    parser = _Parser(source)
    try:
        expression = parser.alternatives(set(), 0)
    except ValueError, OverflowError, regex.error:
        return None
    return expression if parser.at == len(source) else None


class _Parser:
    """Recursive descent. A syntax error is a ValueError."""

    def __init__(self, source: str) -> None:
        self._source = source
        self.at = 0

    def alternatives(self, flags: set[str], depth: int) -> Expression:
        found: list[list[Expression]] = [[]]
        repeats = 0
        while (following := self._peek(flags)) not in ("", ")"):
            if depth + repeats > MAX_NESTING:
                raise too_complex()
            if found[-1] and (repeat := self._take(_REPEAT)):
                found[-1][-1] = _repeated(found[-1][-1], repeat)
                repeats += 1
                continue
            repeats = 0
            if following == "|":
                self.at += 1
                found.append([])
            elif following == "(":
                group = self._require(_GROUP)
                inner = (flags | set(group[1] or "")) - set(group[2] or "")
                if group[3] == ")":
                    flags = inner
                else:
                    found[-1].append(self.alternatives(inner, depth + 1))
                    self._require(_CHARACTER)  # the closing parenthesis
            else:
                found[-1].append(self._atom(following, flags))
        return found

    def _peek(self, flags: set[str]) -> str:
        if "x" in flags:
            self._take(_IGNORED)
        return self._source[self.at : self.at + 1]

    def _take(self, token: re.Pattern[str]) -> re.Match[str] | None:
        found = token.match(self._source, self.at)
        if found:
            self.at = found.end()
        return found

    def _require(self, token: re.Pattern[str]) -> re.Match[str]:
        found = self._take(token)
        if found is None:
            raise ValueError(self.at)
        return found

    def _atom(self, first: str, flags: set[str]) -> Atom:
        if assertion := self._take(_ASSERTION):
            text = assertion[0]
            return Atom(
                regex.compile("(?m)" + text if "m" in flags and text in "^$" else _ASSERTIONS.get(text, text)), False
            )
        text = self._class() if first == "[" else _translated(self._require(_CHARACTER)[0])
        options = "".join(sorted(flags & {"i", "s"}))
        return Atom(regex.compile(f"(?{options}-f:{text})", regex.VERSION1), True)

    def _class(self) -> str:
        text, depth = "", 0
        while depth or not text:
            token = self._require(_IN_CLASS)[0]
            depth += token.startswith("[") - (token == "]")
            if depth > MAX_NESTING:
                raise too_complex()
            text += _translated(token)
        return text


def _translated(token: str) -> str:
    if code := _BRACED_CODE.fullmatch(token):
        return rf"\U{code[1]:0>8}"
    return r"\|" if token == "|" else token


def _repeated(body: Expression, token: re.Match[str]) -> Repeat:
    sign, least, comma, most = token.groups()
    if sign:
        return Repeat(body, *_BOUNDS[sign])
    if most and int(most) < int(least):
        raise ValueError(token[0])
    return Repeat(body, int(least), None if comma and not most else int(most or least))
