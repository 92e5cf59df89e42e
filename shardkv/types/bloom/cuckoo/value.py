"""A cuckoo filter: tables of one-byte fingerprints, from which items can be deleted again."""

from collections.abc import Iterator
from struct import Struct
from typing import TYPE_CHECKING, Final, Self

from ....module import Malformed, Reader, Writer
from ..buffers import zeroed_bytes
from ..chunks import load_requests
from ..compiled import loops_of
from ..limits import MAX_BUCKET_SIZE, MAX_COUNT, MAX_EXPANSION, MAX_ITERATIONS, MAX_TABLES
from ..sketch import Sketch

if TYPE_CHECKING:
    from . import loops_pure as loops
else:
    loops = loops_of(__package__)

HEADER_LAYOUT: Final = Struct("<QQQQHHH")
_COMPACT_ABOVE: Final = 0.1  #: deletions per item
_OBJECT_BYTES, _TABLE_BYTES = 240, 80  #: of Python objects, without the slots


def power_of_two(number: int) -> int:
    """Round up to a power of two; 0 stays 0."""
    return number and 1 << (number - 1).bit_length()


class CuckooFilter(Sketch, name="MBbloomCF", version=4):
    """The value of a CF key. It starts without a table, so that the size can be checked first."""

    __slots__ = ("bucket_size", "buckets", "deletions", "expansion", "items", "iterations", "nbytes", "tables")

    def __init__(self, buckets: int, bucket_size: int, iterations: int, expansion: int) -> None:
        self.buckets = buckets  #: of the first table
        self.bucket_size, self.iterations, self.expansion = bucket_size, iterations, expansion
        self.items = self.deletions = self.nbytes = 0
        self.tables: list[bytearray] = []

    def table_bytes(self, index: int) -> int:
        """The size of a table, whether or not it exists yet."""
        return int(self.buckets * self.bucket_size * self.expansion**index)

    def grow(self) -> None:
        """Add an empty table."""
        self._append(zeroed_bytes(self.table_bytes(len(self.tables))))

    def _append(self, table: bytearray) -> None:
        self.tables.append(table)
        self.nbytes += len(table)

    def count(self, item: bytes) -> int:
        """An upper bound of how often an item was added."""
        return loops.cuckoo_count(self.tables, self.bucket_size, item)

    def insert(self, item: bytes) -> bool:
        """Add an item; False, with no change, if it needs another table."""
        inserted = loops.cuckoo_insert(self.tables, self.bucket_size, self.iterations, item)
        self.items += inserted
        return inserted

    def delete(self, item: bytes) -> bool:
        """Remove one occurrence of an item, and compact the filter after many deletions."""
        if not loops.cuckoo_delete(self.tables, self.bucket_size, item):
            return False
        self.items = max(0, self.items - 1)  # CF.LOADCHUNK can bring fingerprints that were never counted
        self.deletions += 1
        if len(self.tables) > 1 and self.deletions > self.items * _COMPACT_ABOVE:
            self.compact(thorough=False)
        return True

    def compact(self, *, thorough: bool) -> None:
        """Move fingerprints into older tables. Unless thorough, stop at the first table that cannot be dropped."""
        tables = self.tables
        for index in range(len(tables) - 1, 0, -1):
            if loops.cuckoo_drain(tables[index], tables[:index], self.bucket_size) and index == len(tables) - 1:
                self.nbytes -= len(tables.pop())
            elif not thorough:
                break
        self.deletions = 0

    def memory(self, samples: int | None = None) -> int:
        return _OBJECT_BYTES + _TABLE_BYTES * len(self.tables) + self.nbytes

    # ---- snapshots and chunks

    @property
    def _settings(self) -> tuple[int, int, int]:
        return self.bucket_size, self.iterations, self.expansion

    @classmethod
    def _from_fields(cls, tables: int, buckets: int, items: int, deletions: int, *settings: int) -> Self:
        bucket_size, iterations, expansion = settings
        if not (0 < bucket_size <= MAX_BUCKET_SIZE and 0 < iterations <= MAX_ITERATIONS and expansion <= MAX_EXPANSION):
            raise Malformed("invalid parameters of a cuckoo filter")
        if buckets.bit_count() != 1 or expansion.bit_count() > 1:
            raise Malformed("the buckets and the expansion of a cuckoo filter must be powers of two")
        cuckoo = cls(buckets, *settings)
        if not (0 < tables <= MAX_TABLES and 0 < cuckoo.table_bytes(tables - 1) <= MAX_COUNT):
            raise Malformed("invalid number of sub-filters in a cuckoo filter")
        if max(items, deletions) > MAX_COUNT // 2:
            raise Malformed("invalid counts in a cuckoo filter")
        cuckoo.items, cuckoo.deletions = items, deletions
        return cuckoo

    def save(self, out: Writer) -> None:
        """Write the counts and parameters, then each table."""
        for field in (len(self.tables), self.buckets, self.items, self.deletions, *self._settings):
            out.number(field)
        for table in self.tables:
            out.number(len(table) // self.bucket_size)
            out.text(table)

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        """Read a filter and validate all that the kernels rely on."""
        cls.check_version(version)
        tables, *fields = (source.number() for _ in range(7))
        cuckoo = cls._from_fields(tables, *fields)
        for index in range(tables):
            buckets, table = source.number(), bytearray(source.text())
            if not len(table) == buckets * cuckoo.bucket_size == cuckoo.table_bytes(index):
                raise Malformed("the size of a cuckoo filter does not match its number of buckets")
            cuckoo._append(table)
        return cuckoo

    def header(self) -> bytes:
        """The first chunk of CF.SCANDUMP."""
        return HEADER_LAYOUT.pack(self.items, self.buckets, self.deletions, len(self.tables), *self._settings)

    @classmethod
    def from_header(cls, header: bytes) -> tuple[Self, int]:
        """A filter without tables, and how many it needs. Raises Malformed."""
        items, buckets, deletions, tables, *settings = HEADER_LAYOUT.unpack(header)
        return cls._from_fields(tables, buckets, items, deletions, *settings), tables

    def rewrite(self, key: bytes) -> Iterator[list[bytes]]:
        return load_requests(b"CF.LOADCHUNK", key, self.header(), self.tables)
