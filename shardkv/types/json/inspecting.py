"""Commands that describe values: their types, lengths, names and memory."""

from typing import Final

from ...module import Context, ReplyError
from ...resp.replies import Reply
from . import access
from .applying import for_each
from .arguments import NO_KEY, no_path, optional_path, root_at, wrong_value
from .codec import unquoted
from .document import memory_of
from .nodes import ARRAY, OBJECT, STRING, Node, Steps, type_name
from .paths import Path
from .reading import first_match
from .replies import Elements

_HELP: Final = (b"MEMORY <key> [path] - reports memory usage", b"HELP                - this message")


def _lengths(ctx: Context, root: Node | None, path: Path, kind: int) -> Steps[Reply]:
    if root is None:
        raise ReplyError(NO_KEY)
    return for_each(ctx, path.matches(root), lambda node: access.length(node) if node[0] == kind else None)


def _first_or_none(root: Node | None, path: Path) -> Steps[Node | None]:
    return (yield from path.first(root)) if root is not None and path.is_valid else None


def type_(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.TYPE."""
    path, root = (yield from optional_path(words)), root_at(ctx, words[1])
    reply: Reply
    if root is None or path.legacy:
        node = yield from _first_or_none(root, path)
        reply = node and type_name(node)
    else:
        reply = yield from for_each(ctx, path.matches(root), type_name)
    return [reply] if ctx.resp3 else reply


def strlen(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.STRLEN."""
    path, root = (yield from optional_path(words)), root_at(ctx, words[1])
    if not path.legacy:
        return (yield from _lengths(ctx, root, path, STRING))
    node = root and (yield from first_match(root, path))
    if node and node[0] != STRING:
        raise wrong_value("string", type_name(node))
    return node and access.length(node)


def arrlen(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.ARRLEN."""
    path, root = (yield from optional_path(words)), root_at(ctx, words[1])
    if not path.legacy:
        return (yield from _lengths(ctx, root, path, ARRAY))
    node = root and (yield from first_match(root, path, path.original))
    if node and node[0] != ARRAY:
        raise no_path(path.original, "not an array")
    return node and access.length(node)


def objlen(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.OBJLEN."""
    path, root = (yield from optional_path(words)), root_at(ctx, words[1])
    if not path.legacy:
        if root is None:
            raise no_path(path.text, "not an object")
        return (yield from _lengths(ctx, root, path, OBJECT))
    node = yield from _first_or_none(root, path)
    if node and node[0] != OBJECT:
        raise wrong_value("object", type_name(node))
    return node and access.length(node)


def _names(node: Node, resp3: bool) -> Steps[Reply]:
    elements = Elements(resp3)
    for name in access.names(node):
        if elements.add(unquoted(name)):
            yield
    return (yield from elements.result())


def objkeys(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.OBJKEYS."""
    path, root = (yield from optional_path(words)), root_at(ctx, words[1])
    if not path.legacy:
        if root is None:
            raise ReplyError(NO_KEY)
        return (
            yield from for_each(
                ctx, path.matches(root), lambda node: _names(node, ctx.resp3) if node[0] == OBJECT else None
            )
        )
    node = yield from _first_or_none(root, path)
    if node and node[0] != OBJECT:
        raise no_path(path.text, "not an object")
    return node and (yield from _names(node, ctx.resp3))


def debug(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.DEBUG."""
    subcommand = words[1].upper()
    if subcommand == b"HELP":
        return _HELP
    if subcommand != b"MEMORY":
        raise ReplyError("ERR unknown subcommand - try `JSON.DEBUG HELP`")
    if len(words) < 3:
        raise ctx.command.arity_error()
    path, root = (yield from optional_path(words, 3)), root_at(ctx, words[2])
    if root is None:
        return 0 if path.legacy else []
    if path.legacy:
        return memory_of((yield from first_match(root, path)))
    return (yield from for_each(ctx, path.matches(root), memory_of))
