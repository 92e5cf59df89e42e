"""The graph of a vector set: a hierarchy of navigable small worlds (HNSW, Malkov and Yashunin 2016).

Each vector has an index (its *place*) and links to its neighbours on every layer up to its level. A search descends
from the entry point. Links are always bidirectional, which redis-server requires when it loads a graph.
"""

from array import array
from typing import TYPE_CHECKING, Final

from .codes import Code, Coding
from .search import Found, Points, choose, distances, search

if TYPE_CHECKING:
    from .search import Links

#: The highest level.
TOP_LEVEL: Final = 16
#: Candidates searched when a link must be replaced.
WIDTH: Final = 200


class Graph:
    """Vectors at places from 0 on, without gaps. ``degree``: links of a vector on a layer, twice that on the lowest."""

    __slots__ = ("degree", "entry", "links", "points")

    def __init__(self, dimension: int, coding: Coding, degree: int) -> None:
        self.points = Points(dimension, coding)
        self.degree = degree
        self.links: Links = []
        self.entry = 0  #: the entry point, unless the graph is empty

    def __len__(self) -> int:
        return len(self.links)

    @property
    def top(self) -> int:
        """The highest layer."""
        return len(self.links[self.entry]) - 1 if self.links else 0

    def room(self, layer: int) -> int:
        """The link limit on a layer. It is exceeded only to connect a vector that would otherwise be isolated."""
        return 2 * self.degree if layer == 0 else self.degree

    # ---- searching

    def descend(self, query: Code, layer: int) -> int:
        """The entry point for searching a layer."""
        at = self.entry
        for above in range(self.top, layer, -1):
            at = search(self.points, self.links, query, at, above, 1)[0][1]
        return at

    # ---- changing

    def add(self, code: Code, level: int, width: int) -> None:
        """Add a vector at the next place. ``width``: candidates examined on each layer."""
        new = len(self.links)
        at = self.descend(code, level) if new else 0
        top = self.top
        self.points.append(code)
        self.links.append(tuple(array("I") for _ in range(level + 1)))
        if not new:
            return
        for layer in range(min(level, top), -1, -1):
            found = search(self.points, self.links, code, at, layer, width)
            self._link(new, layer, found)
            at = found[0][1]
        if level > top:
            self.entry = new

    def remove(self, place: int) -> None:
        """Remove a vector. The last one gets its place."""
        links = self.links
        gone = links[place]
        for layer, others in enumerate(gone):
            for other in others:
                links[other][layer].remove(place)
        if place == self.entry:
            self._choose_entry(place)
        for layer, others in enumerate(gone):
            self._reconnect(list(others), layer)
        last = len(links) - 1
        if place != last:
            for layer, others in enumerate(links[last]):
                for other in others:
                    theirs = links[other][layer]
                    theirs[theirs.index(last)] = place
            links[place] = links[last]
            if self.entry == last:
                self.entry = place
        links.pop()
        self.points.fill(place)

    def _choose_entry(self, gone: int) -> None:
        highest = next((others for others in reversed(self.links[gone]) if others), None)
        if highest:
            self.entry = max(highest, key=lambda place: len(self.links[place]))
        else:
            others = (place for place in range(len(self.links)) if place != gone)
            self.entry = max(others, key=lambda place: len(self.links[place]), default=0)

    def _link(self, new: int, layer: int, found: list[Found]) -> None:
        """Link a vector to some of those that were found near it."""
        mine = self.links[new][layer]
        for distance, other in choose(self.points, found, self.degree):
            self._connect(new, other, layer, distance)
        for least, firm in ((self.degree // 2, False), (self.degree // 4, True)):
            for distance, other in found:
                if len(mine) >= least:
                    break
                if other not in mine:
                    self._connect(new, other, layer, distance, firm=firm)

    def _connect(self, new: int, other: int, layer: int, distance: float, *, firm: bool = False) -> None:
        """Link two vectors if the other has room or can drop a more distant link. ``firm``: link them regardless."""
        links = self.links
        theirs = links[other][layer]
        if len(theirs) >= self.room(layer):
            spare = self._spare(other, layer, firm=firm)
            if spare is not None and (firm or spare[0] > distance):
                theirs.remove(spare[1])
                links[spare[1]][layer].remove(other)
            elif not firm:
                return
        theirs.append(new)
        links[new][layer].append(other)

    def _spare(self, place: int, layer: int, *, firm: bool) -> Found | None:
        """The farthest neighbour that has enough other links."""
        links = self.links
        least = self.degree // (4 if firm else 2)
        theirs = links[place][layer]
        away = zip(distances(self.points, self.points[place], theirs), theirs, strict=True)
        return max((pair for pair in away if len(links[pair[1]][layer]) > least), default=None)

    def _reconnect(self, lonely: list[int], layer: int) -> None:
        """Reconnect the vectors that lost a neighbour to each other, nearest pairs first."""
        links, points = self.links, self.points
        pairs: list[tuple[float, int, int]] = []
        for at, place in enumerate(lonely[:-1], 1):
            others = lonely[at:]
            away = distances(points, points[place], others)
            pairs += ((distance, place, other) for distance, other in zip(away, others, strict=True))
        waiting = set(lonely)
        for _, one, other in sorted(pairs):
            if one in waiting and other in waiting and other not in links[one][layer]:
                links[one][layer].append(other)
                links[other][layer].append(one)
                waiting -= {one, other}
        for place in sorted(waiting):
            if len(links[place][layer]) < self.degree // 2 and layer <= self.top:
                code = points[place]
                near = search(points, links, code, self.descend(code, layer), layer, WIDTH)
                known = {place, *links[place][layer]}
                self._link(place, layer, [pair for pair in near if pair[1] not in known])

    # ---- copying

    def copy(self) -> Graph:
        """An independent copy."""
        made = Graph(self.points.dimension, self.points.coding, self.degree)
        made.points = self.points.copy()
        made.links = [tuple(others[:] for others in layers) for layers in self.links]
        made.entry = self.entry
        return made
