"""The vector set: elements with a vector each, found by how near that is to another, and perhaps with attributes."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from heapq import nsmallest
from itertools import count, islice
from sys import getsizeof
from typing import TYPE_CHECKING, Final, Self

from sortedcontainers import SortedList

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

#: Of so many vectors on a layer one is on the next as well.
_THINNING: Final = 4
#: Bytes of an empty one.
_OVERHEAD: Final = 900
#: Bytes of an element beside its name, vector and links: its places in dicts, lists and tuples.
_ELEMENT: Final = 220
#: Elements that are freed in one go.
_PORTION: Final = 256

#: Flags in RDB.
_PROJECTED: Final = 1
_DESCRIBED: Final = 2
_USUAL_DEGREE: Final = 16

_numbers: Final = count(1)


class VectorSet(Value, name="vectorset"):
    """A vector set. ``degree``: the links of an element (M of VADD)."""

    __slots__ = ("_names", "_number", "_sorted", "added", "attributes", "graph", "places", "projection")

    weighed_each_write = False

    def __init__(self, dimension: int, coding: Coding, degree: int, projection: Projection | None = None) -> None:
        self.graph = Graph(dimension, coding, degree)
        self.projection = projection
        self.places: dict[bytes, int] = {}
        self._names: list[bytes] = []  #: by place
        self.attributes: dict[bytes, bytes] = {}  #: of those that have some
        self._sorted: SortedList[bytes] | None = None  #: all names, once somebody has asked for a range
        self.added = 0  #: elements that have ever been added
        self._number = 0

    def __len__(self) -> int:
        return len(self._names)

    def __contains__(self, name: bytes) -> bool:
        return name in self.places

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._names)

    @property
    def dimension(self) -> int:
        """Of the vectors as they are held."""
        return self.graph.points.dimension

    @property
    def coding(self) -> Coding:
        """How vectors are held."""
        return self.graph.points.coding

    @property
    def number(self) -> int:
        """One that no other vector set of this process has."""
        self._number = self._number or next(_numbers)
        return self._number

    # ---- changing

    def add(self, name: bytes, vector: Singles, width: int, rng: Random) -> bool:
        """Add an element, or give it another vector (False). ``width``: neighbours that are looked at."""
        known = name in self.places
        if known:
            self._forget(name)
        elif self._sorted is not None:
            self._sorted.add(name)
        level = 0
        while level < TOP_LEVEL and rng.random() * _THINNING < 1:
            level += 1
        self.graph.add(self.code(vector), level, width)
        self.places[name] = len(self._names)
        self._names.append(name)
        self.added += 1
        return not known

    def remove(self, name: bytes) -> bool:
        """Take an element away. False if there is no such."""
        if name not in self.places:
            return False
        self._forget(name)
        self.attributes.pop(name, None)
        if self._sorted is not None:
            self._sorted.remove(name)
        return True

    def _forget(self, name: bytes) -> None:
        place = self.places.pop(name)
        self.graph.remove(place)
        last = self._names.pop()
        if place < len(self._names):
            self._names[place] = last
            self.places[last] = place

    def describe(self, name: bytes, attributes: bytes) -> None:
        """Set the attributes of an element; empty ones are none."""
        if attributes:
            self.attributes[name] = attributes
        else:
            self.attributes.pop(name, None)

    def _append(self, name: bytes, code: Code) -> None:
        """Add an element whose links are still to come, for a loader."""
        self.places[name] = len(self._names)
        self._names.append(name)
        self.graph.points.append(code)

    # ---- reading

    def code(self, vector: Singles) -> Code:
        """A vector as it is held here."""
        return Code(*encode(vector, self.coding))

    def held(self, name: bytes) -> Code | None:
        """The vector of an element as it is held."""
        place = self.places.get(name)
        return None if place is None else self.graph.points[place]

    def vector(self, name: bytes) -> Singles | None:
        """The vector of an element, about as it was given."""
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
        """The ``width`` elements whose vectors are nearest, with their distances. ``wanted``: by their attributes; that
        many steps of a search are taken at most to find some. ``exactly``: all are looked at."""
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
        """To whom an element is linked, with the distances, from the highest layer down."""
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
        """So many different random elements, or all."""
        return rng.sample(self._names, min(number, len(self._names)))

    def between(self, low: bytes, high: bytes | None, most: int | None) -> list[bytes]:
        """The names from ``low`` on and before ``high``, in order."""
        names = self._sorted
        if names is None:
            names = self._sorted = SortedList(self._names)
        start = names.bisect_left(low)
        end = len(names) if high is None else names.bisect_left(high)
        return list(names.islice(start, end if most is None else min(end, start + most)))

    # ---- what every value answers

    def copy(self) -> VectorSet:
        """An independent copy."""
        made = VectorSet(self.dimension, self.coding, self.graph.degree, self.projection)
        made.graph = self.graph.copy()
        made.places = self.places.copy()
        made._names = self._names[:]
        made.attributes = self.attributes.copy()
        made.added = self.added
        return made

    def take_apart(self) -> Iterator[object]:
        """Free the set part by part, each time a part is asked for. Nothing may use it any more."""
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
        """An estimate of the bytes held, from the names, links and attributes of so many elements (None: of all)."""
        size = len(self._names)
        looked = size if not samples else min(size, samples)
        total = _OVERHEAD + len(self.graph.points.data) + (len(self.projection.weights) if self.projection else 0)
        if looked:
            names = sum(getsizeof(name) for name in self._names[:looked])
            links = sum(getsizeof(others) for layers in self.graph.links[:looked] for others in layers)
            total += (names + links) * size // looked + _ELEMENT * size
        described = len(self.attributes)
        if described:
            some = list(islice(self.attributes.values(), looked))
            total += (sum(map(getsizeof, some)) // len(some) + 90) * described
        return total

    def check(self) -> None:
        """Assert the invariants."""
        size = len(self._names)
        assert len(self.places) == len(self.graph) == len(self.graph.points) == size
        assert all(self.places[name] == place for place, name in enumerate(self._names))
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
            raise Malformed("vectors of no dimension, or in an unknown form")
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
                raise Malformed("an element of a vector set whose name or id is there twice")
            self._append(name, code)
            linked.append(layers)
        rdb.link(self.graph, ids, linked)
        self.added = max(len(ids), *ids)

    def digest_items(self) -> Iterator[tuple[bytes, ...]]:
        yield b"%d" % len(self), b"%d" % self.dimension
        for place, name in enumerate(self):
            attributes = self.attributes.get(name)
            yield self.graph.points[place].data, name, *(() if attributes is None else (attributes,))
