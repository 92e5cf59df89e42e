"""The inner loops of count-min sketches; ``kernels.pyx`` has the compiled versions."""

from array import array

from ....resp.numbers import INT64_MAX, INT64_MIN
from ..limits import MAX_UINT32
from ..murmur32 import cells_of


def cms_add(counters: array[int], width: int, item: bytes, increment: int) -> int:
    """Add to the item's counters, which saturate, and return the smallest. An increment of 0 only reads."""
    cells = cells_of(item, width, len(counters) // width)
    for cell in cells:
        counters[cell] = min(counters[cell] + increment, MAX_UINT32)
    return min(counters[cell] for cell in cells)


def _cell_max(counters: array[int]) -> int:
    return min((1 << 8 * counters.itemsize) - 1, INT64_MAX)


def cms_change(counters: array[int], width: int, item: bytes, increment: int) -> int | None:
    """Add to the item's counters, which may have any size, and return the smallest. None, with no change, if one would
    leave its range."""
    cells = cells_of(item, width, len(counters) // width)
    if not all(0 <= counters[cell] + increment <= _cell_max(counters) for cell in cells):
        return None
    for cell in cells:
        counters[cell] += increment
    return min(counters[cell] for cell in cells)


def cms_merge(sources: list[array[int]], weights: list[int]) -> array[int] | None:
    """The weighted sums of tables of equal size; None if one does not fit a counter, or a step not 64 bits."""
    merged, most = sources[0][:], _cell_max(sources[0])
    for cell in range(len(merged)):
        total = 0
        for source, weight in zip(sources, weights, strict=True):
            term = source[cell] * weight
            total += term
            if not (INT64_MIN <= term <= INT64_MAX and INT64_MIN <= total <= INT64_MAX):
                return None
        if not 0 <= total <= most:
            return None
        merged[cell] = total
    return merged
