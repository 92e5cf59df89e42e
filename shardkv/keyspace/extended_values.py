"""Values that need RDB 13 or later: arrays, bitmaps, and streams with idempotent producers or released entries.

A database lists the keys that may have one (``Database.extended``), so that a snapshot knows its version without a walk
over all keys. A background step revisits them, drops stale keys from the list and expires idempotent IDs.
"""

from typing import Final

from ..values.arrays import ArrayValue
from ..values.bitmaps import BitmapValue
from ..values.streams import StreamValue

EXTENDED_TYPES: Final = (ArrayValue, BitmapValue, StreamValue)
REVISIT_MS: Final = 60_000


def is_extended(value: object) -> bool:
    """Whether a value needs the formats of Redis 8.6 or later."""
    if type(value) is StreamValue:
        return value.producers is not None or any(group.released for group in value.groups.values())
    return type(value) in EXTENDED_TYPES
