"""The size of one sub-filter of a Bloom filter, and its bits."""

from math import ceil, log
from typing import Final, Self

from ....module import Malformed

# Redis rounds these two to 15 digits, and the sizes of filters depend on that.
_LN2: Final = 0.693147180559945
_LN2_SQUARED: Final = 0.480453013918201
_MAX_HASHES: Final = 1075  #: for the smallest error rate that a double can hold


class Layer:
    """One sub-filter. Its bit array is empty until it is appended to a filter, so its size can be checked first."""

    __slots__ = ("bits", "bits_per_item", "capacity", "data", "error", "hashes", "items")

    def __init__(self, capacity: int, error: float, hashes: int, bits_per_item: float, bits: int) -> None:
        self.capacity, self.error, self.hashes = capacity, error, hashes
        self.bits_per_item, self.bits = bits_per_item, bits
        self.items = 0
        self.data = bytearray()

    @classmethod
    def sized_for(cls, capacity: int, error: float) -> Self:
        """The smallest layer that holds this many items at this error rate."""
        bits_per_item = -log(error) / _LN2_SQUARED
        bits = max(1, int(capacity * bits_per_item))
        return cls(capacity, error, ceil(_LN2 * bits_per_item), bits_per_item, (bits + 63) // 64 * 64)

    @property
    def nbytes(self) -> int:
        """The size of the bit array."""
        return self.bits // 8

    def check(self, nbytes: int, log2_bits: int) -> None:
        """Raise Malformed unless the loaded fields agree with each other."""
        if not nbytes or self.bits != 8 * nbytes or log2_bits:
            raise Malformed("the size of a Bloom filter does not match its number of bits")
        if not (0 < self.error < 1 and 0 < self.bits_per_item * _LN2 <= self.hashes <= _MAX_HASHES):
            raise Malformed("invalid error rate or number of hashes in a Bloom filter")
        if not self.capacity or self.items > self.capacity:
            raise Malformed("invalid capacity of a Bloom filter")
