"""Reads the arguments of JSON commands. The errors are RedisJSON's, some of which have no error code."""

from typing import Final

from ...module import Context, ReplyError, WrongType
from ...resp.numbers import parse_int_or
from .document import Document
from .nodes import Node, Steps
from .parsing import parse
from .paths import Path, read_path

NO_KEY: Final = "ERR could not perform this operation on a key that doesn't exist"
WRONG_FORMAT: Final = "ERR wrong reply format"
FORMAT_NEEDS_RESP3: Final = "ERR FORMAT argument is not supported on RESP2"


def root_at(ctx: Context, key: bytes, *, writing: bool = False) -> Node | None:
    """The current version of the document at a key."""
    try:
        document = ctx.edit(key, Document) if writing else ctx.read(key, Document)
    except WrongType:
        raise ReplyError("Existing key has wrong Redis type") from None
    return None if document is None else document.root


def optional_path(words: list[bytes], index: int = 2) -> Steps[Path]:
    return read_path(words[index] if len(words) > index else b".")


def json_value(ctx: Context, word: bytes) -> Steps[Node]:
    """A value to be stored. Redis before 8.4 ignores text after it, so that is accepted from a primary or an AOF."""
    return parse(word, lenient=ctx.applying_stream)


def integer_value(word: bytes) -> int:
    """An index or bound."""
    return parse_int_or(word, "Couldn't parse as integer")


def no_path(shown: str, alternative: str = "") -> ReplyError:
    return ReplyError(f"ERR Path '{shown}' does not exist{alternative and ' or '}{alternative}")


def wrong_value(expected: str, found: bytes) -> ReplyError:
    return ReplyError(f"WRONGTYPE wrong type of path value - expected {expected} but found {found.decode()}")
