"""The tables of a sparse database, which takes memory only for the slots in use: their entries are made on access.

They are indexed and iterated like a dense database's lists of all slots, which are faster. They cannot be sliced.
"""

from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from itertools import repeat
from typing import Any

from .slots import SLOT_COUNT
from .table import KeyTable, Tally


class _SparseTable(defaultdict[int, Any]):
    __slots__ = ()

    def __iter__(self) -> Iterator[Any]:
        """The entry of every slot, for reading: unused slots share one."""
        assert self.default_factory is not None
        return map(self.get, range(SLOT_COUNT), repeat(self.default_factory()))


def sparse_tables(tally: Tally) -> Any:
    """Stand-ins for ``values`` and ``access``."""
    return _SparseTable(partial(KeyTable, tally)), _SparseTable(int)
