"""The pages that hold the keys and elements of all engines of a process. Without ``pages`` there are none."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from ..extensions import is_compiled


class Figures(NamedTuple):
    """The state of the heap. Sizes are bytes."""

    allocated: int  #: all blocks
    active: int  #: with the gaps between them
    resident: int  #: with the empty pages that are kept
    reclaimable: int  #: what compaction can free
    hits: int  #: blocks that were moved
    misses: int  #: and those that were examined and stayed


class Movable(Protocol):
    """An owner of blocks."""

    def compact(self, cursor: int, /) -> int:
        """Let some blocks move, from a cursor on (0: the first). Returns the next cursor, or 0 at the end. The owner
        may change between two calls."""


def figures() -> Figures:
    """The current figures."""
    return Figures(*read_figures())


def read_figures() -> tuple[int, ...]:
    """The fields of ``Figures``."""
    return (0,) * len(Figures._fields)


def moves_all() -> bool:
    """Whether this is the build for sanitizers. It has no pages, and moves every block in each pass of compaction."""
    return False


def begin_compaction() -> Iterator[None]:
    """Choose the pages whose blocks are to move, one size class per iteration."""
    yield from ()


def end_compaction() -> int:
    """Allocate again from those of the chosen pages that have not become empty. Returns their bytes."""
    return 0


_COMPILED: Final = is_compiled(".pages", __package__)
#: The name in INFO.
ALLOCATOR: Final = "shardkv" if _COMPILED else "pymalloc"
if not TYPE_CHECKING and _COMPILED:
    from .pages import begin_compaction, end_compaction, moves_all, read_figures  # noqa: F401  # for other modules
