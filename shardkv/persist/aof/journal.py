"""The format of the AOF's journal, a small file that is synced in the AOF's place.

An fsync of a growing file waits for two or three writes of the device, and overwriting a block waits for one. So the
journal is filled with zeros once, and then gets a copy of the bytes that were appended to the AOF since its last fsync.
After a power cut, they complete the AOF.

Each record begins at a block, and has a header, the name of the AOF's file, and the bytes. After an fsync of the AOF,
the records begin again at the first block, with a new random seed for their checksums. So a reader stops at the first
record that is torn or left from before. The first record also has some bytes that the AOF already had on disk, by which
a reader recognizes that file.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from struct import Struct
from typing import Final

from xxhash import xxh3_64_intdigest

SUFFIX: Final = ".journal"
BLOCK: Final = 4096
#: How many synced bytes the first record repeats.
OVERLAP: Final = 256

_MAGIC: Final = b"SKVJRNL1"
#: The magic word, the seed, and the checksum of the rest of the record.
_SEAL: Final = Struct("<8sQQ")
#: The file's synced size, the position of the bytes in it, their length, and that of its name.
_PLACE: Final = Struct("<QQIH")


def record(seed: int, name: bytes, synced: int, position: int, data: bytes) -> bytes:
    """A record with the bytes at a position of a file, whose first ``synced`` bytes are on disk."""
    body = b"".join((_PLACE.pack(synced, position, len(data), len(name)), name, data))
    return _SEAL.pack(_MAGIC, seed, xxh3_64_intdigest(body, seed)) + body


def whole_blocks(size: int) -> int:
    """The room that a record of this size takes."""
    return size + -size % BLOCK


@dataclass(frozen=True, slots=True)
class Tail:
    """The last bytes of an AOF's file, as a journal has them."""

    name: bytes
    synced: int
    position: int
    data: bytes

    @property
    def end(self) -> int:
        """The position after the bytes."""
        return self.position + len(self.data)

    def continues(self, found: bytes) -> bool:
        """Whether a power cut can have left these bytes from ``position`` on. It shortens what was not synced, or turns
        it into zeros. Other bytes mean that the file has been cut, replaced, or written by another server."""
        overlap = self.synced - self.position
        if found[:overlap] != self.data[:overlap]:
            return False
        return self.data.startswith(found) or all(
            byte in (0, wanted) for byte, wanted in zip(found, self.data, strict=False)
        )


def read(journal: bytes) -> Tail | None:
    """What the valid records have; None if there are none."""
    pieces: list[Tail] = []
    for piece in _records(journal):
        if pieces and (piece.name, piece.position) != (pieces[-1].name, pieces[-1].end):
            break
        pieces.append(piece)
    if not pieces:
        return None
    return Tail(pieces[0].name, pieces[0].synced, pieces[0].position, b"".join(piece.data for piece in pieces))


def _records(journal: bytes) -> Iterator[Tail]:
    at, first_seed = 0, None
    while at + _SEAL.size + _PLACE.size <= len(journal):
        magic, seed, checksum = _SEAL.unpack_from(journal, at)
        synced, position, length, name_length = _PLACE.unpack_from(journal, at + _SEAL.size)
        body = journal[at + _SEAL.size : at + _SEAL.size + _PLACE.size + name_length + length]
        if magic != _MAGIC or first_seed not in (None, seed) or xxh3_64_intdigest(body, seed) != checksum:
            return
        name_end = _PLACE.size + name_length
        yield Tail(body[_PLACE.size : name_end], synced, position, body[name_end:])
        at, first_seed = at + whole_blocks(_SEAL.size + len(body)), seed
