"""The stored value, and its forms in snapshots and the AOF."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import isfinite
from typing import Final, Self

from ...module import Malformed, Reader, ReplyError, Value, Writer
from .access import text_of
from .codec import dumps
from .nodes import FILL, MAX_DEPTH, Member, Node, Part, Tree, finish, size_of
from .parsing import parse, utf8

#: Bytes of a Document, and of a bytes object without its content.
_DOCUMENT: Final = 48
_TEXT: Final = 48
# The kinds of nodes in the format of RedisJSON 1.
_NULL, _STRING, _FLOAT, _INTEGER, _BOOLEAN, _OBJECT, _ARRAY, _NAME = (1 << bit for bit in range(8))


def memory_of(node: Node) -> int:
    """An estimate of the bytes that a value takes. Branches and page headers add about an eighth to a large one."""
    if isinstance(node, bytes):
        return _TEXT + len(node)
    return 256 + node.size * 9 // 8 + (0 if node.names is None else 10 * node.length)


class Document(Value, name="ReJSON-RL", version=3):
    """A JSON document. Each change gives it a new ``root``."""

    __slots__ = ("root",)

    def __init__(self, root: Node) -> None:
        self.root = root

    def __len__(self) -> int:
        """About the number of pages."""
        return size_of(self.root) // FILL + 1

    def save(self, out: Writer) -> None:
        out.text(text_of(self.root))

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        """Reads what any release of RedisJSON saved."""
        try:
            root = finish(parse(source.text() if version in (2, 3) else _as_text(source, version), max_depth=MAX_DEPTH))
        except ReplyError as error:
            raise Malformed(f"an invalid JSON document: {error.text}") from None
        if version == 2 and source.number():
            source.text()  # the search index of RedisJSON's previews
            source.text()
        return cls(root)

    def copy(self) -> Self:
        return type(self)(self.root)

    def memory(self, samples: int | None = None) -> int:
        return _DOCUMENT + memory_of(self.root)

    def digest_items(self) -> Iterable[bytes]:
        return [text_of(self.root)]

    def take_apart(self) -> Iterator[None]:
        """Frees the document branch by branch."""
        parts: list[Part] = [self.root]
        self.root = b"null"
        while parts:
            part = parts.pop()
            if isinstance(part, Member):
                part = part.value
            if isinstance(part, Tree):
                parts += part.parts
                yield


def _as_text(source: Reader, version: int) -> bytes:
    from .binary_formats import from_cbor  # rarely needed

    if version not in (0, 4):
        raise Malformed(f"a JSON document in the unknown encoding version {version}")
    return from_cbor(source.text()) if version else dumps(_old_tree(source, MAX_DEPTH))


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
