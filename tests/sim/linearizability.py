"""Checks that a register's history is linearizable: some order of all reads and writes fits their times.

Each value is written once, so a read identifies its write and no search is needed (Gibbons and Korach, 1997): the
operations on one value must be contiguous. If their earliest end precedes their latest start, the register certainly
held the value in between (a *forward* zone). Otherwise they could all happen at one moment (a *backward* zone). Forward
zones must not overlap, and no backward zone may lie inside one.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import pairwise


@dataclass(slots=True, eq=False)
class Operation:
    """``ended`` stays infinite if no answer came: a write may have happened then at any time, or never."""

    key: int
    value: int | None
    began: float
    ended: float = float("inf")
    reads: bool = False


def contradiction(operations: Iterable[Operation]) -> str:
    """Why the history of one key, initially None, is not linearizable; empty if it is."""
    clusters: dict[int | None, list[Operation]] = {None: [Operation(0, None, float("-inf"), float("-inf"))]}
    known = [operation for operation in operations if operation.ended < float("inf") or not operation.reads]
    for operation in known:
        if not operation.reads:
            clusters[operation.value] = [operation]
    for operation in known:
        if operation.reads:
            written = clusters.get(operation.value)
            if written is None or operation.ended < written[0].began:
                return f"{operation} saw what was not written yet"
            written.append(operation)
    forward, backward = [], []
    for value, cluster in clusters.items():
        end = min(operation.ended for operation in cluster)
        begin = max(operation.began for operation in cluster)
        if end < begin:
            forward.append((end, begin, value))
        elif len(cluster) > 1 or end < float("inf"):  # an unacknowledged, unread write may never have happened
            backward.append((begin, end, value))
    forward.sort(key=lambda zone: zone[:2])
    for first, second in pairwise(forward):
        if second[0] < first[1]:
            return f"the register held {first[2]} and {second[2]} at {second[0]}"
    for begin, end, value in backward:
        for zone in forward:
            if zone[0] < begin and end < zone[1]:
                return f"the register held {value} within {zone}"
    return ""
