"""Deleting the keys of slots that have moved to another node."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from ...state.context import Context


def drop_slots(ctx: Context, slots: Iterable[int], most: int | None = None) -> None:
    """Delete the keys of these slots, at most ``most`` per slot and database, and propagate the deletions."""

    def drop() -> None:
        for slot in slots:
            for key in list(islice(ctx.db.values[slot], most)):
                if ctx.delete(key):
                    ctx.replicate(b"DEL", key)

    for database in ctx.keys.databases.opened:
        ctx.commands.apart(database, [b"DEL"], drop)
