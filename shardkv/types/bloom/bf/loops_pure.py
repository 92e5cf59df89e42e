"""The inner loops of Bloom filters; ``kernels.pyx`` has the compiled versions."""

from collections.abc import Iterator
from typing import Final

from ....values.murmur import murmur64
from .layer import Layer

_SEED: Final = 0xC6A4A7935BD1E995
_MASK: Final = 2**64 - 1


def _hash_pair(item: bytes) -> tuple[int, int]:
    start = murmur64(item, _SEED)
    return start, murmur64(item, start)


def _bits(layer: Layer, start: int, step: int) -> Iterator[int]:
    return ((start + turn * step & _MASK) % layer.bits for turn in range(layer.hashes))


def _contains(layers: list[Layer], start: int, step: int) -> bool:
    return any(
        all(layer.data[bit >> 3] >> (bit & 7) & 1 for bit in _bits(layer, start, step)) for layer in reversed(layers)
    )


def bloom_contains(layers: list[Layer], item: bytes) -> bool:
    """Whether any layer has all bits of the item."""
    return _contains(layers, *_hash_pair(item))


def bloom_add(layers: list[Layer], item: bytes) -> bool | None:
    """Add an item to the last layer. False if it is present already; None, with no change, if that layer is full."""
    start, step = _hash_pair(item)
    if _contains(layers, start, step):
        return False
    last = layers[-1]
    if last.items >= last.capacity:
        return None
    for bit in _bits(last, start, step):
        last.data[bit >> 3] |= 1 << (bit & 7)
    last.items += 1
    return True
