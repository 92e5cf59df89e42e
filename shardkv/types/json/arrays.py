"""Commands that search and change arrays."""

from typing import Final

from ...module import Context, ReplyError
from ...resp.replies import Reply
from . import access
from .applying import check_depth, for_each, update
from .arguments import (
    FORMAT_NEEDS_RESP3,
    WRONG_FORMAT,
    integer_value,
    json_value,
    no_path,
    optional_path,
    root_at,
    wrong_value,
)
from .building import Builder
from .editing import extended, spliced
from .nodes import ARRAY, Location, Node, Steps, type_name
from .parsing import parse
from .paths import read_path
from .reading import first_match
from .replies import in_format
from .results import usual

_ARRAYS: Final = b"["
_NO_ARRAY: Final = "not an array"


def _clamped(index: int, length: int) -> int:
    """The nearest position in an array that is not empty."""
    return max(0, length + index) if index < 0 else min(index, length - 1)


def _trimmed(node: Node, start: int, stop: int) -> Node:
    if start >= stop:
        return b"[]"
    return spliced(spliced(node, stop, access.length(node), []), 0, start, [])


def _insert(ctx: Context, words: list[bytes], index: int | None, texts: list[bytes]) -> Steps[Reply]:
    path, builder = (yield from read_path(words[2])), Builder(ARRAY)
    for later, text in enumerate(texts):
        builder.add((yield from json_value(ctx, text)))
        if later:
            yield
    elements = yield from builder.result()

    def change(location: Location, node: Node) -> tuple[Node, Reply]:
        length = access.length(node)
        position = length if index is None else index if index >= 0 else length + index
        if not 0 <= position <= length:
            raise ReplyError("ERR index out of bounds")
        check_depth(ctx, len(location), elements)
        return extended(node, position, elements), length + len(texts)

    collector = usual(ctx, path, _NO_ARRAY, path.original if index is None else path.text)
    return (yield from update(ctx, words[1], path, _ARRAYS, change, collector, None if index else b"[]"))


def arrappend(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.ARRAPPEND."""
    return _insert(ctx, words, None, words[3:])


def arrinsert(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.ARRINSERT."""
    return _insert(ctx, words, integer_value(words[3]), words[4:])


def _pop_format(ctx: Context, words: list[bytes]) -> tuple[bytes, list[bytes]]:
    """The FORMAT of JSON.ARRPOP, and the arguments after it."""
    if len(words) < 4 or words[2].upper() != b"FORMAT":
        return b"STRINGS", words[2:]
    if words[3] not in (b"STRINGS", b"EXPAND", b"EXPAND1"):
        raise ReplyError(WRONG_FORMAT)
    if not ctx.resp3 and not ctx.applying_stream:
        raise ReplyError(FORMAT_NEEDS_RESP3)
    return words[3], words[4:]


def arrpop(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.ARRPOP."""
    form, rest = _pop_format(ctx, words)
    path = yield from optional_path(rest, 0)
    if path.legacy and form != b"STRINGS":
        raise ReplyError("Legacy paths are supported only with FORMAT STRINGS")
    try:
        index = integer_value(rest[1])
    except IndexError, ReplyError:  # Redis takes the last element for an invalid index, too
        index = -1

    def change(location: Location, node: Node) -> tuple[Node | None, Reply]:
        if node == b"[]":
            return node if path.legacy else None, None  # Redis counts this as a write only for a legacy path
        position = _clamped(index, access.length(node))
        return spliced(node, position, position + 1, []), in_format(access.value_at(node, position), form)

    return (yield from update(ctx, words[1], path, _ARRAYS, change, usual(ctx, path, _NO_ARRAY)))


def arrtrim(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.ARRTRIM."""
    path, start, stop = (yield from read_path(words[2])), integer_value(words[3]), integer_value(words[4])

    def change(location: Location, node: Node) -> tuple[Node, Reply]:
        if length := access.length(node):
            node = _trimmed(node, max(start, _clamped(start, length)), _clamped(stop, length) + 1)
        return node, access.length(node)

    return (yield from update(ctx, words[1], path, _ARRAYS, change, usual(ctx, path, _NO_ARRAY)))


def _index_of(node: Node, sought: Node, start: int = 0, stop: int = 0) -> Steps[int | None]:
    if node[0] != ARRAY:
        return None
    length = access.length(node)
    if not length:
        return -1
    start, stop = _clamped(start, length), min(stop, length) if stop > 0 else length + stop
    # Most scalars have only one text, and are compared by it.
    by_text = isinstance(sought, bytes) and sought[0] not in b"[{" and sought not in (b"0.0", b"-0.0")
    for position, element in enumerate(access.values(_trimmed(node, start, stop)), start):
        if by_text and isinstance(element, bytes):
            if element == sought:
                return position
        elif (yield from access.equal(element, sought, strict=True)):
            return position
        if position % 32 == 31:
            yield
    return -1


def arrindex(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.ARRINDEX."""
    path, bounds = (yield from read_path(words[2])), list(map(integer_value, words[4:6]))
    if len(words) > 6:
        raise ctx.command.arity_error()
    root = root_at(ctx, words[1])
    sought = yield from parse(words[3], prefix="ERR ")
    if root is None:
        raise no_path(path.original)
    if not path.legacy:
        return (yield from for_each(ctx, path.matches(root), lambda node: _index_of(node, sought, *bounds)))
    node = yield from first_match(root, path)
    if node[0] != ARRAY:
        raise wrong_value("array", type_name(node))
    return (yield from _index_of(node, sought, *bounds))
