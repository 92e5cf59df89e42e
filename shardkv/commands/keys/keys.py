"""Generic key commands: EXISTS, TYPE, DEL, RENAME, COPY, MOVE and others.

Expiration is in ``expiry``; KEYS and SCAN are in ``scan``.
"""

from typing import TYPE_CHECKING, Any

from ...declaration.flags import CHANGE, READ, Flags, KeyUse
from ...declaration.grammar import flag, integer, key, maybe
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...keyspace.slots import key_slot
from ...resp.replies import OK, Simple
from ...state.context import Context
from ...values.stored import copied, type_name
from ..clients.connection import database_index, has_one_database
from .bless import repeat_blessing
from .links import linked_keys, require_linked_keys

if TYPE_CHECKING:
    from ...keyspace.database import Database

_SUM = ("request_policy:multi_shard", "response_policy:agg_sum")
#: How many times RANDOMKEY tries to find an unexpired key on a replica.
_RANDOM_TRIES = 100
#: How often RANDOMKEY draws for a user who may not use every key.
RANDOM_DRAWS = 100
ONLY_HIDDEN_KEYS = f"NOPERM RANDOMKEY has drawn {RANDOM_DRAWS} keys that this user may not use. Use SCAN."


def look_no_touch(ctx: Context, name: bytes) -> Any:
    """``Context.glance``, with the hit or the miss counted."""
    held = ctx.glance(name)
    if held is not None:
        ctx.statistics.stats.hits += 1
    else:
        ctx.statistics.stats.misses += 1
        ctx.notify(name, "keymiss")
    return held


class Elsewhere:
    """Temporarily switches the context to another database."""

    __slots__ = ("_ctx", "_database")

    def __init__(self, ctx: Context, database: Database) -> None:
        self._ctx = ctx
        self._database = database

    def __enter__(self) -> None:
        self._ctx.db, self._database = self._database, self._ctx.db

    def __exit__(self, *_: object) -> None:
        self._ctx.db = self._database


# ---- existence and deletion


@command(
    "EXISTS",
    key("key", KeyUse.RO, many=True),
    flags=Flags.READONLY | Flags.FAST,
    group="generic",
    reach=Reach.EACH_KEY,
    since="1.0.0",
    complexity="O(N) for N keys",
    history={"3.0.3": "Accepts multiple `key` arguments."},
    tips=_SUM,
)
def exists(ctx: Context, *names: bytes) -> int:
    """Counts how many of the keys exist; a key named twice counts twice."""
    return sum(look_no_touch(ctx, name) is not None for name in names)


@command("TYPE", key("key", KeyUse.RO), flags=Flags.READONLY | Flags.FAST, group="generic", since="1.0.0")
def type_(ctx: Context, name: bytes) -> Simple:
    """Returns the type of the value at a key, or none if the key does not exist."""
    held = look_no_touch(ctx, name)
    return Simple("none" if held is None else type_name(held))


@command(
    "TOUCH",
    key("key", KeyUse.RO, many=True),
    flags=Flags.READONLY | Flags.FAST,
    group="generic",
    reach=Reach.EACH_KEY,
    since="3.2.1",
    complexity="O(N) for N keys",
    tips=_SUM,
)
def touch(ctx: Context, *names: bytes) -> int:
    """Updates the last access time of keys and returns how many of them exist."""
    count = 0
    for name in names:
        if look_no_touch(ctx, name) is not None:
            # TOUCH applies even with CLIENT NO-TOUCH.
            slot = key_slot(name)
            ctx.db.access[slot] = ctx.now // 1000
            if ctx.db.usage is not None and ctx.db.usage.counts_reads:
                ctx.db.usage.used(slot, name)
            count += 1
    return count


@command(
    "DEL",
    key("key", KeyUse.RM | KeyUse.DELETE, many=True),
    flags=Flags.WRITE,
    group="generic",
    reach=Reach.EACH_KEY,
    since="1.0.0",
    complexity="O(N) for N keys",
    tips=_SUM,
)
def del_(ctx: Context, *names: bytes) -> int:
    """Deletes keys and returns how many of them existed."""
    return sum(map(ctx.delete, names))


@command(
    "UNLINK",
    key("key", KeyUse.RM | KeyUse.DELETE, many=True),
    flags=Flags.WRITE | Flags.FAST,
    group="generic",
    reach=Reach.EACH_KEY,
    since="4.0.0",
    complexity="O(1) for each key; large values are freed in the background",
    tips=_SUM,
)
def unlink(ctx: Context, *names: bytes) -> int:
    """Deletes keys and frees their memory in the background; returns how many of them existed."""
    return sum(map(ctx.delete, names))


@command(
    "RANDOMKEY",
    flags=Flags.READONLY | Flags.ROAMING,
    group="generic",
    reach=Reach.KEYSPACE,
    since="1.0.0",
    tips=("request_policy:all_shards", "response_policy:special", "nondeterministic_output"),
)
def randomkey(ctx: Context) -> bytes | None:
    """Returns a random key, or null when there are none."""
    for _ in range(RANDOM_DRAWS):
        name = _draw_key(ctx)
        if name is None or ctx.session.seen_keys([name]):
            return name
    raise ReplyError(ONLY_HIDDEN_KEYS)


def _draw_key(ctx: Context) -> bytes | None:
    tries = _RANDOM_TRIES if ctx.keys.expiring.suspended or ctx.sharding.locks.holds else 0
    while (name := ctx.db.choose(ctx.rng)) is not None:
        tries -= 1
        if ctx.glance(name) is not None or tries == 0:
            return name  # the lookup deletes expired keys; if expiration is suspended, all keys may be expired
    return None


# ---- renaming, copying and moving


@command(
    "RENAME",
    key("key", KeyUse.RW | KeyUse.ACCESS | KeyUse.DELETE),
    key("newkey", KeyUse.OW | KeyUse.UPDATE),
    flags=Flags.WRITE,
    group="generic",
    since="1.0.0",
    history={"3.2.0": "No longer an error when both names are the same."},
)
def rename(ctx: Context, name: bytes, new: bytes) -> Any:
    """Renames a key and overwrites the destination."""
    _rename(ctx, name, new, replace=True)
    return OK


@command(
    "RENAMENX",
    key("key", KeyUse.RW | KeyUse.ACCESS | KeyUse.DELETE),
    key("newkey", KeyUse.OW | KeyUse.INSERT),
    flags=Flags.WRITE | Flags.FAST,
    group="generic",
    since="1.0.0",
    history={"3.2.0": "No longer an error when both names are the same."},
)
def renamenx(ctx: Context, name: bytes, new: bytes) -> int:
    """Renames a key, but only if the destination does not exist."""
    return int(_rename(ctx, name, new, replace=False))


def _rename(ctx: Context, name: bytes, new: bytes, *, replace: bool) -> bool:
    """Return whether the key was renamed. Raises ReplyError if it does not exist."""
    held = ctx.lookup_write(name, object)
    if held is None:
        raise ReplyError("ERR no such key")
    if name == new:
        return False
    if (old := ctx.lookup_any(new)) is not None and not replace:
        return False
    require_linked_keys(ctx, name, held)
    if old is not None:
        ctx.db.discard(new)
    _settle(ctx, new, held, *_detach(ctx.db, name))
    ctx.touch(name, "rename_from")
    ctx.touch(new, "rename_to", changes=0)
    ctx.overwritten(new, old, held)
    if (renamed := getattr(held, "renamed", None)) is not None:  # values of modules may refer to keys
        renamed(ctx, name, new)
    return True


def _detach(database: Database, name: bytes) -> tuple[int | None, int, bool]:
    """Remove a key, and return its expiry, its LFU counter and whether it was blessed."""
    kept = database.expiry(name), database.frequency(name), name in database.blessed
    database.remove(name)
    return kept


def _settle(
    ctx: Context, name: bytes, held: Any, expires_at: int | None, frequency: int | None = None, is_blessed: bool = False
) -> None:
    """Store a moved or copied value under a new key."""
    ctx.create(name, held)
    if is_blessed:
        ctx.db.blessed.add(name)
    ctx.db.mark(name, ctx.now // 1000, None, frequency)
    if expires_at is not None:
        ctx.expire_at(name, expires_at)


@command(
    "COPY",
    key("source", READ),
    key("destination", KeyUse.OW | KeyUse.UPDATE),
    maybe(integer("destination-db", token="DB")),
    maybe(flag("REPLACE")),
    flags=Flags.WRITE | Flags.DENYOOM,
    group="generic",
    since="6.2.0",
    complexity="O(N) for a collection of N elements",
    raw=True,  # an invalid number is reported before a later syntax error
)
def copy(ctx: Context, words: list[bytes]) -> int:
    """Copies the value at a key, with its expiry, to another key."""
    source, destination = words[1:3]
    target, replace = _copy_options(ctx, words)
    here = ctx.db
    if target is here and source == destination:
        raise _same()
    held = ctx.lookup_read(source)
    if held is None:
        return 0
    expires_at = here.expiry(source)
    with Elsewhere(ctx, target):
        if (old := ctx.lookup_any(destination)) is not None:
            if not replace:
                return 0
            target.discard(destination)
        _settle(ctx, destination, copied(held), expires_at)
        ctx.touch(destination, "copy_to")
        ctx.overwritten(destination, old, held)
    return 1


def _copy_options(ctx: Context, words: list[bytes]) -> tuple[Database, bool]:
    target = ctx.db
    replace = False
    at, end = 3, len(words)
    while at < end:
        token = words[at].upper()
        if token == b"REPLACE":
            replace = True
        elif token == b"DB" and at + 1 < end:
            at += 1
            target = ctx.database(database_index(words[at]))
        else:
            raise SyntaxFault
        at += 1
    return target, replace


@command(
    "MOVE",
    key("key", CHANGE),
    integer("db"),
    maybe(flag("REPLACE")),
    flags=Flags.WRITE | Flags.FAST,
    group="generic",
    since="1.0.0",
    raw=True,  # a single-database cluster rejects it before parsing the number
)
def move(ctx: Context, words: list[bytes]) -> int:
    """Moves a key to another database, unless the key exists there. Valkey's REPLACE overwrites it."""
    _, name, number, *options = words
    if [option.upper() for option in options] not in ([], [b"REPLACE"]):
        raise ctx.command.arity_error()
    if has_one_database(ctx):
        raise ReplyError("ERR MOVE is not allowed in cluster mode")
    here = ctx.db
    target = ctx.database(database_index(number))
    if target is here:
        raise _same()
    held = ctx.lookup_write(name, object)
    if held is None:
        return 0
    with Elsewhere(ctx, target):
        if ctx.lookup_any(name) is not None and not options:
            return 0
        if options and target.discard(name):  # Replicas may lack the option.
            ctx.replicate(b"DEL", name)
        if not ctx.applying_stream and linked_keys(held):  # they stay behind, and a copy has no links
            held = copied(held)
            ctx.replicate(b"COPY", name, name, b"DB", b"%d" % target.index, db=here)
            ctx.replicate(b"DEL", name, db=here)
        elif options:
            ctx.replicate(*words[:3], db=here)
        _settle(ctx, name, held, *_detach(here, name))
        if ctx.effects:
            repeat_blessing(ctx, name)
    ctx.touch(name, "move_from")
    with Elsewhere(ctx, target):
        ctx.touch(name, "move_to", changes=0)
    return 1


def _same() -> ReplyError:
    return ReplyError("ERR source and destination objects are the same")
