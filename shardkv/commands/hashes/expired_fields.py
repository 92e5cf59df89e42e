"""Deletes expired hash fields, and set members in the same way: lazily on access, and actively in bounded steps.

A command deletes the expired fields among those it accesses, or all of them if it reads the whole hash. The deletion is
propagated as HDEL before the command's own effects. Constant-time commands delete at most one batch and skip the rest.
"""

from collections.abc import Sequence
from itertools import filterfalse
from typing import TYPE_CHECKING, Final

from ...keyspace.expiry import count_timed
from ...state.context import Context
from ...state.keys.expiration import HDEL_FIELDS
from ...values.hashes import HashValue
from ...values.packs import Collection
from ...values.timed import TimedCollection

if TYPE_CHECKING:
    from ...keyspace.database import Database

#: INFO checks at most this many hashes. Above that it reports the registered count, which may include deleted ones.
_COUNTED: Final = 1000
#: Random draws per requested field before falling back to deleting all expired fields.
_DRAWS: Final = 16


def read_hash(ctx: Context, name: bytes, fields: Sequence[bytes] | None = None) -> HashValue | None:
    """The hash for a reading command that wants ``fields`` (None: everything), without expired fields.

    Raises WrongType.
    """
    held = ctx.read(name, HashValue)
    if held is not None and held.timed:
        return without_expired(ctx, name, held, fields)
    return held


def unexpired(ctx: Context, name: bytes, held: HashValue | None, fields: Sequence[bytes]) -> HashValue | None:
    """What ``find_hash`` returns, for a hash that the command has looked up already."""
    return without_expired(ctx, name, held, fields) if held is not None and held.timed else held


def find_hash(ctx: Context, name: bytes, fields: Sequence[bytes] | None = None) -> HashValue | None:
    """Like ``read_hash``, for a write command that does not create the key."""
    held = ctx.lookup_write(name, HashValue)
    if held is not None and held.timed:
        return without_expired(ctx, name, held, fields)
    return held


def peek_hash(ctx: Context, name: bytes) -> HashValue | None:
    """The hash for a read command that only samples or counts fields. If many fields have expired, some may remain (see
    ``is_due``). Raises WrongType.
    """
    held = ctx.read(name, HashValue)
    return held if held is None or not held.timed else with_few_expired(ctx, name, held)


def with_few_expired[T: TimedCollection](ctx: Context, name: bytes, held: T) -> T | None:
    """The hash or set after at most one batch of expired fields is deleted; None if no field is left."""
    if len(held) <= HDEL_FIELDS:
        return without_expired(ctx, name, held, None)
    now = ctx.db.now
    first = held.next_expiry
    if first is not None and first < now and not ctx.keys.expiring.suspended:
        ctx.keys.expiring.fields_expired(ctx.db, name, held, held.expire_fields(now, HDEL_FIELDS))
    return held if len(held) else None


def is_due(ctx: Context, held: TimedCollection, field: bytes | None = None) -> bool:
    """Whether the given field, or any field, has expired."""
    at = held.next_expiry if field is None else held.expiry(field)
    return at is not None and at < ctx.db.now


def without_expired[T: TimedCollection](ctx: Context, name: bytes, held: T, fields: Sequence[bytes] | None) -> T | None:
    """The hash without the expired ones among ``fields`` (None: all); None if no field is left."""
    now = ctx.db.now
    first = held.next_expiry
    if first is None or first >= now:
        return held
    if ctx.keys.expiring.suspended and not ctx.command.is_write:
        # Nothing may be deleted here, so the expired fields are only hidden.
        return (held.unexpired(now) or None) if fields is None else held.among(now, fields)
    if fields is not None:
        gone = held.expire_among(now, fields)
        if gone:
            ctx.keys.expiring.fields_expired(ctx.db, name, held, gone)
    else:
        while gone := held.expire_fields(now, HDEL_FIELDS):
            ctx.keys.expiring.fields_expired(ctx.db, name, held, gone)
    return held if len(held) else None


def draw_unexpired(ctx: Context, name: bytes, held: TimedCollection, count: int, *, different: bool) -> list[bytes]:
    """Sample a large hash or set that has expired fields, redrawing those a limited number of times."""
    rng = ctx.rng
    wanted = min(count, len(held)) if different else count
    if not different or wanted * _DRAWS < len(held):
        found: list[bytes] = []
        seen: set[bytes] = set()
        for _ in range(wanted * _DRAWS):
            field = held.pick(rng)
            if is_due(ctx, held, field) or (different and field in seen):
                continue
            seen.add(field)
            found.append(field)
            if len(found) == wanted:
                return found
    whole = without_expired(ctx, name, held, None)
    if whole is None:
        return []
    if not different:
        return [whole.pick(rng) for _ in range(count)]
    return whole.sample(rng, min(count, len(whole)))


def hashes_that_expire(db: Database) -> int:
    """How many hashes and sets have fields or members that expire."""
    if len(db.hash_times) > _COUNTED:
        return len(db.hash_times)
    return count_timed(db.values, filterfalse(db.hides, db.hash_times) if db.hidden else db.hash_times)


def forget_if_empty(ctx: Context, name: bytes, held: Collection) -> None:
    """Delete the key if its hash or set is empty."""
    if not len(held):
        ctx.db.remove(name)
        ctx.touch(name, "del", 0)


def touch_fields(ctx: Context, name: bytes, event: str, fields: Sequence[bytes]) -> None:
    """Touch a hash of which these fields have changed."""
    ctx.touch(name, event, len(fields))
    if ctx.observers.interests.observed:
        ctx.observers.notice_fields(ctx.db, name, event, fields)
