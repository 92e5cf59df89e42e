"""Ordering byte strings by numbers, as SORT does."""

from __future__ import annotations

from array import array
from collections.abc import Iterable
from typing import TYPE_CHECKING

from ..extensions import is_compiled
from ..resp.numbers import parse_prefix_float


def parse_weights(texts: Iterable[bytes | None]) -> array[float]:
    """Parse strings as numbers, of which a missing or empty one is 0. Raises NotAFloat."""
    return array("d", (parse_prefix_float(text) if text else 0.0 for text in texts))


def sort_by_weight(elements: list[bytes], weights: array[float]) -> None:
    """Sort the elements in place by their weights, and those of equal weight by their bytes. No weight may be NaN."""
    elements[:] = [element for _, element in sorted(zip(weights, elements, strict=True))]


if not TYPE_CHECKING and is_compiled(".weight_kernels", __package__):
    from .weight_kernels import parse_weights as parse_weights
    from .weight_kernels import sort_by_weight as sort_by_weight
