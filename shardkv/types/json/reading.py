"""Commands that return values: JSON.GET, JSON.MGET and JSON.RESP."""

from functools import partial
from typing import Final

from ...module import Context, ReplyError
from ...resp.replies import Reply
from .applying import for_each
from .arguments import FORMAT_NEEDS_RESP3, WRONG_FORMAT, no_path, optional_path, root_at
from .building import Builder
from .codec import dumps
from .document import Document
from .nodes import ARRAY, OBJECT, PAGE, Node, Steps
from .parsing import utf8
from .paths import Path, path_of, read_path
from .replies import as_resp, as_text, in_format

_LAYOUT: Final = (b"INDENT", b"NEWLINE", b"SPACE")


def first_match(root: Node, path: Path, shown: str = "") -> Steps[Node]:
    """What a legacy path stands for."""
    node = yield from path.first(root)
    if node is None:
        raise no_path(shown or path.text)
    return node


def _all_matches(root: Node, path: Path) -> Steps[Node]:
    matches = path.results(root)
    if isinstance(matches, tuple) and matches and isinstance(text := matches[0][1], bytes):
        return b"[%b]" % text
    if (array := path.array_at_once(root)) is not None and len(array) <= PAGE:
        yield
        return array
    builder = Builder(ARRAY)
    for match in matches:
        if match is None:
            yield
        else:
            builder.add(match[1])
    return (yield from builder.result())


def _is_bare(path: Path) -> bool:
    """Whether the reply is the first match, not an array."""
    return path.legacy and not path.is_projection


def _selected(root: Node, path: Path) -> Steps[Node]:
    return first_match(root, path) if _is_bare(path) else _all_matches(root, path)


def _by_path(root: Node, paths: list[Path]) -> Steps[Node]:
    """An object with the result of each path. As in Redis, invalid paths are left out."""
    builder, legacy = Builder(OBJECT), all(path.legacy for path in paths)
    for path in paths:
        if path.is_valid:
            bare = legacy and _is_bare(path)
            found = yield from (first_match(root, path, path.original) if bare else _all_matches(root, path))
            builder.add(found, dumps(path.original))
        yield
    return (yield from builder.result())


def _get_arguments(ctx: Context, words: list[bytes]) -> Steps[tuple[list[Path], dict[bytes, bytes]]]:
    paths: list[Path] = []
    options = {}
    rest = iter(words[2:])
    for word in rest:
        name = word.upper()
        if name in _LAYOUT or name == b"FORMAT":
            if name == b"FORMAT" and not ctx.resp3 and not paths:
                raise ReplyError(FORMAT_NEEDS_RESP3)
            if (option := next(rest, None)) is None:
                raise ctx.command.arity_error()
            if utf8(option) not in ("STRING", "EXPAND", "EXPAND1") and name == b"FORMAT":
                raise ReplyError(WRONG_FORMAT)
            options[name] = option
        elif name != b"NOESCAPE":
            paths.append((yield from read_path(word)))
    return paths or [path_of(b".")], options


def get(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.GET."""
    paths, options = yield from _get_arguments(ctx, words)
    root = root_at(ctx, words[1])
    if root is None:
        return None
    if ctx.resp3 and (form := options.get(b"FORMAT", b"STRING")) != b"STRING":
        replies = []
        for path in paths:
            replies.append(
                (yield from for_each(ctx, path.results(root), partial(in_format, form=form))) if path.is_valid else []
            )
        return replies
    if len(paths) == 1 and not (options or paths[0].legacy) and (array := paths[0].array_at_once(root)):
        return array
    node = yield from (_selected(root, paths[0]) if len(paths) == 1 else _by_path(root, paths))
    layout = [options.get(name, b"") for name in _LAYOUT] if options else ()
    return (yield from as_text(node, *layout))


def mget(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.MGET."""
    path = yield from read_path(words[-1])
    roots = [held.root if isinstance(held, Document) else None for held in map(ctx.lookup_read, words[1:-1])]
    if not path.is_valid:
        return [None] * len(roots)
    replies = []
    for root in roots:
        node = root and (yield from (path.first(root) if _is_bare(path) else _all_matches(root, path)))
        replies.append(node and (yield from as_text(node)))
        yield
    return replies


def resp(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.RESP."""
    path, root = (yield from optional_path(words)), root_at(ctx, words[1])
    if root is None:
        return None
    convert = partial(as_resp, resp3=ctx.resp3, native=False)
    if _is_bare(path):
        return (yield from convert((yield from first_match(root, path))))
    return (yield from for_each(ctx, path.results(root), convert))
