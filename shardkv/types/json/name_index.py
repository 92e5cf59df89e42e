"""The positions of the members of a large object by name, in eight bytes a member.

It is a hash trie: a list of 16 smaller indexes, or a bucket of records (32 bits of the name's hash, the position).
Different names can share a hash, so a position is a candidate that the caller checks. Python's hash is keyed, which
keeps clients from choosing names that collide; it has no influence on any reply.
"""

from struct import Struct
from typing import TYPE_CHECKING, Final

from ...extensions import is_compiled
from .nodes import NameIndex

EMPTY: Final = b""
_RECORD: Final = Struct("=II")
_BUCKET_BYTES: Final = 512
_MASK: Final = 0xFFFFFFFF


def candidates(index: NameIndex, name: bytes) -> list[int]:
    """The positions at which this name may be."""
    code = rest = hash(name) & _MASK
    while isinstance(index, list):
        index, rest = index[rest & 15], rest >> 4
    return [position for other, position in _RECORD.iter_unpack(index) if other == code]


def moved(index: NameIndex, name: bytes, old: int | None, new: int | None, shift: int = 0) -> NameIndex:
    """A copy in which the name has another position. None: it was not there, or is not there any more."""
    code = hash(name) & _MASK
    if isinstance(index, list):
        index, digit = index.copy(), code >> shift & 15
        index[digit] = moved(index[digit], name, old, new, shift + 4)
        return index
    if old is not None:
        start = list(_RECORD.iter_unpack(index)).index((code, old)) * _RECORD.size
        index = index[:start] + index[start + _RECORD.size :]
    if new is not None:
        index += _RECORD.pack(code, new)
    if len(index) <= _BUCKET_BYTES or shift == 32:
        return index
    buckets = [EMPTY] * 16
    for record in _RECORD.iter_unpack(index):
        buckets[record[0] >> shift & 15] += _RECORD.pack(*record)
    return list(buckets)


def extended(index: NameIndex, names: list[bytes], first: int) -> tuple[NameIndex, int]:
    """Adds names at the positions from ``first`` on, until one has candidates. Returns the index and the number added.

    Only for an index that is being built: the argument may be changed in place.
    """
    for added, name in enumerate(names):
        if candidates(index, name):
            return index, added
        index = moved(index, name, None, first + added)
    return index, len(names)


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import candidates as candidates
    from .kernels import extended as extended
