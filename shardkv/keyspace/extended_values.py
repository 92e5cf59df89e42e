"""Values that no RDB version before 13 can hold: arrays, and streams with idempotent producers or released entries.

A database lists the keys that may have one (``Database.extended``), so that a snapshot knows its version without a walk
over all keys. A background step revisits them, drops stale keys from the list and expires idempotent IDs.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from ..values.arrays import ArrayValue
from ..values.streams import StreamValue

if TYPE_CHECKING:
    from .database import Database

EXTENDED_TYPES: Final = (ArrayValue, StreamValue)
REVISIT_MS: Final = 60_000
_PER_STEP: Final = 64


def is_extended(value: object) -> bool:
    """Whether a value needs the formats of Redis 8.6 or later."""
    if type(value) is StreamValue:
        return value.producers is not None or any(group.released for group in value.groups.values())
    return type(value) is ArrayValue


def revisit(database: Database, now: int) -> bool:
    """Look at some of the listed keys that are due. True if there may be more."""
    keys = database.extended.due(now, _PER_STEP)
    for key in keys:
        value = database.get(key)
        if is_extended(value):
            database.extended.set(key, now + REVISIT_MS)
        if type(value) is StreamValue and value.producers is not None and value.producers.tracked:
            value.producers.expire(now)
            if database.accounting is not None:
                database.accounting.reweigh(value)
    return len(keys) == _PER_STEP
