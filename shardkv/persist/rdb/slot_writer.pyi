from collections.abc import Iterator

from ...keyspace.table import KeyTable
from .packing import Packing
from .usage_marks import UsageMarks

def write_slot(
    table: KeyTable, packing: Packing, marks: UsageMarks | None, chunk: int, blessed: set[bytes] | None = None
) -> Iterator[bytes]: ...
def write_keys(table: KeyTable, packing: Packing, keys: list[bytes]) -> bytes: ...
def write_value(value: object, packing: Packing) -> bytes | None: ...
