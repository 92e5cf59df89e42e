"""DUMP and RESTORE, in the serialization format of Redis and Valkey."""

from typing import Final

from ...declaration.flags import READ, Doc, Flags, KeyUse
from ...declaration.grammar import flag, integer, key, maybe, value
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...keyspace.blessings import bless_request
from ...persist.rdb.faults import PATH_HASH, RdbFault
from ...persist.rdb.opcodes import VALKEY_PATH_HASH, VERSION_FIELD_TIMES, VERSION_VALKEY, VERSION_VALKEY_READ
from ...persist.rdb.payload import dump, load, split_blessing, unsealed, with_checksum
from ...persist.rdb.versions import version_of
from ...resp.numbers import INT64_MAX, parse_int
from ...resp.replies import OK, Simple
from ...state.context import Context
from ...utf8 import to_text

_GRAMMAR: Final = (
    key("key", KeyUse.OW | KeyUse.UPDATE),
    integer("ttl"),
    value("serialized-value"),
    maybe(flag("REPLACE")),
    maybe(flag("ABSTTL")),
    maybe(integer("seconds", token="IDLETIME")),
    maybe(integer("frequency", token="FREQ")),
)
_HISTORY: Final = {
    "3.0.0": "Added the `REPLACE` modifier.",
    "5.0.0": "Added the `ABSTTL` modifier, and the `IDLETIME` and `FREQ` options.",
}
_COMPLEXITY: Final = "O(1) for the key, and O(N) for a collection of N elements, O(N*log(N)) for a sorted set"
_FREQ_MAX: Final = 255


@command(
    "DUMP",
    key("key", READ),
    flags=Flags.READONLY,
    group="generic",
    since="2.6.0",
    complexity="O(1) for the key, and O(N) for a collection of N elements",
    tips=("nondeterministic_output",),
)
def dump_(ctx: Context, name: bytes) -> bytes | None:
    """Returns the value at a key serialized for RESTORE, or null if the key does not exist."""
    held = ctx.lookup_read(name)
    return None if held is None else dump(held, ctx.config, name)


@command(
    "RESTORE",
    *_GRAMMAR,
    flags=Flags.WRITE | Flags.DENYOOM,
    group="generic",
    since="2.6.0",
    complexity=_COMPLEXITY,
    history=_HISTORY,
    acl=("dangerous",),
    raw=True,  # validation order: options, key, TTL, payload
)
def restore(ctx: Context, words: list[bytes]) -> Simple:
    """Creates a key from the serialized value that DUMP returned."""
    return _restore(ctx, words)


@command(
    "RESTORE-ASKING",
    *_GRAMMAR,
    flags=Flags.WRITE | Flags.DENYOOM | Flags.ASKING,
    group="server",
    reach=Reach.OWN_KEYS,
    since="3.0.0",
    complexity=_COMPLEXITY,
    history=_HISTORY,
    acl=("dangerous", "keyspace"),  # as RESTORE, although it is in the server group
    doc_flags=Doc.SYSCMD,
    raw=True,  # as RESTORE
)
def restore_asking(ctx: Context, words: list[bytes]) -> Simple:
    """Restores a key into a slot that is being imported. Used by MIGRATE."""
    reply = _restore(ctx, words)
    if (migrated := getattr(ctx.db.view(words[1]), "migrated", None)) is not None:
        migrated(ctx, words[1])
    return reply


def _restore(ctx: Context, words: list[bytes]) -> Simple:
    """Validate everything, then store the key."""
    name, ttl, payload = words[1:4]
    replace, absolute, idle, freq = _options(words)
    there = ctx.lookup_any(name) is not None
    if there and not replace:
        raise ReplyError("BUSYKEY Target key name already exists.")
    expires_at = parse_int(ttl)
    if expires_at < 0:
        raise ReplyError("ERR Invalid TTL value, must be >= 0")
    payload, blesses = split_blessing(payload)
    if blesses:
        _check_blessing(ctx, name)
    opened = unsealed(payload)
    if opened is None:
        raise ReplyError("ERR DUMP payload version or checksum are wrong")
    if opened[1] == VERSION_VALKEY_READ and payload[0] == VALKEY_PATH_HASH:
        raise ReplyError(f"ERR Bad data format: the key {to_text(name[:64])!r} is {PATH_HASH}")
    try:
        held = load(*opened, ctx.config)
    except RdbFault:
        raise ReplyError("ERR Bad data format") from None

    recent = VERSION_FIELD_TIMES < opened[1] != VERSION_VALKEY and version_of(held) < opened[1]
    # Replicas and the AOF get the lowest version that holds the value.
    payload = dump(held, ctx.config, name, whole=True) if recent else with_checksum(payload)
    if is_rewritten := payload is not words[3]:
        words = [*words[:3], payload, *words[4:]]
    if expires_at and not absolute:
        expires_at += ctx.now
        if expires_at > INT64_MAX:
            raise ReplyError(f"ERR invalid expire time in '{ctx.command.name}' command")
    old = ctx.db.get(name) if there else None
    was_blessed = there and name in ctx.db.blessed
    if there:
        ctx.delete(name, None)
    if expires_at and ctx.passed(expires_at):
        if there:
            ctx.touch(name, "del")
            ctx.replicate(b"DEL", name)
        return OK
    ctx.create(name, held)
    if expires_at:
        ctx.expire_at(name, expires_at)
    if expires_at and not absolute:
        ctx.replicate(words[0], name, b"%d" % expires_at, *words[3:], b"ABSTTL")
    elif is_rewritten:
        ctx.replicate(*words)
    if blesses or was_blessed:
        ctx.db.blessed.add(name)
    if blesses:
        ctx.replicate(*bless_request(name))
    ctx.touch(name, "restore")
    ctx.db.mark(name, ctx.now // 1000, idle, freq)  # Under LRM, the line above has stamped the key.
    ctx.overwritten(name, old, held)
    return OK


def _check_blessing(ctx: Context, name: bytes) -> None:
    """Raise ReplyError if BLESS SET would be refused."""
    if refusal := ctx.clients.access.refuse(ctx.session, ctx.commands.names.table["bless|set"], bless_request(name)):
        raise ReplyError(refusal.text)


def _options(words: list[bytes]) -> tuple[bool, bool, int | None, int | None]:
    """REPLACE, ABSTTL, the seconds of IDLETIME and the number of FREQ. Raises ReplyError."""
    replace = absolute = False
    idle: int | None = None
    freq: int | None = None
    at, last = 4, len(words) - 1
    while at <= last:
        token = words[at].upper()
        if token == b"REPLACE":
            replace = True
        elif token == b"ABSTTL":
            absolute = True
        elif token == b"IDLETIME" and at < last and freq is None:
            at += 1
            idle = parse_int(words[at])
            if idle < 0:
                raise ReplyError("ERR Invalid IDLETIME value, must be >= 0")
        elif token == b"FREQ" and at < last and idle is None:
            at += 1
            freq = parse_int(words[at])
            if not 0 <= freq <= _FREQ_MAX:
                raise ReplyError("ERR Invalid FREQ value, must be >= 0 and <= 255")
        else:
            raise SyntaxFault
        at += 1
    return replace, absolute, idle, freq
