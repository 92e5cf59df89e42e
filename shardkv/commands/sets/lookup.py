"""Finds a set without its expired members. These are deleted in the same way as the expired fields of a hash."""

from collections.abc import Sequence

from ...keyspace.slots import key_slot
from ...state.context import Context
from ...values.sets import SetValue
from ...values.timed_sets import TimedSet
from ..hashes.expired_fields import with_few_expired, without_expired


def read_set(ctx: Context, name: bytes, members: Sequence[bytes] | None = None) -> SetValue | None:
    """The set for a reading command that wants these members, or all. Raises WrongType."""
    held = ctx.read(name, SetValue)
    return without_expired(ctx, name, held, members) if type(held) is TimedSet else held


def find_set(ctx: Context, name: bytes, members: Sequence[bytes]) -> SetValue | None:
    """Like ``read_set``, for a write command."""
    held = ctx.lookup_write(name, SetValue)
    return without_expired(ctx, name, held, members) if type(held) is TimedSet else held


def peek_set(ctx: Context, name: bytes) -> SetValue | None:
    """The set for a command that only samples or counts. If many members have expired, some may remain."""
    held = ctx.read(name, SetValue)
    return with_few_expired(ctx, name, held) if type(held) is TimedSet else held


def make_timed(ctx: Context, name: bytes, held: SetValue) -> TimedSet:
    """Give the set at a key the form that can hold expiry times."""
    if not isinstance(held, TimedSet):
        held = TimedSet.replacing(held, ctx.config)
        ctx.db.values[key_slot(name)].put(name, held)
    return held


def expiry_of(held: SetValue, member: bytes) -> int | None:
    """When a member expires, or None."""
    return held.expiry(member) if type(held) is TimedSet else None
