"""Parses POSIX extended regular expressions over bytes, with the extensions that ARGREP accepts in Redis.

Extensions: ``\\d \\s \\w`` and their negations, ``\\b \\B \\< \\>``, ``\\n \\t \\xHH``, ``\\Q...\\E``, ``(?i)``,
``(?:...)`` and lazy repetition. There are no backreferences.
"""

import re
import string
from typing import Any, Final

from ..errors import ReplyError

#: ("byte", set), ("assert", sign), ("sequence", trees), ("choice", trees) or ("repeat", tree, least, most or None)
type Tree = tuple[Any, ...]

_MAX_REPEAT: Final = 255
_MAX_DEPTH: Final = 100
_ANY: Final = frozenset(range(256))
_CLASSES: Final = {
    name: frozenset(members.encode())
    for name, members in {
        b"alnum": string.ascii_letters + string.digits,
        b"alpha": string.ascii_letters,
        b"blank": " \t",
        b"cntrl": "".join(map(chr, (*range(32), 127))),
        b"digit": string.digits,
        b"graph": string.printable.strip(),
        b"lower": string.ascii_lowercase,
        b"print": string.printable.strip() + " ",
        b"punct": string.punctuation,
        b"space": string.whitespace,
        b"upper": string.ascii_uppercase,
        b"xdigit": string.hexdigits,
    }.items()
}
WORD: Final = _CLASSES[b"alnum"] | {ord("_")}
_SHORTHANDS: Final = {b"d": _CLASSES[b"digit"], b"s": _CLASSES[b"space"], b"w": WORD}
_CONTROLS: Final = {b"a": b"\a", b"e": b"\x1b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t"}
_REPEATS: Final = {b"*": (0, None), b"+": (1, None), b"?": (0, 1)}


def invalid(reason: str) -> ReplyError:
    """The error for a pattern that cannot be used."""
    return ReplyError(f"ERR invalid regular expression: {reason}")


def parse(pattern: bytes, *, nocase: bool) -> Tree:
    """The syntax tree of a pattern. Raises ReplyError."""
    return _Parser(pattern, nocase).choice()


class _Parser:
    def __init__(self, pattern: bytes, nocase: bool) -> None:
        self._rest = pattern
        self._nocase = nocase
        self._depth = 0

    def _take(self, token: bytes) -> re.Match[bytes] | None:
        found = re.match(token, self._rest, re.DOTALL)
        if found:
            self._rest = self._rest[found.end() :]
        return found

    def _next(self) -> bytes:
        first, self._rest = self._rest[:1], self._rest[1:]
        return first

    def choice(self) -> Tree:
        """Alternatives, up to the end of the pattern or of the open group."""
        branches: list[list[Tree]] = [[]]
        while self._rest and not (self._depth and self._rest.startswith(b")")):
            if self._take(rb"\|"):
                branches.append([])
            elif quoted := self._take(rb"\\Q(.*?)(?:\\E|\Z)"):
                self._rest = b"".join(b"\\x%02x" % byte for byte in quoted[1]) + self._rest
            else:
                branches[-1].append(self._repeated(self._atom()))
        return "choice", [("sequence", branch) for branch in branches]

    def _repeated(self, tree: Tree) -> Tree:
        for _ in range(_MAX_DEPTH):
            if not (sign := self._take(rb"[*+?{]")):
                return tree
            tree = ("repeat", tree, *(_REPEATS.get(sign[0]) or self._bounds()))
            if not self._take(rb"\?") and self._take(rb"[*+]"):  # lazy or not, the same texts match
                break
        raise invalid("Invalid use of repetition operators")

    def _bounds(self) -> tuple[int, int | None]:
        found = self._take(rb"(?!})(\d*)(,?)(\d*)}")
        if not found:
            raise invalid("Invalid contents of {}" if self._rest else "Missing '}'")
        least = int(found[1] or 0)
        most = int(found[3]) if found[3] else None if found[2] else least
        if most is not None and least > most:
            raise invalid("Invalid contents of {}")
        if (most or least) > _MAX_REPEAT:
            raise invalid(f"Maximum repetition in {{}} larger than {_MAX_REPEAT}")
        return least, most

    def _atom(self) -> Tree:
        if self._rest[0] in b"*+?{":
            return "sequence", []
        first = self._next()
        if first == b"(":
            return self._group()
        if first == b"[":
            return self._bracket()
        if first == b"\\":
            return self._escape()
        if first in b"^$":
            return "assert", first
        return "byte", _ANY if first == b"." else self._folded(first)

    def _folded(self, members: bytes) -> frozenset[int]:
        return frozenset(members + members.swapcase() if self._nocase else members)

    def _group(self) -> Tree:
        nocase = self._nocase
        if self._take(rb"\?"):
            flags = self._take(rb"(-?i)?([:)])")
            if not flags:
                raise invalid("Invalid regexp")
            self._nocase = flags[1] == b"i" if flags[1] else nocase
            if flags[2] == b")":
                return "sequence", []
        self._depth += 1
        if self._depth > _MAX_DEPTH:
            raise invalid(f"More than {_MAX_DEPTH} nested groups")
        tree = self.choice()
        if not self._next():
            raise invalid("Missing ')'")
        self._depth -= 1
        self._nocase = nocase
        return tree

    def _escape(self) -> Tree:
        if code := self._take(rb"x(?:{([0-9a-fA-F]{1,2})}|([0-9a-fA-F]{0,2}))"):
            return "byte", self._folded(bytes((int(code[1] or code[2] or b"0", 16),)))
        sign = self._next()
        if not sign:
            raise invalid("Trailing backslash")
        if sign.isdigit():
            raise ReplyError("ERR regular expression backreferences are not supported")
        if sign in b"bB<>":
            return "assert", sign
        if members := _SHORTHANDS.get(sign.lower()):
            return "byte", members if sign.islower() else _ANY - members
        return "byte", self._folded(_CONTROLS.get(sign, sign))

    def _bracket(self) -> Tree:
        negated = self._take(rb"\^")
        members = self._bracket_item()  # a leading ] stands for itself
        while not self._take(rb"]"):
            members += self._bracket_item()
        return "byte", _ANY - self._folded(members) if negated else self._folded(members)

    def _bracket_item(self) -> bytes:
        if not self._rest:
            raise invalid("Missing ']'")
        if span := self._take(rb"(.)-([^]])"):
            if span[1] > span[2]:
                raise invalid("Invalid character range")
            return bytes(range(ord(span[1]), ord(span[2]) + 1))
        if self._take(rb"\[[.=]"):
            raise invalid("Unknown collating element")
        if named := self._take(rb"\[:(?:(\w*):])?"):
            if named[1] not in _CLASSES:
                raise invalid("Unknown character class name")
            return bytes(_CLASSES[named[1]])
        return self._next()
