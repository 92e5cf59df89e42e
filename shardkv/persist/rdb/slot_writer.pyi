from collections.abc import Callable, Iterator

from ...keyspace.table import KeyTable
from .packing import Packing

def write_slot(
    table: KeyTable, packing: Packing, mark: Callable[[bytes], bytes] | None, chunk: int
) -> Iterator[bytes]: ...
def write_keys(table: KeyTable, packing: Packing, keys: list[bytes]) -> bytes: ...
def write_value(value: object, packing: Packing) -> bytes | None: ...
