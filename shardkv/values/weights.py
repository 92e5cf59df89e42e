"""Ordering byte strings by numbers, as SORT does."""

import re
from array import array
from collections.abc import Iterable
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final

from ..extensions import is_compiled
from ..resp.numbers import parse_prefix_float

#: Weights are parsed in blocks, so that only a few are Python objects at a time.
_PARSED_AT_ONCE: Final = 1024
_PLAIN_NUMBERS: Final = re.compile(rb"[-+.,0-9]+")


def parse_weights(texts: Iterable[bytes | None]) -> array[float]:
    """Parse strings as numbers, of which a missing or empty one is 0. Raises NotAFloat."""
    weights, remaining = array("d"), iter(texts)
    while block := [text or b"0" for text in islice(remaining, _PARSED_AT_ONCE)]:
        weights.fromlist(_parse_block(block))
    return weights


def _parse_block(texts: list[bytes]) -> list[float]:
    if _PLAIN_NUMBERS.fullmatch(b",".join(texts)):
        with suppress(ValueError):  # Python and C parse these strings identically.
            return list(map(float, texts))
    return list(map(parse_prefix_float, texts))


def sort_by_weight(elements: list[bytes], weights: array[float]) -> None:
    """Sort the elements in place by their weights, and those of equal weight by their bytes. No weight may be NaN."""
    elements[:] = [element for _, element in sorted(zip(weights, elements, strict=True))]


if not TYPE_CHECKING and is_compiled(".weight_kernels", __package__):
    from .weight_kernels import parse_weights as parse_weights
    from .weight_kernels import sort_by_weight as sort_by_weight
