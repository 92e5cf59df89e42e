"""The large encoding of a list: as in Redis, a chain of listpacks of limited size, so that a change moves few bytes.

``fill`` is the current ``list-max-listpack-size``: the elements of a node, or -1 to -5 for 4 to 64 KiB.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from ..extensions import SharedField
from .packs import LIST, Pack

#: A node's largest size by ``fill`` from -1 to -5.
SIZES: Final = (4096, 8192, 16384, 32768, 65536)
#: The largest size of a node that is limited by count.
SAFETY: Final = 8192
#: The most elements of any node; the header of a listpack has 16 bits for the count.
COUNT_MAX: Final = 65_000
#: Bytes that Redis allows for the encoding of an element when it decides whether a node has room.
OVERHEAD: Final = 8
#: The memory of a list without nodes, and of a node without its listpack.
_EMPTY_BYTES: Final = 700
NODE_BYTES: Final = 40
#: Nodes that ``compact`` examines in one call.
_MOVED_AT_ONCE: Final = 16


def node_limits(fill: int) -> tuple[int, int]:
    """The most bytes and elements of a node."""
    return (SIZES[min(-fill, len(SIZES)) - 1], COUNT_MAX) if fill < 0 else (SAFETY, min(max(1, fill), COUNT_MAX))


def _bytes_of(node: Pack) -> int:
    return NODE_BYTES + node.memory()


class Quicklist:
    """Nodes that are not empty. Indexes count from 0 and are in range."""

    __slots__ = ("count", "nodes", "size")

    def __init__(self, nodes: Iterable[Pack] = ()) -> None:
        self.nodes: SharedField[deque[Pack]] = deque(filter(len, nodes))
        self.count: SharedField[int] = sum(map(len, self.nodes))
        self.size: SharedField[int] = _EMPTY_BYTES + sum(map(_bytes_of, self.nodes))  #: in memory

    def __len__(self) -> int:
        return self.count

    def _locate(self, index: int) -> tuple[int, int]:
        """The number of the node that has an index, and the index within it. It walks from the nearer end."""
        if index < self.count // 2:
            for number, size in enumerate(map(len, self.nodes)):
                if index < size:
                    return number, index
                index -= size
        index -= self.count
        for number, size in enumerate(map(len, reversed(self.nodes)), 1):
            index += size
            if index >= 0:
                return len(self.nodes) - number, index
        raise IndexError(index)

    def __getitem__(self, index: int) -> bytes:
        number, place = self._locate(index)
        return self.nodes[number][place]

    def slice(self, start: int, end: int) -> list[bytes]:
        """The elements [``start``, ``end``)."""
        found: list[bytes] = []
        number, place = self._locate(start) if start < end else (0, 0)
        while len(found) < end - start:
            node = self.nodes[number]
            found += node.slice(place, min(len(node), place + end - start - len(found)))
            number, place = number + 1, 0
        return found

    def push(self, elements: Sequence[bytes], fill: int, *, left: bool) -> None:
        """Add each element in turn to one end."""
        size_max, count_max = node_limits(fill)
        nodes, done = self.nodes, 0
        if nodes:
            node = nodes[0 if left else -1]
            before = node.memory()
            done = node.push(elements, 0, size_max - OVERHEAD, count_max, left)
            self.size += node.memory() - before
        while done < len(elements):
            node = Pack(LIST)
            done = node.push(elements, done, size_max - OVERHEAD, count_max, left)
            (nodes.appendleft if left else nodes.append)(node)
            self.size += _bytes_of(node)
        self.count += len(elements)

    def drop(self, count: int, *, left: bool) -> None:
        """Remove elements from one end."""
        self.count -= count
        nodes = self.nodes
        while count:
            node = nodes[0 if left else -1]
            size = len(node)
            if size > count:
                self.splice(node, *((0, count) if left else (size - count, size)))
                return
            self.size -= _bytes_of((nodes.popleft if left else nodes.pop)())
            count -= size

    def put(self, index: int, element: bytes, fill: int, *, replace: bool) -> None:
        """Put an element before the one at an index, or in its place. A node that has become too large is halved."""
        number, place = self._locate(index)
        node = self.nodes[number]
        self.splice(node, place, place + replace, (element,))
        self.count += not replace
        size_max, count_max = node_limits(fill)
        size = len(node)
        if size > 1 and (node.size > size_max or size > count_max):
            self.nodes.insert(number + 1, Pack(LIST, node.slice(size // 2, size)))
            self.size += _bytes_of(self.nodes[number + 1])
            self.splice(node, size // 2, size)

    def splice(self, node: Pack, start: int, end: int, elements: Sequence[bytes] = ()) -> None:
        """``Pack.splice`` of a node. It leaves ``count`` as it is."""
        before = node.memory()
        node.splice(start, end, elements)
        self.size += node.memory() - before

    def forget(self, count: int) -> None:
        """Take note that the caller has removed so many elements from nodes."""
        self.count -= count
        if not all(self.nodes):
            self.size -= sum(_bytes_of(node) for node in self.nodes if not node)
            self.nodes = deque(filter(len, self.nodes))

    def copy(self) -> Quicklist:
        """An independent copy."""
        return Quicklist(node.copy() for node in self.nodes)

    def take_apart(self) -> Iterator[None]:
        """Free the list incrementally, one batch per iteration. It must not be used afterwards."""
        while self.nodes:
            for _ in range(min(len(self.nodes), 8)):
                self.nodes.pop()
            yield

    def compact(self, cursor: int, /) -> int:
        """See ``heap.Movable``."""
        end = min(cursor + _MOVED_AT_ONCE, len(self.nodes))
        for number in range(cursor, end):
            node: Any = self.nodes[number]
            node.compact(0)
        return end if end < len(self.nodes) else 0

    def memory(self, samples: int | None) -> int:
        """The size in bytes."""
        return self.size

    def check(self) -> None:
        """Assert the invariants."""
        assert self.count == sum(map(len, self.nodes))
        assert self.size == _EMPTY_BYTES + sum(map(_bytes_of, self.nodes))
        for node in self.nodes:
            assert 0 < len(node) <= COUNT_MAX
            node.check()
