"""VADD REDUCE: projects vectors to fewer dimensions.

Each output dimension is the dot product with a row of a Hadamard matrix.
"""

from array import array
from math import sqrt
from operator import mul
from typing import TYPE_CHECKING, Final, NamedTuple

from ...extensions import is_compiled
from .codes import rounded_sum, single, singles

if TYPE_CHECKING:
    from .codes import Singles

#: More weights than this are refused: a small request would take a gigabyte.
WEIGHTS_MOST: Final = 1 << 26


def project(weights: bytes, vector: Singles) -> Singles:
    """Multiply a vector with the weight matrix."""
    size = 4 * len(vector)
    rows = (array("f", weights[start : start + size]) for start in range(0, len(weights), size))
    return singles(rounded_sum(singles(map(mul, row, vector, strict=False))) for row in rows)


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import project as project


class Projection(NamedTuple):
    """The input dimension and the weight matrix, with one row of floats per output dimension."""

    dimension: int
    weights: bytes

    @classmethod
    def usual(cls, dimension: int, left: int) -> Projection:
        """The default projection for new vector sets."""
        return cls(dimension, b"".join(_row(number, dimension) for number in range(left)))

    def __call__(self, vector: Singles) -> Singles:
        """A vector in fewer dimensions."""
        return project(self.weights, vector)


def _row(number: int, count: int) -> bytes:
    """The weights of a row. A weight is negative where the row's number and its own share an odd number of bits."""
    weight = single(1.0 / sqrt(count))
    row, negated = singles((weight,)).tobytes(), singles((-weight,)).tobytes()
    while len(row) < 4 * count:
        second, other = (negated, row) if number & 1 else (row, negated)
        row, negated = row + second, negated + other
        number >>= 1
    return row[: 4 * count]
