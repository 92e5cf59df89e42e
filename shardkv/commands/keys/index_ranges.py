"""Index ranges, as the commands of lists and sorted sets take them."""


def span(start: int, stop: int, size: int) -> tuple[int, int]:
    """Convert an inclusive index range (negative: from the end) to a half-open range within ``size``."""
    if start < 0:
        start = max(0, start + size)
    if stop < 0:
        stop += size
    if start > stop or start >= size:
        return size, size
    return start, min(stop + 1, size)
