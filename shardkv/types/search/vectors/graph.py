"""An HNSW graph (Malkov and Yashunin, 2016) over the first slots of a space. Nodes are never removed."""

import math
from typing import Final

from .space import Near, Space

_GOLDEN_RATIO: Final = (math.sqrt(5) - 1) / 2


class Graph:
    """``size`` slots are linked. Equal vectors share one node, as many of them would crowd out all other links."""

    def __init__(self, space: Space, degree: int, width: int) -> None:
        self.size = 0
        self.copies: dict[int, list[int]] = {}
        self._space, self._degree, self._width = space, degree, max(width, degree)
        self._entry, self._top = 0, -1

    def _level_of(self, slot: int) -> int:
        """Geometrically distributed, and the same on every node."""
        return int(-math.log(1 - slot * _GOLDEN_RATIO % 1, self._degree))

    def link_next(self) -> None:
        """Add the first slot that is not in the graph."""
        space, slot = self._space, self.size
        blob, level = space.vector(slot), self._level_of(slot)
        space.add_node(level)
        self.size += 1
        at = space.descend(blob, self._entry, self._top, level)
        neighbours = {}
        for layer in range(min(level, self._top), -1, -1):
            neighbours[layer] = space.walk(blob, at, layer, self._width)
            at = neighbours[layer][0][1]
        if slot and space.vector(at) == blob:
            self.copies.setdefault(at, []).append(slot)
            return
        for layer, found in neighbours.items():
            space.connect(slot, layer, found)
        if level > self._top:
            self._entry, self._top = slot, level

    def search(self, blob: bytes, width: int) -> list[Near]:
        """About the ``width`` nearest nodes, nearest first."""
        return self._space.walk(blob, self._space.descend(blob, self._entry, self._top, 0), 0, width)
