"""Deleting the keys of slots that have moved to another node."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from ...state.context import Context

_KEYS_PER_DEL = 200


def drop_slots(ctx: Context, slots: Iterable[int], most: int | None = None) -> None:
    """Delete the keys of these slots, at most ``most`` per slot and database, and propagate the deletions."""

    def drop() -> None:
        for slot in slots:
            keys = list(islice(ctx.db.values[slot], most))
            for start in range(0, len(keys), _KEYS_PER_DEL):
                if deleted := list(filter(ctx.delete, keys[start : start + _KEYS_PER_DEL])):
                    ctx.replicate(b"DEL", *deleted)

    for database in ctx.keys.databases.opened:
        ctx.commands.apart(database, [b"DEL"], drop)
