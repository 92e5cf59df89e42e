"""The loops of aggregations over columns. ``kernels.pyx`` is the same, compiled."""

from array import array
from collections.abc import Iterable, Sequence
from typing import Any


def look_up(tables: list[dict[Any, Any]], keys: Iterable[Any]) -> list[Any]:
    """The value of each key, or None. ``tables`` are the parts of a SplitDict, or one dict."""
    return [tables[hash(key) % len(tables)].get(key) for key in keys]


def number_keys(
    tables: list[Any], keys: Sequence[Any], known: list[Any], at: int, fresh: list[Any], first: int, most: int
) -> int:
    """From ``at`` on, replace each None in ``known`` with the number of its key. A key without one is added to
    ``fresh``, whose numbers begin at ``first``. Returns where it stopped: at the end, or with ``most`` fresh keys."""
    while at < len(keys) and len(fresh) < most:
        if known[at] is None:
            key, number = keys[at], first + len(fresh)
            known[at] = tables[hash(key) % len(tables)].setdefault(key, number)
            if known[at] == number:
                fresh.append(key)
        at += 1
    return at


def has_none(values: Sequence[Any]) -> bool:
    """Whether a value is missing."""
    return None in values


def all_of_type(values: Sequence[Any], kind: type) -> bool:
    """Whether all values have exactly this type."""
    return set(map(type, values)) <= {kind}


def count_rows(counts: array[float], groups: Sequence[int]) -> None:
    """Add one to the count of each row's group."""
    for group in groups:
        counts[group] += 1.0


def add_numbers(sums: array[float], groups: Sequence[int], numbers: Sequence[float]) -> None:
    """Add each number to the sum of its group."""
    for group, number in zip(groups, numbers, strict=True):
        sums[group] += number


def keep_least(least: list[float], groups: Sequence[int], numbers: Sequence[float], sign: float) -> None:
    """Lower each group's minimum to its numbers times ``sign``."""
    for group, number in zip(groups, numbers, strict=True):
        if sign * number < least[group]:
            least[group] = sign * number


def not_beyond(values: Sequence[Any], bound: Any, ascends: bool) -> list[int]:
    """The positions of the values, except those of the bound's type that sort after it."""
    kind = type(bound)
    return [
        at
        for at, value in enumerate(values)
        if type(value) is not kind or not (value > bound if ascends else value < bound)
    ]
