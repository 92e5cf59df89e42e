"""The nodes of a vector set's graph in RDB, as Redis's module saves them: the vector, then a list of numbers with the
id, the links of each layer, and the scale.

Redis also stores which link is the farthest; we omit that, and Redis recomputes it.
"""

from array import array
from struct import Struct
from typing import Final

from ...module import Malformed, Reader, Writer
from .codes import Code
from .graph import TOP_LEVEL, Graph
from .search import sound

#: From this encoding version on, an element stores which link is the farthest.
_FARTHEST_SINCE: Final = 1
_SCALE_AND_LENGTH: Final = Struct("<ff")


def save_node(out: Writer, graph: Graph, place: int) -> None:
    """Write one node. Ids begin at 1."""
    code, layers = graph.points[place], graph.links[place]
    numbers = [place + 1, len(layers) - 1]
    for layer, others in enumerate(layers):
        numbers += (len(others), max(len(others), graph.room(layer)), *[other + 1 for other in others])
    numbers.append(int.from_bytes(_SCALE_AND_LENGTH.pack(code.length, code.scale), "little"))
    out.text(code.data, compress=False)
    out.numbers((len(numbers), *numbers))


def load_node(source: Reader, graph: Graph) -> tuple[int, Code, list[list[int]]]:
    """The id of the next node, its vector, and the ids of its neighbours by layer."""
    blob = source.text()
    numbers = source.numbers(source.number())
    if len(blob) != graph.points.size or len(numbers) < 3:
        raise Malformed("a vector with the wrong size or no id")
    length, scale = _SCALE_AND_LENGTH.unpack(numbers[-1].to_bytes(8, "little"))
    return numbers[0], Code(blob, scale, length), _layers(numbers)


def _layers(numbers: list[int]) -> list[list[int]]:
    """The ids of neighbours by layer, from all numbers of an element."""
    level, version = numbers[1] & 0xFF, numbers[1] >> 24
    more = 1 if version >= _FARTHEST_SINCE else 0
    at, end = 2, len(numbers) - 1
    layers: list[list[int]] = []
    while at < end and len(layers) <= level:
        start = at + 2
        at = start + numbers[at] + more
        layers.append(numbers[start : at - more])
    if at != end or len(layers) != level + 1 or level > TOP_LEVEL or version > _FARTHEST_SINCE:
        raise Malformed("inconsistent link counts in a vector set")
    return layers


def link(graph: Graph, ids: dict[int, int], linked: list[list[list[int]]]) -> None:
    """Set the links, from the ids of neighbours."""
    try:
        for layers in linked:
            graph.links.append(tuple(array("I", map(ids.__getitem__, others)) for others in layers))
    except KeyError:
        raise Malformed("a link to a missing element") from None
    if not sound(graph.links):
        raise Malformed("links of a vector set that do not go both ways")
    graph.entry = max(range(len(graph)), key=lambda place: len(graph.links[place]))
