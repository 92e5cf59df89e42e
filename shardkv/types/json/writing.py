"""Commands that store values: JSON.SET, JSON.MSET and JSON.MERGE."""

from itertools import zip_longest
from typing import Final

from ...errors import SyntaxFault
from ...module import OK, Context, ReplyError
from ...resp.replies import Reply
from .access import children, find
from .applying import (
    TooDeep,
    check_depth,
    checked,
    creates_paths,
    matches_to_change,
    on_current,
    replicate_outcome,
    store,
    with_missing,
)
from .arguments import json_value, root_at
from .binary_formats import from_bson
from .editing import replaced, with_member, without_member
from .nodes import OBJECT, Node, Steps
from .parsing import utf8
from .paths import Path, path_of, read_path
from .precision import DIGITS, rounded

_ONLY_AT_ROOT: Final = "ERR new objects must be created at the root"


def _merged(target: Node | None, patch: Node) -> Steps[Node]:
    """JSON Merge Patch (RFC 7396)."""
    if patch[0] != OBJECT:
        return patch
    if target is None or target[0] != OBJECT:
        target = b"{}"
    for name, value in children(patch):
        if value == b"null":
            target = without_member(target, name)
        else:
            target = with_member(target, name, (yield from _merged(find(target, (name,)), value)))
        yield
    return target


def _added(ctx: Context, root: Node, path: Path, value: Node) -> Node | None:
    """The root with a new member; None if it exists, or the object for it does not."""
    location = (path.as_stored if ctx.applying_stream else path).query.location
    if location is None:
        raise ReplyError("Err wrong static path")
    if find(root, location) is not None:
        return None
    if isinstance(location[-1], int):
        raise ReplyError("ERR array index out of range")
    parent = find(root, location[:-1])
    if parent is None or parent[0] != OBJECT:
        return None
    check_depth(ctx, len(location), value)
    return checked(replaced(root, location[:-1], with_member(parent, location[-1], value)))


def _can_create_key(ctx: Context, path: Path) -> bool:
    return path.is_root or (creates_paths(ctx) and path.is_valid and path.query.split_names()[0].location == ())


def _has_parent(root: Node, path: Path) -> bool:
    location = path.query.location
    return location is not None and find(root, location[:-1]) is not None


def _assigned(
    ctx: Context, original: Node | None, path: Path, value: Node, mode: str, created: list[Path]
) -> Steps[Node | None]:
    """The root with a value at a path, or None if nothing is stored. ``mode`` is NX, XX, MERGE or empty. The path is
    added to ``created`` if the result depends on ``json-auto-create-deep-paths``."""
    if original is None:
        if mode == "XX" or path.is_root:
            return None if mode == "XX" else value
        if not _can_create_key(ctx, path):
            raise ReplyError(_ONLY_AT_ROOT)
        created.append(path)
        return (yield from with_missing(ctx, b"{}", path, value))
    root, meant = None, path.as_stored if ctx.applying_stream else path
    is_deep = creates_paths(ctx) and mode != "XX" and not _has_parent(original, meant) and meant.query.split_names()[1]
    if is_deep and (filled := (yield from with_missing(ctx, original, path, value))) is not original:
        root = filled
        created.append(path)
    for match in () if mode == "NX" else matches_to_change(ctx, path, original):
        if match is None:
            yield
        elif old := match[1] if root is None else find(root, match[0]):
            check_depth(ctx, len(match[0]), value)
            new = (yield from _merged(old, value)) if mode == "MERGE" else value
            root = checked(replaced(root or original, match[0], new))
    return root if root or is_deep or mode == "XX" else _added(ctx, original, path, value)


def _with_options(ctx: Context, text: bytes, options: list[bytes], mode: str) -> Steps[tuple[Node, str]]:
    """The value to be stored, and the mode."""
    settings = {}
    rest = map(utf8, options)
    for option in map(str.upper, rest):
        if option in ("NX", "XX") and not mode:
            mode = option
        elif option != "FORMAT" and (option != "FPHA" or mode == "MERGE"):
            raise SyntaxFault
        elif (setting := next(rest, None)) is None:
            raise ctx.command.arity_error()
        else:
            settings[option] = setting
    return (yield from _converted(ctx, text, settings) if settings else json_value(ctx, text)), mode


def _converted(ctx: Context, text: bytes, settings: dict[str, str]) -> Steps[Node]:
    form, precision = settings.get("FORMAT", "JSON"), settings.get("FPHA", "").upper()
    if form not in ("JSON", "STRING", "BSON"):
        raise ReplyError("ERR wrong format")
    if "FPHA" in settings and precision not in DIGITS:
        raise ReplyError("ERR invalid FPHA type")
    value = yield from json_value(ctx, from_bson(text) if form == "BSON" else text)
    return (yield from rounded(value, precision)) if precision else value


def _write(ctx: Context, words: list[bytes], mode: str) -> Steps[Reply]:
    key, path = words[1], (yield from read_path(words[2]))
    value, mode = yield from _with_options(ctx, words[3], words[4:], mode)
    created: list[Path] = []
    root = yield from on_current(ctx, (key,), lambda original: _assigned(ctx, original, path, value, mode, created))
    if root is None:
        return None
    store(ctx, key, root, ctx.command.name, whole=root is value)
    replicate_outcome(ctx, path, created=bool(created))
    return OK


def set_(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.SET."""
    return _write(ctx, words, "")


def merge(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.MERGE."""
    return _write(ctx, words, "MERGE")


def mset(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.MSET."""
    keys, assignments = words[1::3], []
    created: list[Path] = []
    for key, word, text in zip_longest(keys, words[2::3], words[3::3]):
        if word is not None and root_at(ctx, key, writing=True) is None and not _can_create_key(ctx, path_of(word)):
            raise ReplyError(_ONLY_AT_ROOT)
        if text is None:
            raise ctx.command.arity_error()
        assignments.append((key, (yield from read_path(word)), (yield from json_value(ctx, text))))
        yield

    def work(*originals: Node | None) -> Steps[list[tuple[bytes, Node, bool]]]:
        roots, changes = dict(zip(keys, originals, strict=True)), []
        for (key, path, value), original in zip(assignments, originals, strict=True):
            yield
            try:
                root = yield from _assigned(ctx, roots[key], path, value, "", created)
            except TooDeep:
                raise
            except ReplyError:
                # As in Redis, it is no error if an earlier triplet has removed what the path matched.
                if not (yield from _assigned(ctx, original, path, value, "", [])):
                    raise
                continue
            if root:
                roots[key] = root
                changes.append((key, root, root is value))
        return changes

    changes = yield from on_current(ctx, keys, work)
    for key, root, whole in changes:
        store(ctx, key, root, "json.mset", whole=whole)
    if changes:
        replicate_outcome(ctx, *(path for _, path, _ in assignments if path.is_valid), created=bool(created))
    return OK if len(changes) == len(assignments) else None
