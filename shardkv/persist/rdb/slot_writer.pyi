from collections.abc import Callable

from ...keyspace.table import KeyTable
from .packing import Packing

def write_slot(
    table: KeyTable, packing: Packing, mark: Callable[[bytes], bytes] | None, keys: list[bytes] | None = None
) -> bytes: ...
