"""A query tree as FT.EXPLAIN prints it."""

from collections.abc import Iterator
from itertools import repeat
from typing import TYPE_CHECKING, Final

from ..text.analysis import display
from . import nodes
from .lexer import unescape
from .nodes import Node

if TYPE_CHECKING:
    from ..schema import Schema

_OPENINGS: Final[dict[type[Node], bytes]] = {
    nodes.Intersection: b"INTERSECT {",
    nodes.Phrase: b"EXACT {",
    nodes.Union: b"UNION {",
    nodes.Negation: b"NOT{",
    nodes.Optional: b"OPTIONAL{",
    nodes.Knn: b"VECTOR {",
}
_STARS: Final = {"PREFIX": b"%b*", "SUFFIX": b"*%b", "INFIX": b"*%b*"}
_RELATIONS: Final = ("CONTAINS", "WITHIN", "DISJOINT", "INTERSECTS")


def explain(root: Node, schema: Schema) -> Iterator[bytes]:
    """The lines for a tree."""
    waiting: list[tuple[bytes, Node | bytes]] = [(b"", root)]  #: with its indentation: a node, or a closing line
    while waiting:
        indent, node = waiting.pop()
        if isinstance(node, bytes):
            yield indent + node
            continue
        scope = b""
        if node.fields is not None and not isinstance(node, nodes.Range | nodes.Radius | nodes.Nothing):
            scope = b"@%b:" % (b"|".join(field.name for field in schema.text_fields(node.fields)) or b"NULL")
        if not node.children:
            yield indent + scope + _leaf(node) + _attributes(node)
            continue
        yield indent + scope + (b"TAG:@%b {" % node.field if isinstance(node, nodes.Tags) else _OPENINGS[type(node)])
        closing = b"} => {%b}" % _vector(node) if isinstance(node, nodes.Knn) else b"}"
        waiting.append((indent, closing + _attributes(node)))
        waiting += zip(repeat(indent + b"  "), reversed(node.children))


def _leaf(node: Node) -> bytes:
    match node:
        case nodes.Term():
            return (node.written or display(node.text) or b'""') + b"(expanded)" * node.expanded
        case nodes.Pattern(kind="WILDCARD"):
            return b"WILDCARD{%b}" % unescape(node.text)
        case nodes.Pattern():
            return b"%b{%b}" % (node.kind.encode(), _STARS.get(node.kind, b"%b") % node.text)
        case nodes.Range():
            low, high = (b"<" if is_open else b"<=" for is_open in (node.low_open, node.high_open))
            return b"NUMERIC {%f %b @%b %b %f}" % (node.low, low, node.field, high, node.high)
        case nodes.Radius():
            return b"GEO %b:{%f,%f --> %f %b}" % (node.field, node.longitude, node.latitude, node.radius, node.unit)
        case nodes.Shape():
            return b"GEOSHAPE{%d %b}" % (_RELATIONS.index(node.relation) + 1, node.wkt)
        case nodes.Missing():
            return b"ISMISSING{%b}" % node.field
        case nodes.Knn() | nodes.VectorRange():
            return b"VECTOR {%b}" % _vector(node)
    return b"<WILDCARD>" if isinstance(node, nodes.Everything) else b"<empty>"


def _vector(node: nodes.Knn | nodes.VectorRange) -> bytes:
    if isinstance(node, nodes.Knn):
        what = b"K=%d nearest vectors to" % node.k
    else:
        what = b"Vectors that are within %g distance radius from" % node.radius
    parts = [b"%b `$%b` in vector index associated with field @%b" % (what, node.parameter, node.field)]
    parts += [b"%b = %b" % (name, node.attributes[name.upper()]) for name in node.spellings]
    if node.alias is not None:
        parts.append(b"yields distance as `%b`" % node.alias)
    return b", ".join(parts)


def _attributes(node: Node) -> bytes:
    parts = [b"$weight: %g;" % node.weight] if node.weight != 1 else []
    if isinstance(node, nodes.Term):
        return b" => {%b}" % parts[0] if parts else b""
    if node.slop >= 0:
        parts.append(b"$slop: %d;" % node.slop)
    if node.slop >= 0 or node.in_order:
        parts.append(b"$inorder: true;" if node.in_order else b"$inorder: false;")
    return b" => { %b }" % b" ".join(parts) if parts else b""
