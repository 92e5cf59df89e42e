"""Chunks: buffers of a fixed size that hold ascending samples, in the two encodings of Redis's snapshots.

An uncompressed chunk is a run of samples. A compressed one keeps its first sample aside and codes each later one as
Gorilla does (Pelkonen et al., 2015), lowest bit first:

- the change of the time step: as many ones as its index in ``STEP_WIDTHS``, a zero unless that is the last index, and
  the change in two's complement;
- the XOR with the previous value: ``0`` if it is zero; ``10`` and its bits in the previous window; or ``11``, 5 bits
  for the leading zeros, 6 bits for the width less one, and its bits in that new window.
"""

from struct import Struct
from typing import TYPE_CHECKING, Final

from ...extensions import is_compiled
from .samples import SAMPLE, WIDTH, offset_of, unpack

STEP_WIDTHS: Final = (0, 5, 8, 11, 15, 32, 64)
_WINDOW_BITS: Final = 11
_LONGEST_CODE: Final = 20  #: bytes that the code of one sample can touch
_RAW: Final = Struct("<QQ")
_DOUBLE: Final = Struct("<d")
_ALL: Final = 2**64 - 1


def bits_of(value: float) -> int:
    return int.from_bytes(_DOUBLE.pack(value), "little")


def _step_code(change: int) -> tuple[int, int]:
    """The code of a change of the time step, and its length."""
    if not change:
        return 0, 1
    needed = (~change if change < 0 else change).bit_length() + 1
    ones = next(index for index, width in enumerate(STEP_WIDTHS) if width >= needed)
    prefix, width = min(ones + 1, 6), STEP_WIDTHS[ones]
    return (1 << ones) - 1 | (change & (1 << width) - 1) << prefix, prefix + width


def _value_code(xor: int, leading: int, trailing: int) -> tuple[int, int, int, int]:
    """The code of a value, its length, and the window after it."""
    if not xor:
        return 0, 1, leading, trailing
    high, low = min(64 - xor.bit_length(), 31), (xor & -xor).bit_length() - 1
    width, old_width = 64 - high - low, 64 - leading - trailing
    if high >= leading and low >= trailing and old_width < _WINDOW_BITS + width:
        return 1 | xor >> trailing << 2, 2 + old_width, leading, trailing
    return 3 | high << 2 | width - 1 << 7 | xor >> low << 13, 13 + width, high, low


def decompress(data: bytes, count: int, time: int, value: int) -> bytes:
    """The ``count`` samples of compressed data, given the first one's timestamp and the bits of its value.

    The data may be damaged: raises ValueError if they end early or contain an impossible window.
    """
    if count > 4 * len(data) + 1:
        raise ValueError("a damaged chunk")
    made = [_RAW.pack(time, value)] if count else []
    at = step = window = 0
    trailing = 32
    for _ in range(count - 1):
        code = int.from_bytes(data[at >> 3 : (at >> 3) + _LONGEST_CODE], "little") >> (at & 7)
        ones = min((code ^ code + 1).bit_length() - 1, 6)
        prefix, width = min(ones + 1, 6), STEP_WIDTHS[ones]
        if width:
            change = code >> prefix & (1 << width) - 1
            step += change - (change >> width - 1 << width)
        time = time + step & _ALL
        code >>= prefix + width
        at += prefix + width + 1
        if code & 1:
            if code & 2:
                window = (code >> 7 & 63) + 1
                trailing = 64 - (code >> 2 & 31) - window
                code >>= _WINDOW_BITS
                at += _WINDOW_BITS
            at += 1 + window
            value ^= (code >> 2 & (1 << window) - 1) << max(trailing, 0)
        if trailing < 0 or at > 8 * len(data):
            raise ValueError("a damaged chunk")
        made.append(_RAW.pack(time, value))
    return b"".join(made)


class Chunk:
    """Samples are only ever appended, so a query that is in progress can keep reading a chunk."""

    __slots__ = (
        "_data", "bits", "compressed", "count", "first_time", "first_value", "last_time", "last_value", "leading",
        "size", "step", "trailing",
    )  # fmt: skip

    def __init__(self, size: int, compressed: bool) -> None:
        self.size = size
        self.compressed = compressed
        self._data = bytearray(size)
        self.count = self.first_time = self.last_time = 0
        self.first_value = self.last_value = 0.0
        # The state of the compressor: bits written, the last time step, and the last window.
        self.bits = self.step = 0
        self.leading = self.trailing = 32

    def append(self, time: int, value: float) -> bool:
        """Adds a sample that is later than all others. False if there is no room for it."""
        if not self.compressed:
            if WIDTH * (self.count + 1) > self.size:
                return False
            SAMPLE.pack_into(self._data, WIDTH * self.count, time, value)
        elif self.count and not self._compress(time, value):
            return False
        if not self.count:
            self.first_time, self.first_value = time, value
        self.last_time, self.last_value = time, value
        self.count += 1
        return True

    def _compress(self, time: int, value: float) -> bool:
        step = time - self.last_time
        step_code, step_length = _step_code(step - self.step)
        code, length, *window = _value_code(bits_of(value) ^ bits_of(self.last_value), self.leading, self.trailing)
        end = self.bits + step_length + length
        if end > 8 * self.size:
            return False
        first, last = self.bits >> 3, end + 7 >> 3
        code = (step_code | code << step_length) << (self.bits & 7) | self._data[first]
        self._data[first:last] = code.to_bytes(last - first, "little")
        self.bits, self.step = end, step
        self.leading, self.trailing = window
        return True

    def extend(self, run: bytes) -> None:
        """Appends samples, growing if necessary."""
        for time, value in unpack(run):
            while not self.append(time, value):
                self._data += bytes(32 if self.compressed else WIDTH)
                self.size = len(self._data)

    def between(self, start: int, end: int) -> bytes:
        """The samples from ``start`` to ``end``, both included."""
        if self.compressed:
            run = decompress(self.data(), self.count, self.first_time, bits_of(self.first_value))
        else:
            run = self.data()[: WIDTH * self.count]
        return run[offset_of(run, start) : offset_of(run, end + 1)]

    def data(self) -> bytes:
        return bytes(self._data)


if not TYPE_CHECKING and is_compiled(".chunk_kernels", __package__):
    from .chunk_kernels import Chunk as Chunk
    from .chunk_kernels import decompress as decompress
