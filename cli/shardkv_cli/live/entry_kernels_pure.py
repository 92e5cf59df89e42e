"""What ``entry_table`` and ``imported_keys`` do for every key. ``entry_kernels`` is the compiled version."""

import os
from array import array
from collections.abc import Iterator, Sequence
from hashlib import blake2b
from typing import Final

from msgpack import Unpacker, packb

HASH_BYTES: Final = 12
BUCKETS: Final = 1 << 16


def name_hashes(database: int, keys: list[bytes]) -> list[bytes]:
    """The hashes of names, as the record stores them."""
    prefix = b"%d " % database
    return [blake2b(prefix + key, digest_size=16).digest()[:HASH_BYTES] for key in keys]


def framed_entries(hashes: list[bytes], contents: list[bytes]) -> bytes:
    """The entries that consist of these hashes and of what follows them."""
    return b"".join([packb(each + content) for each, content in zip(hashes, contents, strict=True)])


def entries_in(framed: bytes) -> Iterator[bytes]:
    """The entries without their frames."""
    unpacker = Unpacker(max_buffer_size=len(framed) + 1)
    unpacker.feed(framed)
    entries: Iterator[bytes] = iter(unpacker)
    return entries


def whole_entries(framed: bytes, states: int, wanted: int) -> tuple[int, list[bytes]]:
    """How many bytes of a file are whole entries, up to any zeros, and the hashes of those in the ``wanted`` state.
    That is the byte after the hash. Raises ValueError unless each entry has one of so many ``states``."""
    at, found = 0, []
    while at + 2 <= len(framed) and framed[at] and (end := at + 2 + framed[at + 1]) <= len(framed):
        if framed[at] != 0xC4 or framed[at + 1] <= HASH_BYTES or (state := framed[at + 2 + HASH_BYTES]) >= states:
            raise ValueError("not an entry")
        if state == wanted:
            found.append(framed[at + 2 : at + 2 + HASH_BYTES])
        at = end
    return at, found


def distribute(framed: bytes, buckets: list[bytearray | None]) -> None:
    """Append each entry to its bucket."""
    for entry in entries_in(framed):
        index = entry[0] << 8 | entry[1]
        bucket = buckets[index] = buckets[index] or bytearray()
        bucket += packb(entry)


def latest_entries(framed: bytes, first: int, count: int) -> list[bytes]:
    """So many buckets from the first on, each sorted, with the last of these entries for each hash."""
    buckets: list[list[bytes]] = [[] for _ in range(count)]
    for entry in sorted({entry[:HASH_BYTES]: entry for entry in entries_in(framed)}.values()):
        buckets[(entry[0] << 8 | entry[1]) - first].append(packb(entry))
    return list(map(b"".join, buckets))


def entries_except(framed: bytes, others: bytes) -> bytes:
    """The entries whose hashes the others lack. Both are sorted."""
    hashes = {entry[:HASH_BYTES] for entry in entries_in(others)}
    return b"".join([packb(entry) for entry in entries_in(framed) if entry[:HASH_BYTES] not in hashes])


def find_entries(
    hashes: list[bytes], recent: list[bytearray | None], descriptor: int, runs: Sequence[array[int]]
) -> list[bytes]:
    """See ``EntryTable.find``."""
    found = []
    for each in hashes:
        index, left = each[0] << 8 | each[1], len(runs)
        bucket: bytes | bytearray = recent[index] or b""
        while (at := bucket.rfind(each)) < 0 and left:
            left -= 1
            bucket = os.pread(descriptor, runs[left][index + 1] - runs[left][index], runs[left][index])
        found.append(b"" if at < 0 else bytes(bucket[at + HASH_BYTES : at + bucket[at - 1]]))
    return found
