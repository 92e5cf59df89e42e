"""Ties the resume point of an AOF (``marks.py``) to the exact bytes that precede it.

A cluster node ends each write to the file with the annotation ``#C:length:checksum``, which describes all earlier bytes
of all files of the AOF. If somebody has edited or replaced one of the files, the last annotation no longer matches. The
node still loads the data, but it does not claim that they equal those of any other node.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from xxhash import xxh3_64

from ...extensions import SharedField

_ANNOTATION: Final = b"#C:%d:%08x\r\n"
_WRITTEN: Final = re.compile(rb"#C:(\d{1,18}):([0-9a-f]{8})\r\n")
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


class FileChecksums:
    """Verifies the annotations of one file without the files before it. What those add to each annotation stays the
    same, but for one change when a rewrite replaces them. After damage, it seems to change with every annotation. So
    damage after the last annotation but one is not found."""

    def __init__(self) -> None:
        self._hash, self._length = xxh3_64(), 0
        self._waiting = bytearray()  #: the bytes after that length
        self._before: Checksum | None = None
        self._has_changed = False  #: at the last annotation

    def feed(self, chunk: bytes) -> None:
        """The file continues with these bytes."""
        self._waiting += chunk

    def advance(self, offset: int) -> None:
        """No annotation before this offset will be asked about."""
        if (count := offset - self._length) > 0:
            self._hash.update(self._waiting[:count])
            del self._waiting[:count]
            self._length = offset

    def is_wrong_at(self, offset: int) -> bool:
        """Whether the annotation at this offset is a checksum that shows damage before it."""
        found = _WRITTEN.match(self._waiting, offset - self._length)
        if found is None:
            return False
        length, value = int(found[1]), int(found[2], 16)
        self.advance(offset)
        earlier, self._before = self._before, Checksum(length - offset, (value - self._hash.intdigest()) & _MASK)
        had_changed = self._has_changed
        self._has_changed = earlier is not None and earlier.length == self._before.length and earlier != self._before
        return had_changed and self._has_changed
