"""The syntax tree of a query."""

from collections.abc import Iterator
from dataclasses import dataclass, field


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class Node:
    """A part of a query, with the attributes that ``@field:`` and ``=> {...}`` gave it."""

    children: list[Node] = field(default_factory=list)
    fields: frozenset[bytes] | None = None  #: the TEXT fields to search; None for all
    weight: float = 1.0
    slop: int = -1
    in_order: bool | None = None
    phonetic: bool | None = None

    def walk(self) -> Iterator[Node]:
        """This node and all below it, parents first."""
        waiting = [self]
        while waiting:
            node = waiting.pop()
            yield node
            if node.children:
                waiting += reversed(node.children)

    def with_children(self, children: list[Node]) -> Node:
        """A copy with other children."""
        twin = object.__new__(type(self))
        for name in self.__dataclass_fields__:
            setattr(twin, name, getattr(self, name))
        twin.children = children
        return twin

    @property
    def has_attributes(self) -> bool:
        return self.weight != 1 or self.slop >= 0 or self.in_order is not None


class Nothing(Node):
    """An empty query, or one of stop words only."""


class Everything(Node):
    """``*``"""


class Intersection(Node):
    """``a b``"""


class Phrase(Node):
    """Words in quotes."""


class Union(Node):
    """``a | b``"""


class Negation(Node):
    """``-a``"""


class Optional(Node):
    """``~a``"""


@dataclass(slots=True, eq=False, repr=False)
class Term(Node):
    """A word or a tag."""

    text: bytes
    verbatim: bool = False  #: it stood in quotes, or is a number
    expanded: bool = False  #: a stem, synonym group or sound of a word of the query
    written: bytes = b""  #: a tag with its escapes, for FT.EXPLAIN


@dataclass(slots=True, eq=False, repr=False)
class Pattern(Node):
    """Stands for several words or tags."""

    kind: str  #: PREFIX, SUFFIX, INFIX, FUZZY or WILDCARD
    text: bytes
    distance: int = 0


@dataclass(slots=True, eq=False, repr=False)
class OfField(Node):
    """A condition on one field."""

    field: bytes


class Tags(OfField):
    """``@field:{a | b}``. A tag of several words is an Intersection of them."""


class Missing(OfField):
    """``ismissing(@field)``"""


@dataclass(slots=True, eq=False, repr=False)
class Range(OfField):
    """``@field:[low high]``, and comparisons."""

    low: float
    low_open: bool
    high: float
    high_open: bool


@dataclass(slots=True, eq=False, repr=False)
class Radius(OfField):
    """``@field:[longitude latitude radius unit]``"""

    longitude: float
    latitude: float
    radius: float
    unit: bytes


@dataclass(slots=True, eq=False, repr=False)
class Shape(OfField):
    """``@field:[WITHIN $wkt]``"""

    relation: str
    wkt: bytes


@dataclass(slots=True, eq=False, repr=False)
class Vector(OfField):
    """A comparison with a vector."""

    parameter: bytes
    blob: bytes
    attributes: dict[bytes, bytes]
    alias: bytes | None = None  #: the name of the distance in results
    spellings: tuple[bytes, ...] = ()  #: the names of the attributes as they were written


@dataclass(slots=True, eq=False, repr=False)
class VectorRange(Vector):
    """``@field:[VECTOR_RANGE radius $blob]``"""

    radius: float = 0.0


@dataclass(slots=True, eq=False, repr=False)
class Knn(Vector):
    """``filter=>[KNN k @field $blob]``: always the root. It has no child if the filter is ``*``."""

    k: int = 0


def distance_names(root: Node) -> list[bytes]:
    """The names under which a query yields vector distances."""
    names = [root.alias] if isinstance(root, Vector) and root.alias is not None else []
    for child in root.children:
        if type(child) is not Term:
            names += distance_names(child)
    return names
