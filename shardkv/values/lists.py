"""The list value.

As in Redis a list begins as a ``listpack``, one ``Pack``. It becomes a ``Quicklist`` when what is added would pass the
limit of one node, and goes back once it is down to one node that is half full.
"""

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Final, Self

from .packs import LIST, OBJECT_BYTES, Collection, Pack
from .quicklist import Quicklist, node_limits


class ListValue(Collection):
    """A list. Indexes count from 0 and are in range. ``fill`` is the current ``list-max-listpack-size``."""

    __slots__ = ()

    type_name: Final = "list"

    def __init__(self, data: Pack | Quicklist | None = None) -> None:
        self._data: Pack | Quicklist = Pack(LIST) if data is None else data

    @classmethod
    def of(cls, elements: Sequence[bytes], fill: int) -> Self:
        """A list of these elements, in the most compact encoding."""
        data = Quicklist()
        data.push(elements, fill, left=False)
        return cls.of_nodes(data.nodes, fill)

    @classmethod
    def of_nodes(cls, nodes: Sequence[Pack], fill: int) -> Self:
        """A list that takes ownership of these nodes."""
        made = cls(Quicklist(nodes))
        made.shrink(fill, 1)
        return made

    @property
    def encoding(self) -> str:
        """The name for OBJECT ENCODING."""
        return "listpack" if self.rests else "quicklist"

    @property
    def nodes(self) -> Sequence[Pack]:
        """The listpacks, in order."""
        data = self._data
        return (data,) if isinstance(data, Pack) else data.nodes

    # ---- the form

    def make_room(self, elements: Sequence[bytes], fill: int) -> None:
        """Convert to a quicklist if these would exceed the limit. LINSERT does this even if it adds nothing."""
        data = self._data
        if isinstance(data, Pack):
            size_max, count_max = node_limits(fill)
            if data.size + sum(map(len, elements)) > size_max or len(data) + len(elements) > count_max:
                self.enlarge()

    def enlarge(self) -> None:
        """Change from the compact encoding to the large one."""
        self._data = Quicklist(self.nodes)

    def shrink(self, fill: int, share: int = 2) -> None:
        """Become a listpack if the list is one node that is at most 1/``share`` full."""
        data = self._data
        if isinstance(data, Quicklist) and len(data.nodes) == 1:
            [node] = data.nodes
            size_max, count_max = node_limits(fill)
            # Redis divides only the limit that ``fill`` names.
            if node.size <= size_max // (share if fill < 0 else 1) and len(node) <= count_max // share:
                self._data = node

    # ---- adding

    def push(self, elements: Sequence[bytes], fill: int, *, left: bool) -> None:
        """Add each element in turn to one end. On the left the last one given ends up first."""
        self.make_room(elements, fill)
        data = self._data
        if isinstance(data, Quicklist):
            data.push(elements, fill, left=left)
        elif left:
            data.splice(0, 0, elements[::-1])
        else:
            data.splice(len(data), len(data), elements)

    def insert(self, index: int, element: bytes, fill: int) -> None:
        """Put an element before the one at ``index``, or last if that is the length."""
        if index in (0, len(self)):
            self.push((element,), fill, left=not index)
        else:
            self._put(index, element, fill, replace=False)

    def replace(self, index: int, element: bytes, fill: int) -> None:
        """Replace the element at ``index``."""
        self._put(index, element, fill, replace=True)
        self.shrink(fill)

    def _put(self, index: int, element: bytes, fill: int, *, replace: bool) -> None:
        self.make_room((element,), fill)
        data = self._data
        if isinstance(data, Pack):
            data.splice(index, index + replace, (element,))
        else:
            data.put(index, element, fill, replace=replace)

    # ---- removing

    def _drop(self, count: int, *, left: bool) -> None:
        data = self._data
        if isinstance(data, Quicklist):
            data.drop(count, left=left)
        elif left:
            data.splice(0, count)
        else:
            data.splice(len(data) - count, len(data))

    def pop(self, count: int, fill: int, *, left: bool) -> list[bytes]:
        """Take up to ``count`` elements from one end, the outermost first."""
        size = len(self._data)
        count = min(count, size)
        taken = self._data.slice(0, count) if left else self._data.slice(size - count, size)[::-1]
        self._drop(count, left=left)
        self.shrink(fill)
        return taken

    def rotate(self, fill: int, *, from_left: bool, to_left: bool) -> bytes:
        """Pop an element and push it back, checking the encoding only afterwards. The list must not be empty."""
        element = self.get(0 if from_left else len(self) - 1)
        self._drop(1, left=from_left)
        self.push((element,), fill, left=to_left)
        self.shrink(fill)
        return element

    def trim(self, start: int, end: int, fill: int) -> int:
        """Keep only the range [``start``, ``end``), and return the number of elements removed."""
        size = len(self)
        self._drop(start, left=True)
        self._drop(size - end, left=False)
        self.shrink(fill)
        return size - end + start

    def remove(self, element: bytes, count: int, fill: int) -> int:
        """Remove ``count`` equal elements from the left, or -``count`` from the right, or (0) all; returns how many."""
        left = most = abs(count) or len(self)
        splice = self._data.splice if isinstance(self._data, Quicklist) else Pack.splice
        for node in reversed(self.nodes) if count < 0 else self.nodes:
            places = node.positions(element)
            places = places[-left:] if count < 0 else places[:left]
            if places:
                between = node.slice(places[0], places[-1] + 1)
                splice(node, places[0], places[-1] + 1, [other for other in between if other != element])
            left -= len(places)
            if not left:
                break
        if left < most and isinstance(self._data, Quicklist):
            self._data.forget(most - left)
            self.shrink(fill)
        return most - left

    # ---- reading

    def get(self, index: int) -> bytes:
        """The element at ``index``."""
        return self._data[index]

    def slice(self, start: int, end: int) -> list[bytes]:
        """The elements [``start``, ``end``), as a new list."""
        return self._data.slice(start, end)

    def find(self, element: bytes, *, backwards: bool = False, limit: int = 0) -> Iterator[int]:
        """The indexes of equal elements, from the left or the right; with ``limit``, among that many elements only."""
        size, passed = len(self), 0
        limit = limit or size
        for node in reversed(self.nodes) if backwards else self.nodes:
            places = node.positions(element)
            for distance in [len(node) - 1 - place for place in reversed(places)] if backwards else places:
                if passed + distance < limit:
                    yield size - 1 - passed - distance if backwards else passed + distance
            passed += len(node)
            if passed >= limit:
                return

    def __iter__(self) -> Iterator[bytes]:
        return chain.from_iterable(self.nodes)

    # ---- for the keyspace

    def copy(self) -> Self:
        """An independent copy."""
        return type(self)(self._data.copy())

    def take_apart(self) -> Iterator[None]:
        """Free the list incrementally, one batch per iteration. It must not be used afterwards."""
        if isinstance(self._data, Quicklist):
            yield from self._data.take_apart()

    def memory(self, samples: int | None = None) -> int:
        """The size in bytes, from running totals."""
        return OBJECT_BYTES + self._data.memory(samples)

    def check(self) -> None:
        """Assert the invariants."""
        self._data.check()
