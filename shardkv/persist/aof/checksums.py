"""Ties the resume point of an AOF (``marks.py``) to the exact bytes that precede it.

A cluster node ends each write to the file with the annotation ``#C:length:checksum``, which describes all earlier bytes
of all files of the AOF. If somebody has edited or replaced one of the files, the last annotation no longer matches. The
node still loads the data, but it does not claim that they equal those of any other node.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from xxhash import xxh3_64

from ...extensions import SharedField

_ANNOTATION: Final = b"#C:%d:%08x\r\n"
#: The annotation is no longer than this.
ANNOTATION_MAX: Final = 40
_MASK: Final = (1 << 32) - 1
#: An odd number. Multiplying by it makes the order of the files count.
FACTOR: Final = 0x9E3779B1


class Checksum(NamedTuple):
    """The length and the checksum of one or more files."""

    length: int = 0
    value: int = 0


class RunningChecksum:
    """Follows the bytes of an AOF, file by file. ``before`` describes the files that precede the current one."""

    __slots__ = ("_hash", "_length", "before")

    _hash: SharedField[xxh3_64]
    _length: SharedField[int]

    def __init__(self, before: Checksum | None = None) -> None:
        self.before: SharedField[Checksum] = before or Checksum()
        self._hash, self._length = xxh3_64(), 0

    def add(self, data: bytes) -> None:
        """The current file continues with these bytes."""
        self._hash.update(data)
        self._length += len(data)

    def following(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Pass on the chunks of the current file, and add each."""
        for chunk in chunks:
            self.add(chunk)
            yield chunk

    def end_file(self) -> Checksum:
        """The following bytes belong to another file. Returns the checksum of all files so far."""
        if self._length:
            self.before = Checksum(*self._total())
            self._hash, self._length = xxh3_64(), 0
        return self.before

    def _total(self) -> tuple[int, int]:
        length, value = self.before
        return length + self._length, (value * FACTOR + self._hash.intdigest()) & _MASK

    def annotated(self, data: bytes) -> bytes:
        """Add bytes that are about to be written, and return them with their annotation."""
        self.add(data)
        annotation = _ANNOTATION % self._total()
        self.add(annotation)
        return data + annotation

    def add_last(self, data: bytes) -> bool:
        """Add the last ``ANNOTATION_MAX`` or more bytes of a file, and return whether they end with a matching
        annotation."""
        start = max(0, data.rfind(b"#C:"))
        self.add(data[:start])
        matches = data[start:] == _ANNOTATION % self._total()
        self.add(data[start:])
        return matches
