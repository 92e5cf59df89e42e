"""Hash slots, and inclusive ranges of them."""

from collections.abc import Iterable

SLOTS = 16384


def count_slots(ranges: Iterable[tuple[int, int]]) -> int:
    """How many slots inclusive ranges hold."""
    return sum(last - first + 1 for first, last in ranges)


def to_ranges(slots: Iterable[int]) -> tuple[tuple[int, int], ...]:
    """Slots as the fewest inclusive ranges, ascending."""
    ranges: list[tuple[int, int]] = []
    for slot in sorted(slots):
        if ranges and ranges[-1][1] == slot - 1:
            ranges[-1] = (ranges[-1][0], slot)
        else:
            ranges.append((slot, slot))
    return tuple(ranges)


def show_ranges(ranges: Iterable[tuple[int, int]]) -> str:
    """``0-5460, 9000``, or ``-`` for none."""
    return ", ".join(f"{first}-{last}" if first != last else str(first) for first, last in ranges) or "-"
