"""Glob patterns for CONFIG GET: ``*``, ``?``, ``[a-z]``, ``[^a]`` and backslash escapes."""

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from ..errors import ReplyError

MAX_PATTERNS: Final = 1024

# An unclosed class runs to the end of the pattern, as in Redis.
_TOKEN: Final = re.compile(r"\*+|\?|\[(\^?)((?:\\.|[^\]\\])*)\\?(?:\]|\Z)|\\(.)|(.)", re.DOTALL)
_CLASS_ITEM: Final = re.compile(r"\\(.)|(.)-(.)|(.)", re.DOTALL)


def is_pattern(word: str) -> bool:
    """Whether ``word`` contains glob characters."""
    return "*" in word or "?" in word or "[" in word


def refuse_long(patterns: Iterable[str]) -> None:
    """Raise ReplyError if compiling these would take long."""
    if sum(len(pattern) for pattern in patterns if is_pattern(pattern)) > MAX_PATTERNS:
        raise ReplyError(f"ERR the patterns for option names may have at most {MAX_PATTERNS} characters in all")


@lru_cache(maxsize=64)
def matcher(pattern: str) -> re.Pattern[str]:
    """Compile the glob to a case-insensitive pattern for ``fullmatch``. The part between two stars matches as far left
    as it can and is not reconsidered, which bounds the work."""
    runs = [""]
    for token in _TOKEN.finditer(pattern):
        if token[0].startswith("*"):
            runs.append("")
        else:
            runs[-1] += _translate(token)
    parts = [runs[0], *(f"(?>.*?{run})" for run in runs[1:-1]), *(f".*{run}" for run in runs[1:][-1:])]
    return re.compile("".join(parts), re.IGNORECASE | re.ASCII | re.DOTALL)


def _translate(token: re.Match[str]) -> str:
    text = token[0]
    if text == "?":
        return "."
    if text.startswith("["):
        return _class(bool(token[1]), token[2])
    return re.escape(token[3] or token[4] or text)


def _class(negated: bool, inside: str) -> str:
    items = "".join(_class_item(item) for item in _CLASS_ITEM.finditer(inside))
    if not items:
        return "." if negated else "(?!)"
    return f"[{'^' if negated else ''}{items}]"


def _class_item(item: re.Match[str]) -> str:
    escaped, low, high, plain = item.groups()
    if low is None:
        return re.escape(escaped or plain)
    first, last = sorted(min(end, "\x7f") for end in (low, high))  # in either direction, as in Redis; names are ASCII
    return f"{re.escape(first)}-{re.escape(last)}"
