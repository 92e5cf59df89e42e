"""The iterators of SCANDUMP and LOADCHUNK.

A filter is dumped as a header (iterator 1) followed by its arrays. A chunk's iterator is 1 plus the number of array
bytes up to the chunk's end. No chunk spans two arrays.
"""

from collections.abc import Iterable, Iterator
from typing import Final

CHUNK_BYTES: Final = 16 * 1024 * 1024
HEADER: Final = 1  #: the iterator of the header


def locate(arrays: Iterable[bytearray], iterator: int) -> tuple[bytearray, int] | None:
    """The array and the offset in it that an iterator points to; None if it is outside all arrays."""
    offset = iterator - HEADER
    for array in arrays:
        if 0 <= offset < len(array):
            return array, offset
        offset -= len(array)
    return None


def chunk_at(array: bytearray, offset: int) -> bytes:
    """The chunk that starts at an offset."""
    return bytes(memoryview(array)[offset : offset + CHUNK_BYTES])


def load_requests(command: bytes, key: bytes, header: bytes, arrays: Iterable[bytearray]) -> Iterator[list[bytes]]:
    """The LOADCHUNK requests that rebuild a filter."""
    iterator = HEADER
    yield [command, key, b"%d" % iterator, header]
    for array in arrays:
        for offset in range(0, len(array), CHUNK_BYTES):
            chunk = chunk_at(array, offset)
            iterator += len(chunk)
            yield [command, key, b"%d" % iterator, chunk]
