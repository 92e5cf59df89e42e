"""Reads values, whether they are texts or trees."""

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import TYPE_CHECKING, Any

from ...extensions import is_compiled
from . import scanning
from .codec import loads, number, pattern, unquoted
from .name_index import candidates
from .nodes import ARRAY, CONTAINERS, ENCLOSE, NUMBERS, OBJECT, STRING, Key, Location, Member, Node, Steps, Tree


def length(node: Node) -> int:
    """The number of members of a container, or of bytes in a string."""
    if isinstance(node, Tree):
        return node.length
    return len(unquoted(node)) if node[0] == STRING else scanning.count(node)


def leaves(node: Node | Member) -> Iterator[bytes | Member]:
    """The pages and large members in order."""
    if not isinstance(node, Tree):
        yield node
        return
    for part in node.parts:
        if isinstance(part, Tree):
            yield from leaves(part)
        else:
            yield part


def leaf_names(leaf: bytes | Member) -> list[bytes]:
    return scanning.names(leaf) if isinstance(leaf, bytes) else [leaf.name]


def leaf_values(leaf: bytes | Member) -> list[bytes] | list[Tree]:
    return scanning.values(leaf) if isinstance(leaf, bytes) else [leaf.value]


def names(node: Node) -> Iterable[bytes]:
    """The names of an object."""
    return scanning.names(node) if isinstance(node, bytes) else chain.from_iterable(map(leaf_names, leaves(node)))


def values(node: Node) -> Iterable[Node]:
    """The members of a container."""
    return scanning.values(node) if isinstance(node, bytes) else chain.from_iterable(map(leaf_values, leaves(node)))


def children(node: Node) -> Iterable[tuple[Key, Node]]:
    """The members with their names or indexes; none for a scalar."""
    if node[0] == OBJECT:
        return zip(names(node), values(node), strict=True)
    return enumerate(values(node)) if node[0] == ARRAY else ()


def _leaf_at(part: Node | Member, position: int) -> tuple[bytes | Member, int]:
    while isinstance(part, Tree):
        which = 0
        while position >= part.counts[which]:
            position -= part.counts[which]
            which += 1
        part = part.parts[which]
    return part, position


def name_at(part: Node | Member, position: int) -> bytes:
    """The name of the member at a position."""
    leaf, position = _leaf_at(part, position)
    return leaf_names(leaf)[position]


def value_at(node: Node, position: int) -> Node:
    """The value of the member at a position."""
    leaf, position = _leaf_at(node, position)
    return leaf_values(leaf)[position]


def position_of(node: Node, key: Key) -> int | None:
    """The position of a member. As in Redis, an index before the start of an array means its first element."""
    if isinstance(key, int):
        count = length(node) if node[0] == ARRAY else 0
        position = key if key >= 0 else max(0, count + key)
        return position if position < count else None
    if node[0] != OBJECT:
        return None
    if isinstance(node, bytes):
        present = scanning.names(node) if key in node else []
        return present.index(key) if key in present else None
    assert node.names is not None
    return next((position for position in candidates(node.names, key) if name_at(node, position) == key), None)


def find(node: Node, location: Location) -> Node | None:
    """The value at a location below a node."""
    for key in location:
        position = position_of(node, key)
        if position is None:
            return None
        node = value_at(node, position)
    return node


def chunks(node: Node) -> Iterator[bytes]:
    """The compact text in pieces. Only a large string is cut within a token, and its quotes are pieces of their own."""
    if isinstance(node, bytes):
        yield node
        return
    yield ENCLOSE[node.kind][:1]
    for later, leaf in enumerate(leaves(node)):
        if later and node.kind != STRING:
            yield b","
        if isinstance(leaf, bytes):
            yield leaf[1:-1]
        else:
            if leaf.name:
                yield leaf.name + b":"
            yield from chunks(leaf.value)
    yield ENCLOSE[node.kind][-1:]


def text_of(node: Node) -> bytes:
    """The compact text."""
    return node if isinstance(node, bytes) else b"".join(chunks(node))


def plain(node: Node) -> Any:
    """The value as Python lists, dicts and scalars."""
    return loads(text_of(node))


def depth_of(node: Node) -> int:
    """The levels of nesting: 0 for a scalar."""
    depth = deepest = 0
    for token in pattern(rb'"(?:[^"\\]++|\\.)*+"|([][{}])').findall(text_of(node)):
        if token:
            depth += 1 if token in CONTAINERS else -1
            deepest = max(deepest, depth)
    return deepest


def equal(left: Node, right: Node, *, strict: bool) -> Steps[bool]:
    """Whether two values are equal, in whatever order objects have their members. ``strict``: 1 is not 1.0."""
    kind = left[0]
    if left is right or (isinstance(left, bytes) and left == right):
        return True
    if kind in NUMBERS and right[0] in NUMBERS:
        first, second = number(left), number(right)
        return first == second and (not strict or type(first) is type(second))
    if kind != right[0] or length(left) != length(right):
        return False
    if kind == STRING:
        return text_of(left) == text_of(right)
    others = values(right) if kind == ARRAY else (find(right, (name,)) for name in names(left))
    for value, other in zip(values(left), others, strict=True):
        if other is None or not (yield from equal(value, other, strict=strict)):
            return False
        if isinstance(left, Tree):
            yield
    return True


if not TYPE_CHECKING and is_compiled(".kernels", __package__) and is_compiled(".paging", __package__):
    from .kernels import find as find
    from .paging import text_of as text_of
