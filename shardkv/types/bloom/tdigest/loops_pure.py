"""The inner loops of t-digests; ``kernels.pyx`` has the compiled versions.

They work on the first ``count`` nodes of two parallel arrays, whose weights add up to ``total``. Estimates treat the
distribution as piecewise linear between the centres of the centroids; a centroid of weight 1 is an exact observation
and is not spread out. The order of the floating-point operations gives Redis's results to the last bit.
"""

from array import array
from math import isfinite, log, pi
from typing import Final

#: Comparisons per node after which ``_sort`` abandons quicksort. It is never reached up to a compression of 169.
_SORT_BUDGET: Final = 512


def _sort(nodes: list[tuple[float, float]]) -> None:
    """Sort pairs of mean and weight by mean.

    The order of equal means affects the centroids. Quicksort with Lomuto's partition around the middle element leaves
    them in Redis's order, but takes quadratic time on many equal values, so its work is bounded.
    """
    budget, pending = _SORT_BUDGET * len(nodes), [(0, len(nodes) - 1)]
    while pending and budget >= 0:
        first, last = pending.pop()
        if first >= last:
            continue
        budget -= last - first
        middle, split = (first + last) // 2, first
        pivot, nodes[middle] = nodes[middle], nodes[last]
        for index in range(first, last):
            if nodes[index][0] < pivot[0]:
                nodes[index], nodes[split] = nodes[split], nodes[index]
                split += 1
        nodes[last], nodes[split] = nodes[split], pivot
        pending += (first, split - 1), (split + 1, last)
    if budget < 0:
        nodes.sort()


def _blend(low: float, high: float, share: float, estimate: float) -> float:
    """An estimate between two means; computed from the share of ``high`` instead if it has overflowed."""
    if not isfinite(estimate):
        estimate = low * (1 - share) + high * share
    return low if estimate < low else high if estimate > high else estimate


def _margin(weight: float) -> float:
    """The weight on each side of a centroid's centre that lies exactly at its mean."""
    return 0.5 if weight == 1 else 0.0


def tdigest_compress(means: array[float], weights: array[float], count: int, total: float, compression: float) -> int:
    """Sort at least two nodes and join neighbours as far as the size bound allows. Returns how many are left."""
    nodes = list(zip(means[:count], weights[:count], strict=True))
    _sort(nodes)
    means[0], weights[0] = nodes[0]
    scale = compression / (2 * pi * total * log(total))
    last, before = 0, 0.0
    for mean, weight in nodes[1:]:
        joint = weights[last] + weight
        start, end = before / total, (before + joint) / total
        if joint * scale <= start * (1 - start) and joint * scale <= end * (1 - end):
            means[last] = _blend(means[last], mean, weight / joint, means[last] + (mean - means[last]) * weight / joint)
            weights[last] = joint
        else:
            before += weights[last]
            last += 1
            means[last], weights[last] = mean, weight
    return last + 1


def tdigest_value(means: array[float], weights: array[float], count: int, rank: float) -> float:
    """The value that has the weight ``rank`` below it."""
    centre = weights[0] / 2
    for left in range(count - 1):
        next_centre = centre + (weights[left] + weights[left + 1]) / 2
        if next_centre > rank:
            low, high = means[left], means[left + 1]
            behind, ahead = rank - centre - _margin(weights[left]), next_centre - rank - _margin(weights[left + 1])
            if behind < 0 or ahead <= 0:
                return low if behind < 0 else high
            return _blend(low, high, behind / (ahead + behind), (low * ahead + high * behind) / (ahead + behind))
        centre = next_centre
    return means[count - 1]


def tdigest_rank(means: array[float], weights: array[float], count: int, value: float) -> float:
    """The weight below a value, plus half of the weight that is equal to it."""
    below = equal = 0.0
    right = 0
    while right < count and means[right] <= value:
        if means[right] < value:
            below += weights[right]
        else:
            equal += weights[right]
        right += 1
    if equal or right in (0, count):
        return below + equal / 2
    low, high = means[right - 1], means[right]
    start = below - weights[right - 1] / 2 + _margin(weights[right - 1])
    span = below + weights[right] / 2 - _margin(weights[right]) - start
    if isfinite(span * (high - low)):
        return start + span * (value - low) / (high - low)
    return start + span * ((value / 2 - low / 2) / (high / 2 - low / 2))
