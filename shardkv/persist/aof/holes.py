"""Recognizes what a power cut leaves of an append that was not synced.

A file system can store later sectors of it without earlier ones, which then read as zeros. No acknowledged write lies
behind such a hole, because an fsync covers all earlier bytes too.
"""

from typing import Final

from .reader import HEADER_MAX

#: Damage that lies further from the end of the file has another cause.
UNSYNCED_MOST: Final = 64 * 1024 * 1024
_SECTOR: Final = 512
#: Fewer zeros could be a part of any value.
_ZEROS: Final = 32


def has_hole(tail: bytes, offset: int, damage: int) -> bool:
    """Whether the end of a file, from ``offset`` on, has zeros that end with a sector, and that explain why the line at
    ``damage`` cannot be read. Zeros that begin behind that line may be those of a bitmap."""
    ends = range(_SECTOR - offset % _SECTOR, len(tail), _SECTOR)
    end = next((end for end in ends if tail[end] and not any(tail[max(0, end - _ZEROS) : end])), None)
    return end is not None and offset + len(tail[:end].rstrip(b"\0")) < damage + HEADER_MAX
