"""A table of short entries that needs about the same memory for any number of them.

An entry is a byte string that begins with a hash, and replaces the earlier entries with that hash. New entries wait in
memory, in buckets by the first two bytes. When there are many, the buckets are appended to a temporary file as a *run*.
A lookup reads one bucket of each run, the newest first. The runs are merged when that is cheaper than such reads.

Entries are *framed* as MessagePack's short binary strings, so that any number of them can be joined and split again.
"""

import os
from array import array
from collections.abc import Iterator, Sequence
from itertools import accumulate
from tempfile import TemporaryFile
from typing import IO, TYPE_CHECKING, Final

from shardkv.extensions import is_compiled

from . import entry_kernels_pure as kernels
from .entry_kernels_pure import BUCKETS

if not TYPE_CHECKING and is_compiled(".entry_kernels", __package__):
    from . import entry_kernels as kernels

__all__ = ["EntryTable", "kernels"]

#: So many bytes of entries are kept in memory.
RECENT_BYTES: Final = 8 << 20
#: A part of the table has so many buckets.
_PART: Final = 128
#: A read of one bucket takes about as long as merging so many bytes.
_READ_COST: Final = 200


class EntryTable:
    """The methods raise OSError."""

    def __init__(self) -> None:
        self._recent: list[bytearray | None] = [None] * BUCKETS
        self._recent_bytes = 0
        self._file: IO[bytes] | None = None
        self._runs: list[array[int]] = []  #: for each, the offsets at which its buckets begin, and that of its end
        self._extra_reads = 0  #: at most so many were needed because there are several runs

    def add(self, framed: bytes) -> None:
        """Add entries."""
        kernels.distribute(framed, self._recent)
        self._recent_bytes += len(framed)
        if self._recent_bytes > RECENT_BYTES:
            self._file = self._file or TemporaryFile()  # noqa: SIM115  # ``close`` ends it
            self._runs.append(_append(self._file, [bucket or b"" for bucket in self._recent]))
            self._file.flush()
            self._recent, self._recent_bytes = [None] * BUCKETS, 0

    def find(self, hashes: list[bytes]) -> list[bytes]:
        """What follows each of these hashes in its entry. That is empty if it has none."""
        if len(self._runs) > 1:
            self._extra_reads += len(hashes) * (len(self._runs) - 1)
            if self._extra_reads * _READ_COST > self._runs[-1][-1]:
                self.merge()
        return kernels.find_entries(hashes, self._recent, self._file.fileno() if self._file else -1, self._runs)

    def parts(self) -> Iterator[bytes]:
        """The current entries, framed and sorted. Equal hashes are in the same part of every table."""
        for first in range(0, BUCKETS, _PART):
            yield b"".join(self._latest(first))

    def close(self) -> None:
        """Delete the temporary file."""
        if self._file is not None:
            self._file.close()

    def _latest(self, first: int) -> list[bytes]:
        """The buckets of the part that begins with this one, without the entries that were replaced."""
        pieces: list[bytes | bytearray] = []
        for run in self._runs:
            assert self._file is not None
            pieces.append(os.pread(self._file.fileno(), run[first + _PART] - run[first], run[first]))
        pieces += filter(None, self._recent[first : first + _PART])
        return kernels.latest_entries(b"".join(pieces), first, _PART)

    def merge(self) -> None:
        """Make one run of all entries, if there are runs."""
        if not self._runs:
            return
        file, run = TemporaryFile(), array("Q", [0])  # noqa: SIM115  # as above
        try:
            for first in range(0, BUCKETS, _PART):
                run += _append(file, self._latest(first))[1:]
            file.flush()
        except OSError:
            file.close()
            raise
        self.close()
        self._file, self._runs, self._extra_reads = file, [run], 0
        self._recent, self._recent_bytes = [None] * BUCKETS, 0


def _append(file: IO[bytes], buckets: Sequence[bytes | bytearray]) -> array[int]:
    """Write buckets, and return their offsets."""
    offsets = array("Q", accumulate(map(len, buckets), initial=file.tell()))
    file.writelines(buckets)
    return offsets
