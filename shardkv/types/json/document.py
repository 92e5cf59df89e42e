"""The stored value. It is imported when a node starts, and imports what it needs later."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, Self

from ...module import Reader, Value, Writer
from .nodes import FILL, Member, Node, Part, Tree, size_of

#: Bytes of a Document, and of a bytes object without its content.
_DOCUMENT: Final = 48
_TEXT: Final = 48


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

    def _text(self) -> bytes:
        if isinstance(self.root, bytes):
            return self.root
        from .access import text_of

        return text_of(self.root)

    def save(self, out: Writer) -> None:
        out.text(self._text())

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        """Reads what any release of RedisJSON saved."""
        from .loading import load_root

        return cls(load_root(source, version))

    def copy(self) -> Self:
        return type(self)(self.root)

    def memory(self, samples: int | None = None) -> int:
        return _DOCUMENT + memory_of(self.root)

    def digest_items(self) -> Iterable[bytes]:
        return [self._text()]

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
