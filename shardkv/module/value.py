"""The base class of a module's data types."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable
from itertools import islice
from sys import getsizeof
from typing import TYPE_CHECKING, Any, ClassVar, Final, Self

from ..persist.aof.rewriting import restore_command
from ..persist.rdb.module_codec import Reader, Writer, module_id

if TYPE_CHECKING:
    from ..state.context import Context

#: The default size estimate looks at this many elements of each container, down to this depth.
_SAMPLES: Final = 8
_DEPTH: Final = 4


class Value:
    """A data type: ``class Filter(Value, name="seen-bits", version=1)``.

    ``name`` has nine characters and identifies the type in RDB files and in TYPE. ``version`` is stored with each value
    and passed to ``load``. Only ``save`` and ``load`` are required.
    """

    __slots__ = ()

    type_name: ClassVar[str] = ""
    type_version: ClassVar[int] = 0
    dump_version: ClassVar[int] = 0  #: the least RDB version that a DUMP payload of the type is marked with
    encoding: ClassVar[str] = "raw"

    def __init_subclass__(cls, name: str = "", version: int = 0) -> None:
        super().__init_subclass__()
        if name:
            module_id(name, version)
            for method in ("save", "load"):
                if not hasattr(cls, method):
                    raise TypeError(f"the type {cls.__name__} needs a method '{method}'")
            cls.type_name, cls.type_version = name, version

    if TYPE_CHECKING:

        def save(self, out: Writer) -> None:
            """Write the value's fields."""

        @classmethod
        def load(cls, source: Reader, version: int) -> Self:
            """Read what ``save`` of that version wrote. The input is untrusted: raise Malformed if it is invalid."""

    def __len__(self) -> int:
        """The number of elements."""
        return 1

    def copy(self) -> Self:
        """An independent copy, for COPY."""
        return self.load(Reader(_fields(self)), self.type_version)

    def memory(self, samples: int | None = None) -> int:
        """An estimate of the bytes held. It may be called after each command that uses the value."""
        return _size(self, _DEPTH)

    def rewrite(self, key: bytes) -> Iterable[list[bytes]]:
        """The requests that recreate the value, for an AOF without RDB preamble."""
        return [restore_command(key, self)]

    def digest_items(self) -> Iterable[bytes | tuple[bytes, ...]]:
        """The content for DEBUG DIGEST. The order of the items does not matter; the order within a tuple does."""
        return [_fields(self)]

    def linked_keys(self) -> Collection[bytes]:
        """The other keys that the value refers to. In a cluster they are in its slot."""
        return ()

    def migrated(self, ctx: Context, key: bytes) -> None:
        """Called after MIGRATE has brought the value from another node of the cluster."""

    def renamed(self, ctx: Context, old: bytes, new: bytes) -> None:
        """Called after RENAME has moved the value."""

    def rest(self) -> bool:
        """Called when the value is idle, so that it can switch to a smaller form. Returns whether it did."""
        return False

    @property
    def rests(self) -> bool:
        """Whether the value is in its smallest form."""
        return True

    def check(self) -> None:
        """Assert the invariants of the value; ``check_module`` calls it."""


def _fields(value: Value) -> bytes:
    out: list[bytes] = []
    value.save(Writer(out))
    return b"".join(out)


def _size(thing: Any, depth: int) -> int:
    """The bytes of an object and of what it holds, extrapolated from a few elements of each container."""
    if thing is None or (isinstance(thing, int) and -5 <= thing <= 256):
        return 0  # shared by the interpreter
    size = getsizeof(thing)
    if not depth or isinstance(thing, bytes | bytearray | str | int | float):
        return size
    if isinstance(thing, dict | list | tuple | set | frozenset | deque):
        columns = (thing, thing.values()) if isinstance(thing, dict) else (thing,)
        sampled = sum(_size(part, depth - 1) for column in columns for part in islice(column, _SAMPLES))
        return size + sampled * max(len(thing), _SAMPLES) // _SAMPLES
    slots = (name for base in type(thing).__mro__ for name in vars(base).get("__slots__", ()))
    attributes = (*(getattr(thing, name, None) for name in slots), *getattr(thing, "__dict__", {}).values())
    return size + sum(_size(attribute, depth - 1) for attribute in attributes)
