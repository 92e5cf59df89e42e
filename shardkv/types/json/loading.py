"""Reads a document from a snapshot or DUMP payload of any release of RedisJSON."""

from math import isfinite

from ...module import Malformed, Reader, ReplyError
from .binary_formats import from_cbor
from .codec import dumps
from .nodes import MAX_DEPTH, Node, finish
from .parsing import parse, utf8

# The kinds of nodes in the format of RedisJSON 1.
_NULL, _STRING, _FLOAT, _INTEGER, _BOOLEAN, _OBJECT, _ARRAY, _NAME = (1 << bit for bit in range(8))


def load_root(source: Reader, version: int) -> Node:
    """Raises Malformed."""
    try:
        return finish(parse(_text(source, version), max_depth=MAX_DEPTH))
    except ReplyError as error:
        raise Malformed(f"an invalid JSON document: {error.text}") from None


def _text(source: Reader, version: int) -> bytes:
    if version == 0:
        return dumps(_old_tree(source, MAX_DEPTH))
    if version not in (2, 3, 4):
        raise Malformed(f"a JSON document in the unknown encoding version {version}")
    data = source.text()
    if version == 2 and source.number():
        source.text()  # the search index of RedisJSON's previews
        source.text()
    return from_cbor(data) if version == 4 else data


def _old_tree(source: Reader, depth: int) -> object:
    """A value in encoding version 0, which has a field or more for each node."""
    kind = source.number()
    if kind == _NULL:
        return None
    if kind == _STRING:
        return utf8(source.text())
    if kind == _FLOAT and isfinite(real := source.real()):
        return real
    if kind == _INTEGER:
        return source.signed()
    if kind == _BOOLEAN:
        return source.text() == b"1"
    if kind not in (_OBJECT, _ARRAY) or not depth:
        raise Malformed("a JSON document with an invalid or too deeply nested node")
    members: dict[str | int, object] = {}
    for position in range(source.number()):
        if kind == _OBJECT and source.number() != _NAME:
            raise Malformed("a JSON object with a member that has no name")
        name = utf8(source.text()) if kind == _OBJECT else position
        members[name] = _old_tree(source, depth - 1)
    return members if kind == _OBJECT else list(members.values())
