"""Deleting the keys of slots that have moved to another node."""

from collections.abc import Sequence
from itertools import islice
from sys import maxsize

from ....keyspace.bulk_delete import delete_keys
from ....keyspace.database import Database
from ....state.context import Context

_KEYS_PER_DEL = 200


def drop_slots(ctx: Context, slots: Sequence[int], most: int = maxsize) -> int:
    """Delete up to ``most`` keys of these slots, propagate the deletions, and return their number."""
    left, propagation = most, ctx.replication.propagation

    def drop() -> None:
        nonlocal left
        ctx.propagate_nothing()
        for slot in slots:
            if left and ctx.db.holds(slot):
                keys = list(islice(ctx.db.values[slot], left))
                left -= len(keys)
                _delete(ctx, keys)
        propagation.flush(together=False)

    for database in ctx.keys.databases.opened:
        ctx.commands.apart(database, [b"DEL"], drop)
    return most - left


def drop_keys(ctx: Context, database: Database, keys: list[bytes]) -> None:
    """Delete keys of a slot that another node owns, and propagate that."""

    def drop() -> None:
        ctx.propagate_nothing()
        _delete(ctx, keys)
        ctx.replication.propagation.flush(together=False)

    ctx.commands.apart(database, [b"DEL"], drop)


def _delete(ctx: Context, keys: list[bytes]) -> None:
    deleted = delete_keys(ctx.db, keys)
    ctx.dirty += len(deleted)
    if ctx.db.observed:
        for key in deleted:
            ctx.observers.signal_modified(ctx.db, key, None)
    for start in range(0, len(keys), _KEYS_PER_DEL):
        ctx.replication.propagation.add(ctx.db, [b"DEL", *keys[start : start + _KEYS_PER_DEL]])
