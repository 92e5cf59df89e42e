"""The vector set value: named vectors with optional attributes, searchable by similarity."""

from collections.abc import Callable, Iterator
from heapq import nsmallest
from itertools import count, islice
from typing import TYPE_CHECKING, Final, Self

from sortedcontainers import SortedList
from xxhash import xxh3_64_intdigest

from ...module import Malformed, Reader, Value, Writer
from ...persist.rdb.faults import EmptyValue
from . import rdb
from .codes import Code, Coding, decode, encode
from .graph import TOP_LEVEL, Graph
from .projection import Projection
from .search import distances, search, sound

if TYPE_CHECKING:
    from random import Random

    from .codes import Singles

#: One in this many vectors on a layer is also on the next.
_THINNING: Final = 4
#: Bytes of an empty one.
_OVERHEAD: Final = 900
#: Overhead per element in dicts, lists and tuples, in bytes.
_ELEMENT: Final = 340
#: Bytes for each link that an element may have on the lowest layer, and of attributes without their text.
_LINK: Final = 4
_ATTRIBUTES: Final = 120
#: Elements freed per step.
_PORTION: Final = 256

#: Flags in RDB.
_PROJECTED: Final = 1
_DESCRIBED: Final = 2
_USUAL_DEGREE: Final = 16

_numbers: Final = count(1)


class VectorSet(Value, name="vectorset"):
    """A vector set. ``degree``: the links of an element (M of VADD)."""

    __slots__ = ("_names", "_number", "_sorted", "_text", "added", "attributes", "graph", "places", "projection")

    def __init__(self, dimension: int, coding: Coding, degree: int, projection: Projection | None = None) -> None:
        self.graph = Graph(dimension, coding, degree)
        self.projection = projection
        self.places: dict[bytes, int] = {}
        self._names: list[bytes] = []  #: by place
        self.attributes: dict[bytes, bytes] = {}  #: only for elements that have any
        self._sorted: SortedList[bytes] | None = None  #: all names; built on the first range query
        self.added = 0  #: elements that have ever been added
        self._number = 0
        self._text = 0  #: bytes of all names and attributes

    def __len__(self) -> int:
        return len(self._names)

    def __contains__(self, name: bytes) -> bool:
        return name in self.places

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._names)

    @property
    def dimension(self) -> int:
        """The stored dimension, after any projection."""
        return self.graph.points.dimension

    @property
    def coding(self) -> Coding:
        """The quantization type."""
        return self.graph.points.coding

    @property
    def number(self) -> int:
        """An ID that is unique within this process."""
        self._number = self._number or next(_numbers)
        return self._number

    # ---- changing

    def add(self, name: bytes, vector: Singles, width: int) -> bool:
        """Add an element (True) or update its vector (False). ``width``: candidates examined."""
        known = name in self.places
        if known:
            self._forget(name)
        elif self._sorted is not None:
            self._sorted.add(name)
        # A hash of the name stands in for chance, so that replicas and the AOF build the same graph.
        level, chance = 0, xxh3_64_intdigest(name) / (1 << 64)
        while level < TOP_LEVEL and (chance := chance * _THINNING) < 1:
            level += 1
        self.graph.add(self.code(vector), level, width)
        self.places[name] = len(self._names)
        self._names.append(name)
        self._text += len(name)
        self.added += 1
        return not known

    def remove(self, name: bytes) -> bool:
        """Remove an element. False if it does not exist."""
        if name not in self.places:
            return False
        self._forget(name)
        self.describe(name, b"")
        if self._sorted is not None:
            self._sorted.remove(name)
        return True

    def _forget(self, name: bytes) -> None:
        place = self.places.pop(name)
        self._text -= len(name)
        self.graph.remove(place)
        last = self._names.pop()
        if place < len(self._names):
            self._names[place] = last
            self.places[last] = place

    def describe(self, name: bytes, attributes: bytes) -> None:
        """Set the attributes of an element; an empty value removes them."""
        self._text += len(attributes) - len(self.attributes.get(name, b""))
        if attributes:
            self.attributes[name] = attributes
        else:
            self.attributes.pop(name, None)

    def _append(self, name: bytes, code: Code) -> None:
        """Add an element whose links are still to come, for a loader."""
        self.places[name] = len(self._names)
        self._names.append(name)
        self._text += len(name)
        self.graph.points.append(code)

    # ---- reading

    def code(self, vector: Singles) -> Code:
        """Convert a vector to this set's stored form."""
        return Code(*encode(vector, self.coding))

    def held(self, name: bytes) -> Code | None:
        """An element's quantized vector."""
        place = self.places.get(name)
        return None if place is None else self.graph.points[place]

    def vector(self, name: bytes) -> Singles | None:
        """An element's approximate original vector."""
        code = self.held(name)
        return None if code is None else decode(code, self.coding, self.dimension)

    def similar(
        self,
        vector: Singles,
        width: int,
        wanted: Callable[[bytes | None], bool] | None = None,
        effort: int = 0,
        *,
        exactly: bool = False,
    ) -> list[tuple[float, bytes]]:
        """The ``width`` nearest elements with their distances. ``wanted`` filters by attributes, within a limited
        number of search steps. ``exactly`` scans all elements.
        """
        names, graph = self._names, self.graph
        if not names:
            return []
        accept: Callable[[int], bool] | None = None
        if wanted is not None:
            attributes = self.attributes.get

            def accept(place: int) -> bool:
                return wanted(attributes(names[place]))

        query = self.code(vector)
        width = min(width, len(names))
        if exactly:
            places = [place for place in range(len(names)) if accept is None or accept(place)]
            found = nsmallest(width, zip(distances(graph.points, query, places), places, strict=True))
        else:
            found = search(graph.points, graph.links, query, graph.descend(query, 0), 0, width, accept, effort)
        return [(distance, names[place]) for distance, place in found]

    def neighbours(self, name: bytes) -> list[list[tuple[float, bytes]]] | None:
        """An element's neighbours with their distances, from the highest layer down."""
        place = self.places.get(name)
        if place is None:
            return None
        points, names = self.graph.points, self._names
        return [
            [(away, names[other]) for away, other in zip(distances(points, points[place], others), others, strict=True)]
            for others in reversed(self.graph.links[place])
        ]

    def pick(self, rng: Random) -> bytes:
        """A random element."""
        return rng.choice(self._names)

    def sample(self, rng: Random, number: int) -> list[bytes]:
        """Up to the given number of distinct random elements."""
        return rng.sample(self._names, min(number, len(self._names)))

    def between(self, low: bytes, high: bytes | None, most: int | None) -> list[bytes]:
        """The names from ``low`` on and before ``high``, in order."""
        names = self._sorted
        if names is None:
            names = self._sorted = SortedList(self._names)
        start = names.bisect_left(low)
        end = len(names) if high is None else names.bisect_left(high)
        return list(names.islice(start, end if most is None else min(end, start + most)))

    # ---- the value interface

    def copy(self) -> VectorSet:
        """An independent copy."""
        made = VectorSet(self.dimension, self.coding, self.graph.degree, self.projection)
        made.graph = self.graph.copy()
        made.places = self.places.copy()
        made._names = self._names[:]
        made.attributes = self.attributes.copy()
        made.added, made._text = self.added, self._text
        return made

    def take_apart(self) -> Iterator[object]:
        """Free the set incrementally, one batch per iteration. It must not be used afterwards."""
        self._sorted = None
        self.places.clear()
        for held in (self.graph.links, self._names):
            while held:
                del held[-_PORTION:]
                yield None
        while self.attributes:
            for name in list(islice(self.attributes, _PORTION)):
                del self.attributes[name]
            yield None

    def memory(self, samples: int | None = None) -> int:
        """An estimate of the bytes held, from running totals."""
        size, graph = len(self._names), self.graph
        total = _OVERHEAD + len(graph.points.data) + (len(self.projection.weights) if self.projection else 0)
        links = _LINK * min(size, 2 * graph.degree)
        return total + self._text + (_ELEMENT + links) * size + _ATTRIBUTES * len(self.attributes)

    def check(self) -> None:
        """Assert the invariants."""
        size = len(self._names)
        assert len(self.places) == len(self.graph) == len(self.graph.points) == size
        assert all(self.places[name] == place for place, name in enumerate(self._names))
        assert self._text == sum(map(len, (*self._names, *self.attributes.values())))
        assert self.attributes.keys() <= self.places.keys()
        assert self._sorted is None or list(self._sorted) == sorted(self._names)
        assert sound(self.graph.links)
        assert size <= self.added

    # ---- persistence

    def save(self, out: Writer) -> None:
        """Write the set in the layout of Redis."""
        projection, attributes = self.projection, self.attributes
        flags = (_PROJECTED if projection else 0) | (_DESCRIBED if attributes else 0)
        out.numbers((self.dimension, len(self), self.coding | self.graph.degree << 8, flags))
        if projection:
            out.number(projection.dimension)
            out.text(projection.weights)
        for place, name in enumerate(self):
            out.text(name)
            if attributes:
                out.text(attributes.get(name, b""))
            rdb.save_node(out, self.graph, place)

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        """Read a set that shardkv or Redis has saved."""
        dimension, size, form, flags = source.numbers(4)
        coding, degree = form & 0xFF, form >> 8 & 0xFFFF
        if version or not dimension or coding not in set(Coding):
            raise Malformed("vectors with dimension 0 or an unknown quantization")
        projection = None
        if flags & _PROJECTED:
            before, weights = source.number(), source.text()
            if before < dimension or len(weights) != 4 * dimension * before:
                raise Malformed("a projection that does not fit the vectors")
            projection = Projection(before, weights)
        if not size:
            raise EmptyValue(source.end())
        made = cls(dimension, Coding(coding), degree or _USUAL_DEGREE, projection)
        made._load_elements(source, size, described=bool(flags & _DESCRIBED))
        return made

    def _load_elements(self, source: Reader, size: int, *, described: bool) -> None:
        ids: dict[int, int] = {}
        linked: list[list[list[int]]] = []
        for place in range(size):
            name = source.text()
            if described:
                self.describe(name, source.text())
            number, code, layers = rdb.load_node(source, self.graph)
            if name in self or ids.setdefault(number, place) != place:
                raise Malformed("a duplicate element name or id in a vector set")
            self._append(name, code)
            linked.append(layers)
        rdb.link(self.graph, ids, linked)
        self.added = max(len(ids), *ids)

    def digest_items(self) -> Iterator[tuple[bytes, ...]]:
        yield b"%d" % len(self), b"%d" % self.dimension
        for place, name in enumerate(self):
            attributes = self.attributes.get(name)
            yield self.graph.points[place].data, name, *(() if attributes is None else (attributes,))
