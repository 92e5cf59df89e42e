"""Deletes many keys at once, for eviction and expiry."""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from ..extensions import is_compiled
from .slots import key_slot
from .table.tally_pure import weigh

if TYPE_CHECKING:
    from .database import Database
    from .table import KeyTable


def enough_keys(tables: list[KeyTable], keys: list[bytes], size: float) -> list[bytes]:
    """The first of these keys, up to the one with which their deletion would free about ``size`` bytes."""
    for count, key in enumerate(keys):
        if size <= 0:
            return keys[:count]
        if (value := tables[key_slot(key)].view(key)) is not None:
            size -= len(key) + weigh(value)
    return keys


def delete_keys(database: Database, keys: Iterable[bytes]) -> Sequence[bytes]:
    """Delete keys and return those that existed."""
    deleted, others, emptied, expiring = delete_embedded(database.values, list(keys))
    database.size -= len(deleted)
    database.expiring -= expiring
    database.emptied(emptied)
    for key in deleted if database.blessed else ():
        database.blessed.discard(key)
    return deleted + [key for key in others if database.discard(key)]


def delete_embedded(tables: list[KeyTable], keys: list[bytes]) -> tuple[list[bytes], list[bytes], list[int], int]:
    """The fast path: delete the keys whose values are embedded and in no schedule, of which a plain table has none.

    Returns the deleted keys, the remaining ones, the slots that became empty, and how many of the keys had an expiry.
    """
    return [], keys, [], 0


if not TYPE_CHECKING and is_compiled(".eviction_kernels", __package__):
    from .eviction_kernels import delete_embedded as delete_embedded
    from .eviction_kernels import enough_keys as enough_keys
