"""The stored value. It is imported when a node starts, and imports what it needs later."""

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Final, Self

from ...extensions import is_compiled
from ...module import Reader, Value, Writer
from .nodes import FILL, MOVABLE_MAX, Member, Node, Part, Tree, size_of

#: Bytes of a Document, and of a bytes object without its content.
_DOCUMENT: Final = 64
_TEXT: Final = 48


def memory_of(node: Node) -> int:
    """An estimate of the bytes that a value takes. Branches and page headers add about an eighth to a large one."""
    if isinstance(node, bytes):
        return _TEXT + len(node)
    return 256 + node.size * 9 // 8 + (0 if node.names is None else 10 * node.length)


class Storage:
    """Holds a ``root``. The compiled version keeps one of up to ``MOVABLE_MAX`` bytes in a block of the pages, so it
    may return an equal root instead of the same object."""

    __slots__ = ("root",)

    room = 0  #: the bytes of that block; 0 if the root is kept as objects

    def __init__(self, root: Node) -> None:
        self.root = root

    @property
    def size(self) -> int:
        """The approximate length of its JSON text."""
        return size_of(self.root)


if not TYPE_CHECKING and is_compiled(".storage", __package__):
    from .storage import Storage


def is_same(old: Node | None, new: Node | None) -> bool:
    """Whether two roots that were read at different times show that a document has not changed."""
    return old is new or (old is not None and size_of(old) <= MOVABLE_MAX and old == new)


class Document(Storage, Value, name="ReJSON-RL", version=3):
    """A JSON document. Each change gives it a new ``root``."""

    __slots__ = ()

    def __len__(self) -> int:
        """About the number of pages."""
        return self.size // FILL + 1

    def _text(self) -> bytes:
        root = self.root
        if isinstance(root, bytes):
            return root
        from .access import text_of

        return text_of(root)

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
        return _DOCUMENT + (self.room or memory_of(self.root))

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
