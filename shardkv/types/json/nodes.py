"""How JSON values are held.

A small value is its compact JSON text. A large array, object or string is a B-tree of *pages*: each page is itself the
compact text of an array, object or string with some of the members. Nothing is changed in place. A write copies one
page and the branches above it, so a long read can pause on a consistent version, and an error leaves nothing half done.
"""

from collections.abc import Generator
from typing import Final, NamedTuple

#: Bytes from which a page that is being built is full, and to which it may grow before it is split.
FILL: Final = 1024
PAGE: Final = 2048
#: The most parts of a branch.
FANOUT: Final = 32
#: A document of up to this many bytes is kept in one block that compaction can move. Each use then copies it.
MOVABLE_MAX: Final = 8 * 1024
#: Bytes of text that are parsed or joined without a pause.
AT_ONCE: Final = 192 * 1024
#: Levels of nesting that a client can store, as in Redis, and that a snapshot, an AOF or a primary can.
MAX_VALUE_DEPTH: Final = 127
MAX_DEPTH: Final = 512
#: Bytes of a document or a reply.
MAX_SIZE: Final = 1 << 31

# The kind of a value is the first byte of its text.
ARRAY: Final = ord("[")
OBJECT: Final = ord("{")
STRING: Final = ord('"')
CONTAINERS: Final = b"[{"
NUMBERS: Final = b"-0123456789"
BOOLEANS: Final = b"tf"
#: Formats that put the brackets or quotes of a kind around its content.
ENCLOSE: Final = {ARRAY: b"[%b]", OBJECT: b"{%b}", STRING: b'"%b"'}


class Tree(NamedTuple):
    """A large value, or a branch of one; never empty. ``node[0]`` is the kind both of a tree and of a text."""

    kind: int
    parts: tuple[Part, ...]  #: branches, or pages and large members
    counts: tuple[int, ...]  #: members in each part; for a string its bytes without escapes
    length: int  #: the sum of the counts
    size: int  #: bytes of all pages below
    names: NameIndex | None  #: only at the top of an object


class Member(NamedTuple):
    """A member that is too large for a page. The name is empty in an array."""

    name: bytes
    value: Tree


type Node = bytes | Tree
type Part = bytes | Tree | Member
#: A part and its count.
type Run = tuple[Part, int]
#: A name as JSON text with its quotes, or an array index.
type Key = bytes | int
type Location = tuple[Key, ...]
#: See ``name_index``.
type NameIndex = bytes | list[NameIndex]

#: Work that yields wherever other clients may be served.
type Steps[T] = Generator[None, None, T]


def finish[T](steps: Steps[T]) -> T:
    """Runs steps to their end without a pause."""
    try:
        while True:
            next(steps)
    except StopIteration as end:
        result: T = end.value
        return result


def size_of(part: Part) -> int:
    """The approximate length of its JSON text."""
    if isinstance(part, bytes):
        return len(part)
    return part.size if isinstance(part, Tree) else len(part.name) + part.value.size


_TYPE_NAMES: Final = dict(zip(b'[{"tfn', b"array object string boolean boolean null".split(), strict=True))


def type_name(node: Node) -> bytes:
    """The type as JSON.TYPE reports it."""
    return _TYPE_NAMES.get(node[0]) or (b"number" if b"." in node or b"e" in node else b"integer")
