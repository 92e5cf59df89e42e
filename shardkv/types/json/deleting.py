"""Commands that remove values: JSON.DEL, JSON.FORGET and JSON.CLEAR."""

from typing import Final

from ...module import Context
from ...resp.replies import Reply
from . import access
from .applying import matches_to_change, on_current, replicate_outcome, store, update
from .arguments import optional_path
from .building import Builder
from .editing import replaced, without_member
from .nodes import ARRAY, CONTAINERS, NUMBERS, OBJECT, Key, Location, Node, Steps
from .results import Count

#: Members to be removed (None), and those with something to be removed further down.
type _Marks = dict[Key, _Marks | None]
#: Removing one element costs about as much as copying this many into a new array.
_REBUILD: Final = 64
#: Redis removes members in the order of their names, which decides the order of the rest. More take too long to sort.
_SORTED: Final = 20_000
_CLEARED: Final = {ARRAY: b"[]", OBJECT: b"{}"}


def _mark(marks: _Marks, location: Location) -> None:
    for key in location[:-1]:
        below = marks.setdefault(key, {})
        if below is None:
            return
        marks = below
    marks[location[-1]] = None


def _without(node: Node, keys: list[Key], marks: _Marks) -> Steps[Node]:
    is_array = node[0] == ARRAY
    if is_array and len(keys) > 1 + access.length(node) // _REBUILD:
        builder = Builder(ARRAY)
        for position, element in enumerate(access.values(node)):
            if marks.pop(position, True) is not None:
                builder.add(element)
            if not position % _REBUILD:
                yield
        return (yield from builder.result())
    if is_array or len(keys) <= _SORTED:
        keys.sort(reverse=is_array)
    for key in keys:
        node = without_member(node, key)
        del marks[key]
        yield
    return node


def _pruned(node: Node, marks: _Marks) -> Steps[tuple[Node, int]]:
    """A value without what is marked, and the number of values removed."""
    keys, count = [], 0
    for key, below in marks.items():
        if below is None:
            keys.append(key)
        elif child := access.find(node, (key,)):
            child, removed = yield from _pruned(child, below)
            node, count = replaced(node, (key,), child), count + removed
            below.clear()
        yield
    return (yield from _without(node, keys, marks)), count + len(keys)


def delete(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.DEL and JSON.FORGET."""
    key, path = words[1], (yield from optional_path(words))

    def work(original: Node | None) -> Steps[tuple[Node | None, int]]:
        if original is None:
            return None, 0
        marks: _Marks = {}
        for match in matches_to_change(ctx, path, original):
            if match is None:
                yield
            elif match[0]:
                _mark(marks, match[0])
            else:
                return None, 1
        return (yield from _pruned(original, marks))

    root, count = yield from on_current(ctx, (key,), work)
    if count and root is None:
        ctx.delete(key, "json.del")
        replicate_outcome(ctx, path)
    elif (
        count and root in _CLEARED.values() and not ctx.applying_stream
    ):  # Redis Stack keeps such a key, and so do the AOFs of releases before 0.4.0
        ctx.delete(key, "json.del")
        ctx.replicate(b"JSON.DEL", key, b"$")
    elif count and root:
        store(ctx, key, root, "json.del")
        replicate_outcome(ctx, path)
    return count


def _clear(location: Location, node: Node) -> tuple[Node | None, bool]:
    if node in (b"[]", b"{}", b"0", b"0.0", b"-0.0"):
        return None, False
    return _CLEARED.get(node[0], b"0"), True


def clear(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.CLEAR."""
    if len(words) > 3 and not ctx.applying_stream:
        raise ctx.command.arity_error()
    path = yield from optional_path(words)
    return (yield from update(ctx, words[1], path, CONTAINERS + NUMBERS, _clear, Count))
