"""The longest common subsequence of two strings, with bit-parallel rows.

Row ``i`` of the usual table, for the first ``i`` bytes of ``a``, grows by 0 or 1 from column to column, so it is kept
as one integer: bit ``j`` is 0 where the row grows at column ``j + 1``. A row takes a handful of operations on big
integers, and the walk back needs no more than these bits.
"""

from dataclasses import dataclass
from typing import Final

from ..extensions import is_compiled

if is_compiled(".kernels", __package__):
    from .kernels import common_subsequence
else:
    common_subsequence = None  # type: ignore[assignment]  # nothing is compiled

#: Up to this many cells, the compiled full-table algorithm is faster.
_TABLE_MAX: Final = 1 << 18


@dataclass(frozen=True, slots=True)
class CommonRange:
    """``a[a_start:a_end + 1] == b[b_start:b_end + 1]``: both ends are included, as LCS IDX reports them."""

    a_start: int
    a_end: int
    b_start: int
    b_end: int

    @property
    def length(self) -> int:
        """In bytes."""
        return self.a_end - self.a_start + 1


def _places(text: bytes) -> dict[int, int]:
    """For each byte value in ``text``, a bit mask of its positions."""
    width = (len(text) + 7) // 8
    marks = {byte: bytearray(width) for byte in set(text)}
    for index, byte in enumerate(text):
        marks[byte][index >> 3] |= 1 << (index & 7)
    return {byte: int.from_bytes(bits, "little") for byte, bits in marks.items()}


def lcs_length(a: bytes, b: bytes) -> int:
    """The length of the longest common subsequence."""
    full = (1 << len(b)) - 1
    places = _places(b)
    row = full
    for byte in a:
        kept = row & places.get(byte, 0)
        row = ((row + kept) | (row - kept)) & full
    return len(b) - row.bit_count()


def lcs(a: bytes, b: bytes) -> tuple[bytes, list[CommonRange]]:
    """A longest common subsequence and where it lies, last range first.

    Ties are broken as in Redis: backtrack from both ends and, where the bytes differ, drop the last byte of ``b``
    unless only dropping that of ``a`` keeps the length.
    """
    if common_subsequence is not None and (len(a) + 1) * (len(b) + 1) <= _TABLE_MAX:
        return common_subsequence(a, b, CommonRange)
    full = (1 << len(b)) - 1
    places = _places(b)
    rows = [full]
    row = full
    for byte in a:
        kept = row & places.get(byte, 0)
        row = ((row + kept) | (row - kept)) & full
        rows.append(row)
    found = bytearray()
    ranges: list[CommonRange] = []
    i, j = len(a), len(b)
    run = 0  # bytes of the range that the walk is in
    while i and j:
        if a[i - 1] == b[j - 1]:
            found.append(a[i - 1])
            run += 1
            i -= 1
            j -= 1
            continue
        if run:
            ranges.append(CommonRange(i, i + run - 1, j, j + run - 1))
            run = 0
        if rows[i] >> (j - 1) & 1:
            j -= 1
        else:
            i -= 1
    if run:
        ranges.append(CommonRange(i, i + run - 1, j, j + run - 1))
    found.reverse()
    return bytes(found), ranges
