"""What search indexes use of JSON documents."""

from collections.abc import Sequence
from typing import Any

from .access import find, plain, text_of
from .codec import dumps, loads
from .document import Document
from .paths import Path, path_of
from .replies import MAX_REPLY_DEPTH

__all__ = ["MAX_REPLY_DEPTH", "Document", "Path", "compile_path", "dumps", "select", "select_each", "select_texts"]


def compile_path(text: bytes) -> Path:
    """A JSONPath or legacy path. Raises ReplyError if it is invalid. Unlike in commands, ``$a`` means ``$.a``."""
    path = path_of(text).as_stored
    if path.legacy and text.startswith(b"$"):
        path = path_of(b"$." + text[1:]).as_stored
    _ = path.query
    return path


def select(document: Document, path: Path) -> list[Any]:
    """The matches as plain Python values. Raises ReplyError if the path takes too many steps."""
    if (array := path.array_at_once(document.root)) is not None:
        return list(loads(array))
    return [plain(match[1]) for match in path.matches(document.root) if match]


def select_each(documents: Sequence[Document], path: Path) -> list[Any] | None:
    """The value at a path in each document, or None for it. None if the path is the root or may match several,
    or if a value is large."""
    location = path.query.location
    if not location:
        return None
    texts: list[Any] = [find(document.root, location) or b"null" for document in documents]
    return list(loads(b"[%b]" % b",".join(texts))) if set(map(type, texts)) <= {bytes} else None


def select_texts(document: Document, path: Path) -> list[bytes]:
    """The matches as compact JSON texts."""
    return [text_of(match[1]) for match in path.matches(document.root) if match]
