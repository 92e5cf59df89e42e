"""BLESS: protects keys from eviction."""

from functools import partial
from typing import Any, Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import flag, integer, key, maybe, value
from ...declaration.reach import Reach
from ...declaration.spec import command, container
from ...errors import ReplyError, SyntaxFault
from ...keyspace.blessings import NO_EVICT, bless_request
from ...resp.numbers import parse_int
from ...state.context import Context
from .scan import parse_cursor

_FLAG: Final = flag("NO-EVICT")
#: Unlike in Redis, the right to read a key is not enough to change its blessing.
_KEY: Final = key("key", KeyUse.RW | KeyUse.UPDATE)
_PAGE: Final = 1024

_command: Final = partial(command, group="generic", since="8.12.0", raw=True)
_change: Final = partial(_command, acl=("dangerous",), drop_acl=("keyspace",))  # Redis has these categories.

container(
    "BLESS",
    group="generic",
    reach=Reach.NODE,
    since="8.12.0",
    doc="A container for commands that protect keys from eviction.",
)


def repeat_blessing(ctx: Context, name: bytes) -> None:
    """Replicate a key's blessing, after effects that delete the key on a replica and create it again."""
    if name in ctx.db.blessed:
        ctx.replicate(*bless_request(name))


def _existing_key(ctx: Context, words: list[bytes]) -> bytes:
    if any(word.upper() != NO_EVICT for word in words[3:]):
        raise SyntaxFault
    if ctx.glance(words[2]) is None:
        raise ReplyError("ERR no such key")
    return words[2]


@_change("BLESS SET", _KEY, _FLAG, flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST, reach=Reach.KEYS)
def bless_set(ctx: Context, words: list[bytes]) -> int:
    """Protects a key from eviction under every policy. Returns 1 if it was not protected before."""
    name = _existing_key(ctx, words)
    if changed := ctx.db.blessed.add(name):
        ctx.touch(name, "bless")
    return int(changed)


@_change("BLESS CLEAR", _KEY, _FLAG, flags=Flags.WRITE | Flags.FAST, reach=Reach.KEYS)
def bless_clear(ctx: Context, words: list[bytes]) -> int:
    """Lets a key be evicted again. Returns 1 if it was protected."""
    name = _existing_key(ctx, words)
    if changed := ctx.db.blessed.discard(name):
        ctx.touch(name, "unbless")
    return int(changed)


@_command("BLESS GET", key("key", KeyUse.RO), flags=Flags.FAST, reach=Reach.KEYS)
def bless_get(ctx: Context, words: list[bytes]) -> list[bytes]:
    """Returns the flags that protect a key."""
    return [NO_EVICT] if _existing_key(ctx, words) in ctx.db.blessed else []


@_command(
    "BLESS SCAN",
    value("cursor"),
    _FLAG,
    maybe(integer("count", token="COUNT")),
    flags=Flags.ROAMING,
    reach=Reach.KEYSPACE,
    complexity="O(N) for N keys visited",
    tips=("nondeterministic_output", "request_policy:special", "response_policy:special"),
)
def bless_scan(ctx: Context, words: list[bytes]) -> list[Any]:
    """Iterates over the protected keys of the database with a cursor."""
    cursor, count = parse_cursor(words[2]), _PAGE
    if len(words) == 6 and words[4].upper() == b"COUNT":
        count = parse_int(words[5])
    elif len(words) != 4:
        raise SyntaxFault
    if words[3].upper() != NO_EVICT or count < 1:
        raise SyntaxFault
    after, found = ctx.db.blessed.scan(ctx.db, cursor, count)
    return [b"%d" % after, [name for name in ctx.session.seen_keys(found) if ctx.glance(name) is not None]]
