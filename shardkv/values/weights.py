"""Ordering byte strings by numbers, as SORT does."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..extensions import is_compiled

if TYPE_CHECKING:
    from array import array


def sort_by_weight(elements: list[bytes], weights: array[float]) -> None:
    """Sort the elements in place by their weights, and those of equal weight by their bytes. No weight may be NaN."""
    elements[:] = [element for _, element in sorted(zip(weights, elements, strict=True))]


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import sort_by_weight as sort_by_weight
