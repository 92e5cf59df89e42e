"""Dense copies of SORTABLE columns. Scanning one touches far less memory than a dict of scattered objects does."""

from __future__ import annotations

from array import array
from collections.abc import Sequence
from math import nan
from typing import Any, Final

from . import loops

#: A block covers ``1 << _BITS`` consecutive document ids.
_BITS: Final = 10
#: Blocks are made for a scan that reads at least one of this many ids.
_DENSITY: Final = 4


class ColumnCache:
    """The values of a document id never change, so a block of ids that are all assigned stays valid."""

    def __init__(self) -> None:
        self._blocks: dict[bytes, dict[int, Sequence[Any]]] = {}
        self.size = 0  #: bytes

    def values(self, name: bytes, column: dict[int, Any], docs: Sequence[int], last_id: int) -> list[Any]:
        """The value of each of these documents, or None. ``last_id`` is the highest id assigned so far."""
        blocks = self._blocks.setdefault(name, {})
        if (1 << _BITS) // 2 <= docs[-1] - docs[0] < _DENSITY * len(docs):
            for number in range(docs[0] >> _BITS, min((docs[-1] >> _BITS) + 1, last_id >> _BITS)):
                if number not in blocks:
                    blocks[number] = _dense(loops.look_up(column, range(number << _BITS, number + 1 << _BITS)))
                    self.size += 8 << _BITS
        return loops.gather(blocks, _BITS, column, array("I", docs))


def _dense(values: list[Any]) -> Sequence[Any]:
    if bytes in map(type, values):
        return values
    return array("d", [nan if value is None else value for value in values])
