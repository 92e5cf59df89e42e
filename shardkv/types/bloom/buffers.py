"""Zeroed buffers. The compiled versions leave it to Linux to zero each page of a large one when it is first used."""

from array import array
from typing import TYPE_CHECKING

from ...extensions import is_compiled


def zeroed_bytes(count: int) -> bytearray:
    return bytearray(count)


def zeroed_counters(count: int, typecode: str = "I") -> array[int]:
    """Of 32 bits each by default."""
    return array(typecode, [0]) * count


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import zeroed_bytes as zeroed_bytes
    from .kernels import zeroed_counters as zeroed_counters
