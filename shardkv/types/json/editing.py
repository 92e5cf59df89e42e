"""Makes changed copies of values. Each change costs one page and the branches above it."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator
from itertools import accumulate

from ...extensions import is_compiled
from . import access, name_index
from .nodes import (
    ENCLOSE,
    FANOUT,
    OBJECT,
    PAGE,
    STRING,
    Key,
    Location,
    Member,
    NameIndex,
    Node,
    Part,
    Run,
    Tree,
    size_of,
)
from .scanning import offset

#: The compiled ``replaced`` for changes that stay within a page; it returns None for the others.
_replace_in_page: Callable[[Node, Location, bytes], Node | None] | None = None
if is_compiled(".kernels", __package__):
    from .kernels import replace_in_page

    _replace_in_page = replace_in_page


def _member_run(name: bytes, value: Node) -> Run:
    """One member as a part of an object or, without a name, of an array."""
    if isinstance(value, Tree):
        return Member(name, value), 1
    return b"{%b:%b}" % (name, value) if name else b"[%b]" % value, 1


def branches(kind: int, runs: list[Run]) -> Iterator[Run]:
    """Distributes parts evenly over as few branches as possible."""
    groups = -(-len(runs) // FANOUT)
    for group in range(groups):
        parts, counts = zip(*runs[len(runs) * group // groups : len(runs) * (group + 1) // groups], strict=True)
        branch = Tree(kind, parts, counts, sum(counts), sum(map(size_of, parts)), None)
        yield branch, branch.length


def assembled(kind: int, runs: list[Run], names: NameIndex | None = None) -> Node:
    """The value that consists of these parts. An object without an index of its names gets one."""
    if not runs:
        return ENCLOSE[kind] % b""
    top = runs[0][0]
    if len(runs) == 1:
        while isinstance(top, Tree) and len(top.parts) == 1:
            top = top.parts[0]
        if isinstance(top, bytes) and len(top) <= PAGE:
            return top
        runs = [(top, runs[0][1])]
    while len(runs) > 1 or not isinstance(top, Tree):
        runs = list(branches(kind, runs))
        top = runs[0][0]
    if kind != OBJECT:
        return top
    if names is None:
        names = name_index.EMPTY
        for position, name in enumerate(access.names(top)):
            names = name_index.moved(names, name, None, position)
    return top._replace(names=names)


def _joined(kind: int, runs: Iterable[Run]) -> list[Run]:
    """The parts, with neighboring pages joined where they fit into one."""
    separator = b"" if kind == STRING else b","
    result: list[Run] = []
    for part, count in runs:
        last, before = result[-1] if result else (None, 0)
        if isinstance(part, bytes) and isinstance(last, bytes) and len(last) + len(part) <= PAGE:
            result[-1] = last[:-1] + separator + part[1:], before + count
        else:
            result.append((part, count))
    return result


def _spliced_leaf(kind: int, leaf: Part, count: int, start: int, stop: int, new: list[Run]) -> list[Run]:
    head = tail = leaf
    if isinstance(leaf, bytes):
        if 0 < start < count:
            head = leaf[: offset(leaf, start) - 1] + leaf[-1:]
        if 0 < stop < count:
            tail = leaf[:1] + leaf[offset(leaf, stop) :]
    return _joined(kind, [run for run in ((head, start), *new, (tail, count - stop)) if run[1]])


def _spliced(kind: int, run: Run, start: int, stop: int, new: list[Run]) -> list[Run]:
    """What takes the place of a part, at the same height, when its members from start to stop are replaced."""
    part, count = run
    if not isinstance(part, Tree):
        return _spliced_leaf(kind, part, count, start, min(stop, count), new)
    runs = list(zip(part.parts, part.counts, strict=True))
    starts = list(accumulate(part.counts[:-1], initial=0))
    first = bisect_right(starts, start) - 1
    last = max(first, bisect_left(starts, stop) - 1)
    middle = _spliced(kind, runs[first], start - starts[first], stop - starts[first], new)
    if last > first:
        middle += _spliced(kind, runs[last], 0, stop - starts[last], [])
    runs[first : last + 1] = middle
    return list(branches(kind, runs))


def spliced(node: Node, start: int, stop: int, new: list[Run]) -> Node:
    """Replaces the members from start to stop. A string is only appended to. The index of names is left as it is."""
    runs = _spliced(node[0], (node, access.length(node)), start, stop, new)
    return assembled(node[0], runs, node.names if isinstance(node, Tree) else None)


def _leaf_runs(part: Part, count: int) -> Iterator[Run]:
    if isinstance(part, Tree):
        for run in zip(part.parts, part.counts, strict=True):
            yield from _leaf_runs(*run)
    else:
        yield part, count


def extended(node: Node, position: int, other: Node) -> Node:
    """Inserts the elements of an array into another, or appends a string to another."""
    return spliced(node, position, position, list(_leaf_runs(other, access.length(other))))


def _reindexed(node: Node, name: bytes, old: int | None, new: int | None) -> Node:
    if isinstance(node, bytes) or node.names is None:
        return node
    return node._replace(names=name_index.moved(node.names, name, old, new))


def with_member(node: Node, key: Key, value: Node) -> Node:
    """Replaces a member of a container, or adds it at the end of an object."""
    name = key if isinstance(key, bytes) else b""
    position = access.position_of(node, key)
    if position is not None:
        return spliced(node, position, position + 1, [_member_run(name, value)])
    end = access.length(node)
    return spliced(_reindexed(node, name, None, end), end, end, [_member_run(name, value)])


def without_member(node: Node, key: Key) -> Node:
    """Removes a member if it exists. As in Redis, the last member of an object moves into the gap."""
    position = access.position_of(node, key)
    if position is None:
        return node
    if isinstance(key, int):
        return spliced(node, position, position + 1, [])
    last = access.length(node) - 1
    if position == last:
        return spliced(_reindexed(node, key, last, None), last, last + 1, [])
    name, value = access.name_at(node, last), access.value_at(node, last)
    node = _reindexed(_reindexed(node, key, position, None), name, last, position)
    return spliced(spliced(node, last, last + 1, []), position, position + 1, [_member_run(name, value)])


def replaced(root: Node, location: Location, value: Node) -> Node:
    """Replaces the value at a location that exists."""
    if _replace_in_page and isinstance(value, bytes) and (changed := _replace_in_page(root, location, value)):
        return changed
    parents = [root]
    for key in location[:-1]:
        parent = access.find(parents[-1], (key,))
        assert parent is not None
        parents.append(parent)
    for key in reversed(location):
        value = with_member(parents.pop(), key, value)
    return value
