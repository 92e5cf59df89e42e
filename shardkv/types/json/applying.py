"""Applies a command to the matches of its path, and stores the result."""

from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from types import GeneratorType
from typing import Final

from ...module import Context, ReplyError
from ...module.isolation import propagate_outcome
from ...resp.replies import Reply
from .access import find
from .arguments import NO_KEY, root_at
from .document import Document, is_same
from .editing import replaced, with_member
from .nodes import MAX_DEPTH, MAX_SIZE, MAX_VALUE_DEPTH, OBJECT, Location, Node, Steps, finish, size_of
from .options import JsonOptions
from .parsing import is_shallow
from .paths import Path
from .replies import Elements
from .results import SKIPPED, Results
from .selectors import Match, Matches, Search

#: How often a long write starts again after another client changed its document, before it stops pausing.
_ATTEMPTS: Final = 3

#: Gives the new value of a match (None: unchanged) and the reply for it.
type Change = Callable[[Location, Node], tuple[Node | None, Reply]]


def for_each(ctx: Context, matches: Matches, answer: Callable[[Node], Reply]) -> Steps[Reply]:
    """An array with the answer for each match. An answer that takes long is given as steps."""
    elements = Elements(ctx.resp3)
    for match in matches:
        if match is None:
            yield
        elif isinstance(reply := answer(match[1]), GeneratorType):
            if elements.add((yield from reply), size_of(match[1])):
                yield
        else:
            elements.add(reply)
    return (yield from elements.result())


def on_current[T](ctx: Context, keys: Sequence[bytes], work: Callable[..., Steps[T]]) -> Steps[T]:
    """The result of ``work(*roots)`` for the documents as they are when this returns."""
    roots = [root_at(ctx, key, writing=True) for key in keys]
    for _ in range(_ATTEMPTS):
        steps = work(*roots)
        try:
            next(steps)
        except StopIteration as end:  # without a pause nothing can have changed
            result: T = end.value
            return result
        result = yield from steps
        before, roots = roots, [root_at(ctx, key, writing=True) for key in keys]
        if all(map(is_same, before, roots, strict=False)):
            return result
    return finish(work(*roots))


def matches_to_change(ctx: Context, path: Path, root: Node) -> Matches:
    """A replica changes whatever its primary did."""
    return path.as_stored.matches(root, limited=False) if ctx.applying_stream else path.matches(root)


def replicate_outcome(ctx: Context, *paths: Path, created: bool = False) -> None:
    """After a write: send the documents instead of the request, if a replica or the AOF could misread a path, or would
    need ``json-auto-create-deep-paths`` for what the write has ``created``."""
    if not ctx.applying_stream and (created or any(path.parsed.is_extended for path in paths)):
        propagate_outcome(ctx)


class TooDeep(ReplyError):
    """A value would be nested too deeply."""


def check_depth(ctx: Context, level: int, value: Node) -> None:
    """Refuses an argument that would be nested too deeply inside of ``level`` containers. Raises TooDeep."""
    if not is_shallow(value, (MAX_DEPTH if ctx.applying_stream else MAX_VALUE_DEPTH) - level):
        raise TooDeep("ERR recursion limit exceeded")


def checked(root: Node) -> Node:
    """The root, unless it is too large."""
    if size_of(root) > MAX_SIZE:
        raise ReplyError("ERR the document would be larger than 2 GB")
    return root


def creates_paths(ctx: Context) -> bool:
    return ctx.options(JsonOptions).json_auto_create_deep_paths


def with_missing(ctx: Context, root: Node, path: Path, value: Node) -> Steps[Node]:
    """The root with a value wherever the names at the end of a path are missing in an object. Raises TooDeep."""
    parents, names = (path.as_stored if ctx.applying_stream else path).query.split_names()
    for match in parents.walk(root, Search(root, limited=not ctx.applying_stream)) if names else ():
        if match is not None:
            root = _with_names(ctx, root, match[0], names, value)
        yield
    return root


def _with_names(ctx: Context, root: Node, location: Location, names: tuple[bytes, ...], value: Node) -> Node:
    parent = find(root, location)
    while parent is not None and names and (child := find(parent, names[:1])) is not None:
        parent, location, names = child, (*location, names[0]), names[1:]
    if parent is None or parent[0] != OBJECT or not names:
        return root
    if len(location) + len(names) > (MAX_DEPTH if ctx.applying_stream else MAX_VALUE_DEPTH):
        raise TooDeep("ERR recursion limit exceeded")
    check_depth(ctx, len(location) + len(names), value)
    for name in reversed(names[1:]):
        value = with_member(b"{}", name, value)
    return checked(replaced(root, location, with_member(parent, names[0], value)))


def store(ctx: Context, key: bytes, root: Node, event: str, *, whole: bool = False) -> None:
    """Makes a root the current version. After a ``whole`` replacement a large old one is freed in the background."""
    document = None if whole else ctx.peek(key)
    if document is None:
        ctx.store(key, Document(root), keep_ttl=True)
    else:
        document.root = root
    ctx.touch(key, event)


class _Changes:
    """One attempt at changing the matches in a document."""

    __slots__ = ("_change", "_kinds", "changed", "root")

    def __init__(self, root: Node, kinds: bytes, change: Change) -> None:
        self.root = root
        self.changed = False
        self._kinds = kinds
        self._change = change

    def in_order(self, matches: Matches, results: Results) -> Steps[None]:
        for match in matches:
            if match is None:
                yield
            else:
                results.note((yield from self._apply(*match)))

    def deepest_first(self, matches: Matches, results: Results) -> Steps[None]:
        """For arrays within arrays: a change of the outer one would move the inner ones."""
        replies: list[Reply] = []
        levels: dict[int, deque[tuple[int, Match]]] = defaultdict(deque)
        for match in matches:
            if match is None:
                yield
            else:
                levels[len(match[0])].append((len(replies), match))
                replies.append(SKIPPED)
        for depth in sorted(levels, reverse=True):
            while levels[depth]:
                number, match = levels[depth].popleft()
                replies[number] = yield from self._apply(*match)
                yield
        for reply in replies:
            results.note(reply)
            yield

    def _apply(self, location: Location, found: Node) -> Steps[Reply]:
        node = find(self.root, location) if self.changed and found[0] in self._kinds else found
        if node is None or node[0] not in self._kinds:
            return SKIPPED
        new, reply = self._change(location, node)
        if new is not None:
            self.root, self.changed = checked(replaced(self.root, location, new)), True
        return (yield from reply) if isinstance(reply, GeneratorType) else reply


def update(
    ctx: Context,
    key: bytes,
    path: Path,
    kinds: bytes,
    change: Change,
    collector: Callable[[], Results],
    start: Node | None = None,
) -> Steps[Reply]:
    """Changes each match of one of these kinds, unless an earlier change has removed it. ``start`` is the value that
    ``json-auto-create-deep-paths`` gives to a missing one."""

    def work(original: Node | None) -> Steps[tuple[_Changes, Reply, bool]]:
        if original is None:
            raise ReplyError(NO_KEY)
        root = (yield from with_missing(ctx, original, path, start)) if start and creates_paths(ctx) else original
        changes, results = _Changes(root, kinds, change), collector()
        apply = changes.deepest_first if kinds == b"[" and ".." in path.text else changes.in_order
        yield from apply(matches_to_change(ctx, path, root), results)
        return changes, (yield from results.reply()), root is not original

    changes, reply, created = yield from on_current(ctx, (key,), work)
    if changes.changed:
        store(ctx, key, changes.root, ctx.command.name)
        replicate_outcome(ctx, path, created=created)
    return reply
