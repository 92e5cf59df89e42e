"""Conditional string commands: MSETEX, DELEX and DIGEST."""

from typing import Final

from ...declaration.flags import READ, AtIndex, Flags, KeyNum, KeySpec, KeyUse
from ...declaration.grammar import block, flag, integer, key, maybe, one_of, value
from ...declaration.spec import command
from ...errors import ReplyError
from ...resp.numbers import parse_int_or
from ...state.context import STRING_TYPES, Context
from .comparisons import COMPARISONS, TOKENS, agrees, digest
from .options import EXPIRATION, MSETEX_OPTIONS, read_options
from .strings import held_string

_NUMKEYS_MAX: Final = (1 << 31) - 1


@command(
    "DIGEST", key("key", READ), flags=Flags.READONLY | Flags.FAST, group="string", since="8.4.0", complexity="O(N)"
)
def digest_(ctx: Context, name: bytes) -> bytes | None:
    """Returns the digest of the string at a key, for the conditions of SET and DELEX; null if the key does not
    exist.
    """
    held = held_string(ctx, name)
    return None if held is None else digest(held)


@command(
    "DELEX",
    key("key", KeyUse.RW | KeyUse.DELETE | KeyUse.VARIABLE_FLAGS),
    maybe(one_of("condition", *COMPARISONS)),
    flags=Flags.WRITE | Flags.FAST,
    group="string",
    since="8.4.0",
    complexity="O(1) for IFEQ/IFNE, O(N) for IFDEQ/IFDNE where N is the length of the string value.",
    raw=True,  # a second condition is a syntax error
)
def delex(ctx: Context, words: list[bytes]) -> int:
    """Deletes a key, optionally only if its string value meets a condition. Returns whether it was deleted."""
    name = words[1]
    if len(words) not in (2, 4):
        raise ctx.command.arity_error()
    if (len(words) == 4 and not _passes(ctx, name, words[2].upper(), words[3])) or not ctx.delete(name):
        return 0
    ctx.replicate(b"DEL", name)
    return 1


def _passes(ctx: Context, name: bytes, token: bytes, word: bytes) -> bool:
    held = ctx.lookup_read(name)
    if held is None:
        return False
    if type(held) not in STRING_TYPES:
        raise ReplyError("ERR Key should be of string type if conditions are specified")
    if token not in TOKENS:
        raise ReplyError("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
    return agrees(held, token, word)


@command(
    "MSETEX",
    integer("numkeys"),
    block("data", key("key", KeyUse.OW | KeyUse.UPDATE), value("value"), many=True),
    maybe(one_of("condition", flag("NX"), flag("XX"))),
    maybe(EXPIRATION),
    flags=Flags.WRITE | Flags.DENYOOM,
    group="string",
    since="8.4.0",
    complexity="O(N) where N is the number of keys to set.",
    keys=[KeySpec(KeyUse.OW | KeyUse.UPDATE, AtIndex(1), KeyNum(step=2))],  # keys and values alternate
    tips=("request_policy:multi_shard", "response_policy:all_succeeded"),
    raw=True,  # the options are those of SET
)
def msetex(ctx: Context, words: list[bytes]) -> int:
    """Sets several keys with the same expiry, or none if any fails the condition. Returns whether they were set."""
    count = parse_int_or(words[1], "ERR invalid numkeys value", 1, _NUMKEYS_MAX)
    end = 2 + 2 * count
    if end > len(words):
        raise ReplyError("ERR wrong number of key-value pairs")
    options = read_options(ctx, words, end, MSETEX_OPTIONS)
    at = options.expires_at(ctx)
    names = words[2:end:2]
    if options.condition is not None:
        wanted = options.condition == b"XX"
        if any((ctx.lookup_any(name) is not None) != wanted for name in names):
            return 0
    # A replica may be a Redis that does not know this command.
    expiry = () if options.expiry is None else (b"KEEPTTL",) if at is None else (b"PXAT", b"%d" % at)
    for name, text in zip(names, words[3:end:2], strict=True):
        ctx.store(name, text, keep_ttl=options.expiry is not None)
        if at is not None:
            ctx.expire_at(name, at)
            ctx.touch(name, "expire", changes=0)
        ctx.touch(name, "set")
        if expiry:
            ctx.replicate(b"SET", name, text, *expiry)
    if not expiry:
        ctx.replicate(b"MSET", *words[2:end])
    return 1
