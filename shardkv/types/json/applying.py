"""Applies a command to the matches of its path, and stores the result."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from types import GeneratorType
from typing import Final, TypeAlias

from ...module import Context, ReplyError
from ...module.isolation import propagate_outcome
from ...resp.replies import Reply
from .access import find
from .arguments import NO_KEY, root_at
from .document import Document, is_same
from .editing import replaced
from .nodes import MAX_DEPTH, MAX_SIZE, MAX_VALUE_DEPTH, Location, Node, Steps, T, finish, size_of
from .parsing import is_shallow
from .paths import Path
from .replies import Elements
from .results import SKIPPED, Results
from .selectors import Match, Matches

#: How often a long write starts again after another client changed its document, before it stops pausing.
_ATTEMPTS: Final = 3

#: Gives the new value of a match (None: unchanged) and the reply for it.
Change: TypeAlias = Callable[[Location, Node], tuple[Node | None, Reply]]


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


def on_current(ctx: Context, keys: Sequence[bytes], work: Callable[..., Steps[T]]) -> Steps[T]:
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
        if all(map(is_same, before, roots)):
            return result
    return finish(work(*roots))


def matches_to_change(ctx: Context, path: Path, root: Node) -> Matches:
    """A replica changes whatever its primary did."""
    return path.as_stored.matches(root, limited=False) if ctx.applying_stream else path.matches(root)


def replicate_outcome(ctx: Context, *paths: Path) -> None:
    """After a write: send the documents instead of the request, if a replica or the AOF could misread a path."""
    if not ctx.applying_stream and any(path.parsed.is_extended for path in paths):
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
    ctx: Context, key: bytes, path: Path, kinds: bytes, change: Change, collector: Callable[[], Results]
) -> Steps[Reply]:
    """Changes each match of one of these kinds, unless an earlier change has removed it."""

    def work(original: Node | None) -> Steps[tuple[_Changes, Reply]]:
        if original is None:
            raise ReplyError(NO_KEY)
        changes, results = _Changes(original, kinds, change), collector()
        apply = changes.deepest_first if kinds == b"[" and ".." in path.text else changes.in_order
        yield from apply(matches_to_change(ctx, path, original), results)
        return changes, (yield from results.reply())

    changes, reply = yield from on_current(ctx, (key,), work)
    if changes.changed:
        store(ctx, key, changes.root, ctx.command.name)
        replicate_outcome(ctx, path)
    return reply
