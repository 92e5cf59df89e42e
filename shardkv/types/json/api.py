"""What search indexes use of JSON documents."""

from __future__ import annotations

from typing import Any

from .access import plain, text_of
from .codec import dumps, loads
from .document import Document
from .paths import Path, path_of
from .replies import MAX_REPLY_DEPTH

__all__ = ["MAX_REPLY_DEPTH", "Document", "Path", "compile_path", "dumps", "select", "select_texts"]


def compile_path(text: bytes) -> Path:
    """A JSONPath or legacy path. Raises ReplyError if it is invalid. Unlike in commands, ``$a`` means ``$.a``."""
    path = path_of(text)
    if path.legacy and text.startswith(b"$"):
        path = path_of(b"$." + text[1:])
    _ = path.query
    return path


def select(document: Document, path: Path) -> list[Any]:
    """The matches as plain Python values. Raises ReplyError if the path takes too many steps."""
    if (array := path.array_at_once(document.root)) is not None:
        return list(loads(array))
    return [plain(match[1]) for match in path.matches(document.root) if match]


def select_texts(document: Document, path: Path) -> list[bytes]:
    """The matches as compact JSON texts."""
    return [text_of(match[1]) for match in path.matches(document.root) if match]
