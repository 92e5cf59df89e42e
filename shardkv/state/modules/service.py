"""The base class of a module's state beside the keys, such as an index."""

from collections.abc import Iterable, Mapping
from typing import ClassVar

from ...persist.rdb.module_codec import Reader, Writer, module_id
from .keyspace import Keyspace


class Service:
    """State of a module in one engine, created by the first ``ctx.service(cls)``. Every method is optional.

    A service with a ``name`` (nine characters, as for a ``Value``) is stored in snapshots.
    """

    type_name: ClassVar[str] = ""
    type_version: ClassVar[int] = 0
    after_keys: ClassVar[bool] = False  #: how its record is marked, for a module of redis-server that is to read it

    def __init_subclass__(cls, name: str = "", version: int = 0) -> None:
        super().__init_subclass__()
        if name:
            module_id(name, version)
            cls.type_name, cls.type_version = name, version

    def __init__(self, keyspace: Keyspace) -> None:
        self.keyspace = keyspace

    # ---- changes of the keyspace

    def changed(self, db: int, keys: Iterable[bytes]) -> None:
        """These followed keys may have changed: read their current values."""

    def emptied(self, db: int) -> None:
        """A database is being flushed."""

    def swapped(self, a: int, b: int) -> None:
        """Two databases were swapped (SWAPDB)."""

    def loaded(self) -> None:
        """All keys were replaced by those of a snapshot or the AOF."""

    def tick(self) -> None:
        """Called about once a second."""

    # ---- persistence

    def is_empty(self) -> bool:
        """Whether snapshots can leave the service out."""
        return False

    def save(self, out: Writer) -> None:
        """Write the state for a snapshot."""

    def load(self, source: Reader, version: int) -> None:
        """Read what ``save`` wrote into this new instance, which then replaces the old one."""

    def rewrite(self) -> Iterable[list[bytes]]:
        """The requests that recreate the state, for an AOF without RDB preamble and for imports."""
        return ()

    # ---- observation

    def memory(self) -> int:
        """The bytes held, which count against ``maxmemory``. It is called often."""
        return 0

    def info(self) -> Mapping[str, object]:
        """Fields for the Modules section of INFO. A dict as a value is a section of its own."""
        return {}
