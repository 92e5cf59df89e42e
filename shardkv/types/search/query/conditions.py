"""The parts of a query that do not nest: patterns, tag lists, ranges, vector clauses and attributes."""

from collections.abc import Callable
from math import inf, isfinite
from typing import Final, NamedTuple

from shardkv.errors import ReplyError

from ..arguments import Steps, shown, to_integer, to_number
from ..fields.places import METERS_PER_UNIT
from . import nodes
from .lexer import Token, Tokens, unescape
from .nodes import Node
from .options import MAX_SLOP

PATTERNS: Final = ("PREFIX", "SUFFIX", "INFIX", "WILDCARD")
WORDS: Final = ("WORD", "NUMBER")
_RELATIONS: Final = (b"WITHIN", b"CONTAINS", b"INTERSECTS", b"DISJOINT")
_BOOLEANS: Final = {b"true": True, b"1": True, b"false": False, b"0": False}
_VECTOR_ATTRIBUTES: Final = (
    b"YIELD_DISTANCE_AS",
    b"EF_RUNTIME",
    b"EPSILON",
    b"HYBRID_POLICY",
    b"BATCH_SIZE",
    b"SHARD_K_RATIO",
    b"SEARCH_WINDOW_SIZE",
    b"USE_SEARCH_HISTORY",
    b"SEARCH_BUFFER_CAPACITY",
)
_MAX_WILDCARD_BYTES: Final = 1024
_MAX_VECTOR_ATTRIBUTES: Final = 64


def pattern(tokens: Tokens) -> nodes.Pattern:
    """``ab*``, ``*ab``, ``*ab*`` or ``w'a?b*'``."""
    kind, text, _ = tokens.take()
    if tokens.modern and text.startswith(b"$"):
        text = tokens.text_parameter(text[1:])
    elif kind != "WILDCARD" and text[:1] in b"\"'":
        text = text[1:-1]
    if kind != "WILDCARD":
        text = unescape(text)
    elif len(text) > _MAX_WILDCARD_BYTES:
        raise ReplyError(f"Wildcard query string is too long. Maximum allowed length is {_MAX_WILDCARD_BYTES}")
    return nodes.Pattern(kind, text)


def tags(tokens: Tokens, field: bytes) -> Steps[Node]:
    """What follows ``{``. Dialect 1 accepts any number of closing braces."""
    found = [(yield from _tag(tokens))]
    while tokens.accept("|"):
        found.append((yield from _tag(tokens)))
        if tokens.pause_is_due():
            yield
    if tokens.modern or tokens.next.kind != "END":
        tokens.take("}")
    while not tokens.modern and tokens.accept("}"):
        if tokens.pause_is_due():
            yield
    return nodes.Tags(field, children=found)


def _tag(tokens: Tokens) -> Steps[Node]:
    if tokens.next.kind in PATTERNS:
        return pattern(tokens)
    words: list[Node] = []
    while not words or tokens.next.kind in (*WORDS, "QUOTED", "PARAM"):
        kind, written, _ = tokens.next
        words.append(
            nodes.Term(tokens.word(*WORDS, "QUOTED"), verbatim=kind == "QUOTED", written=written * (kind == "WORD"))
        )
        if tokens.pause_is_due():
            yield
    return words[0] if len(words) == 1 else nodes.Intersection(children=words)


def bound(text: bytes, side: str, refused: float | None = None) -> tuple[float, bool]:
    """A limit of a range, and whether it is excluded."""
    number = to_number(text.removeprefix(b"("))
    if number is None or number == refused:
        raise ReplyError(f"Bad {side} range: {shown(text.removeprefix(b'('))}")
    return number, text.startswith(b"(")


def _sign(tokens: Tokens) -> int:
    """Consume the sign before a parameter, or in dialect 1 before a number."""
    signed = tokens.next.kind in ("+", "-") and (tokens.after_next.kind == "PARAM" or not tokens.modern)
    return -1 if signed and tokens.take().kind == "-" else 1


class _Operand(NamedTuple):
    """A number between brackets. Only what follows it shows whether it is a limit or a coordinate."""

    excluded: bool
    sign: int
    token: Token
    text: bytes

    @classmethod
    def read(cls, tokens: Tokens) -> _Operand:
        return cls(tokens.accept("("), _sign(tokens), tokens.next, tokens.value("NUMBER"))

    def as_limit(self, side: str, refused: float | None = None) -> tuple[float, bool]:
        as_given = self.token.kind == "PARAM" and self.sign > 0
        number, is_open = bound(self.text, side, refused if as_given else None)
        return self.sign * number, self.excluded or is_open

    def as_number(self) -> float:
        return self.sign * _to_real(self.token.text, self.text)


def comparison(tokens: Tokens, field: bytes) -> Node:
    """``>= 5`` after a field."""
    sign = tokens.take().kind
    number = _sign(tokens) * _real(tokens)
    found = nodes.Range(
        field, -inf if "<" in sign else number, sign == ">", inf if ">" in sign else number, sign == "<"
    )
    return nodes.Negation(children=[found]) if sign == "!=" else found


def bracketed(tokens: Tokens, field: bytes) -> Node:
    """What follows ``[``: a numeric range, a circle, a shape or a vector range."""
    node = _named(tokens, field) if tokens.modern and tokens.next.kind == "WORD" else _numeric(tokens, field)
    tokens.take("]")
    return node


def _numeric(tokens: Tokens, field: bytes) -> Node:
    first = _Operand.read(tokens)
    if tokens.modern and tokens.next.kind == "]" and not (only := first.as_limit("lower"))[1]:
        return nodes.Range(field, *only, *only)
    second = _Operand.read(tokens)
    if tokens.next.kind == "]":
        return nodes.Range(field, *first.as_limit("lower", inf), *second.as_limit("upper", -inf))
    return circle(field, first.as_number(), second.as_number(), _real(tokens), tokens.value(*WORDS, "QUOTED"))


def _real(tokens: Tokens) -> float:
    return _to_real(tokens.next.text, tokens.value("NUMBER"))


def _to_real(name: bytes, text: bytes) -> float:
    number = to_number(text)
    if number is None:
        raise ReplyError(f"Invalid numeric value ({shown(text)}) for parameter `{shown(name)}`")
    return number


def circle(field: bytes, longitude: float, latitude: float, radius: float, unit: bytes) -> Node:
    """A checked geo filter."""
    if unit.lower() not in METERS_PER_UNIT:
        raise ReplyError("Invalid GeoFilter unit")
    if abs(longitude) > 180 or abs(latitude) > 90:
        raise ReplyError("Invalid GeoFilter lat/lon")
    if radius <= 0:
        raise ReplyError("Invalid GeoFilter radius")
    return nodes.Radius(field, longitude, latitude, radius, unit.lower())


def _named(tokens: Tokens, field: bytes) -> Node:
    word = tokens.take()
    if tokens.next.kind == "PARAM" and tokens.after_next.kind == "]":
        if word.text.upper() not in _RELATIONS:
            raise ReplyError(f"Syntax error: Expecting a geoshape predicate at offset {tokens.next.offset}")
        return nodes.Shape(field, word.text.upper().decode(), tokens.value())
    radius, name = _real(tokens), tokens.take("PARAM").text
    if word.text.upper() != b"VECTOR_RANGE":
        raise tokens.error(word, "expecting vector similarity range command")
    return nodes.VectorRange(field, name, tokens.parameter(name), {}, radius=radius)


def knn(tokens: Tokens, field_name: Callable[[Token, str], bytes]) -> Steps[nodes.Knn]:
    """``[KNN k @field $blob name value ... AS alias]`` with its attributes."""
    tokens.take("[")
    word, count = tokens.take("WORD"), tokens.take("NUMBER", "PARAM")
    field, name = field_name(tokens.take("FIELD"), "VECTOR"), tokens.take("PARAM").text
    if word.text.upper() != b"KNN":
        raise tokens.error(word, "Expecting Vector Similarity command")
    node = nodes.Knn(field, name, b"", {})
    while not tokens.accept("]"):
        _set_vector_attribute(node, tokens.take("WORD").text, tokens.value(*WORDS))
        if tokens.pause_is_due():
            yield
    if tokens.accept("=>"):
        yield from attributes(tokens, node)
    tokens.take("END")
    node.blob, node.k = tokens.parameter(name), _count(tokens, count)
    if node.alias is None:
        node.alias = b"__%b_score" % field
    return node


def _count(tokens: Tokens, token: Token) -> int:
    text = tokens.parameter(token.text) if token.kind == "PARAM" else token.text
    count = to_integer(text)
    if count is not None and count >= 0:
        return count
    if token.kind == "NUMBER":
        raise tokens.error(token)
    raise ReplyError(f"Invalid numeric value ({shown(text)}) for parameter `{shown(token.text)}`")


def attributes(tokens: Tokens, node: Node) -> Steps[None]:
    """``{$name: value; ...}``"""
    tokens.take("{")
    if tokens.pause_is_due():
        yield
    while tokens.next.kind != "}":
        if tokens.pause_is_due():
            yield
        name = tokens.take("PARAM").text
        tokens.take(":")
        _set_attribute(node, name, tokens.value(*WORDS, "QUOTED"))
        if not tokens.accept(";"):
            break
    tokens.take("}")


def _set_attribute(node: Node, name: bytes, value: bytes) -> None:
    match name.upper():
        case b"WEIGHT" if (weight := to_number(value)) is not None and isfinite(weight) and weight >= 0:
            node.weight = weight
        case b"SLOP" if (slop := to_integer(value)) is not None and slop >= -1:
            node.slop = min(slop, MAX_SLOP)
        case b"INORDER" if value.lower() in _BOOLEANS:
            node.in_order = _BOOLEANS[value.lower()]
        case b"PHONETIC" if value.lower() in _BOOLEANS:
            node.phonetic = _BOOLEANS[value.lower()]
        case b"WEIGHT" | b"SLOP" | b"INORDER" | b"PHONETIC":
            raise ReplyError(f"Invalid value ({shown(value)}) for `{shown(name)}`")
        case known if known in _VECTOR_ATTRIBUTES and isinstance(node, nodes.Vector):
            _set_vector_attribute(node, name, value)
        case _:
            raise ReplyError(f"Invalid attribute {shown(name)}")


def _set_vector_attribute(node: nodes.Vector, name: bytes, value: bytes) -> None:
    if name.upper() in (b"AS", b"YIELD_DISTANCE_AS"):
        if not value:
            raise ReplyError(f"Invalid value () for `{shown(name)}`")
        if node.alias is not None:
            raise ReplyError(
                f"Distance field was specified twice for vector query: {shown(node.alias)} and {shown(value)}"
            )
        node.alias = value
    elif name.upper() in node.attributes:
        raise ReplyError("Error parsing vector similarity parameters: Parameter was specified twice")
    else:
        node.attributes[name.upper()] = value
        node.spellings += (name,)
        if len(node.spellings) > _MAX_VECTOR_ATTRIBUTES:
            raise ReplyError(f"A vector clause is limited to {_MAX_VECTOR_ATTRIBUTES} attributes")
