"""HIMPORT: bulk loaders name the fields once for a connection, and then send only values."""

from collections.abc import Sequence
from functools import partial
from typing import Final

from ...config import Config
from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import key, value
from ...declaration.reach import Reach
from ...declaration.spec import TABLE, command, container
from ...errors import ReplyError, WrongType
from ...persist.rdb.payload import dump
from ...resp.replies import OK, Simple
from ...state.context import Context
from ...state.session import NAME_BYTES, Session
from ...values.hashes import HashValue
from ..keys.bless import repeat_blessing
from .expired_fields import touch_fields

_subcommand: Final = partial(command, group="hash", since="8.10.0")
_FIELDSET: Final = value("fieldset-name")
_ALL_SHARDS: Final = ("request_policy:all_shards",)
_REPLACE_HASH: Final = b"""local kind = redis.call('TYPE', KEYS[1]).ok
if kind ~= 'none' and kind ~= 'hash' then
  return redis.error_reply('WRONGTYPE Operation against a key holding the wrong kind of value')
end
return redis.pcall('RESTORE', KEYS[1], 0, ARGV[1], 'REPLACE')"""

container(
    "HIMPORT",
    group="hash",
    reach=Reach.CONNECTION,
    since="8.10.0",
    doc="A container for commands that load hashes with equal fields.",
)
TABLE["himport"].categories |= {"hash"}


def _pairs(session: Session, fieldset: bytes, values: Sequence[bytes]) -> list[bytes]:
    fields = session.fieldsets.get(fieldset)
    if fields is None:
        raise ReplyError("ERR no such fieldset")
    if len(fields) != len(values):
        raise ReplyError("ERR value count does not match fieldset field count")
    pairs = [*fields, *values]
    pairs[::2], pairs[1::2] = fields, values
    return pairs


def as_script(session: Session, words: list[bytes], config: Config) -> list[bytes]:
    """HIMPORT SET for another node, which does not have this connection's fieldsets. Raises ReplyError."""
    made = HashValue.of(_pairs(session, words[3], words[4:]), config)
    return [b"EVAL", _REPLACE_HASH, b"1", words[2], dump(made, config)]


def _memory(fieldset: bytes, fields: tuple[bytes, ...]) -> int:
    return sum(NAME_BYTES + len(name) for name in (fieldset, *fields))


@_subcommand(
    "HIMPORT PREPARE",
    _FIELDSET,
    value("field", many=True),
    flags=Flags.DENYOOM,
    complexity="O(N) for N fields",
    tips=_ALL_SHARDS,
)
def himport_prepare(ctx: Context, fieldset: bytes, *fields: bytes) -> Simple:
    """Defines a named list of fields for HIMPORT SET on this connection, replacing one of that name."""
    if len(set(fields)) != len(fields):
        raise ReplyError("ERR duplicate field name in fieldset")
    himport_discard(ctx, fieldset)
    ctx.session.fieldsets[fieldset] = fields
    ctx.session.fieldsets_bytes += _memory(fieldset, fields)
    ctx.clients.limits.weigh(ctx.session)
    return OK


@_subcommand(
    "HIMPORT SET",
    key("key", KeyUse.OW | KeyUse.UPDATE),
    _FIELDSET,
    value("value", many=True),
    flags=Flags.WRITE | Flags.DENYOOM,
    reach=Reach.CONNECTION,
    complexity="O(N) for N fields",
)
def himport_set(ctx: Context, name: bytes, fieldset: bytes, *values: bytes) -> Simple:
    """Creates or replaces a hash, with the fields of a fieldset and these values."""
    pairs = _pairs(ctx.session, fieldset, values)
    if (held := ctx.peek(name)) is not None:
        if not isinstance(held, HashValue):
            raise WrongType
        ctx.replicate(b"DEL", name)
    ctx.store(name, HashValue.of(pairs, ctx.config))
    touch_fields(ctx, name, "hset", pairs[::2])
    ctx.replicate(b"HSET", name, *pairs)
    repeat_blessing(ctx, name)
    return OK


@_subcommand("HIMPORT DISCARD", _FIELDSET, tips=_ALL_SHARDS)
def himport_discard(ctx: Context, fieldset: bytes) -> int:
    """Removes a fieldset of this connection. Returns whether it existed."""
    fields = ctx.session.fieldsets.pop(fieldset, None)
    if fields is None:
        return 0
    ctx.session.fieldsets_bytes -= _memory(fieldset, fields)
    ctx.clients.limits.weigh(ctx.session)
    return 1


@_subcommand("HIMPORT DISCARDALL", complexity="O(N) for N fieldsets", tips=_ALL_SHARDS)
def himport_discardall(ctx: Context) -> int:
    """Removes all fieldsets of this connection and returns how many there were."""
    return sum(himport_discard(ctx, fieldset) for fieldset in list(ctx.session.fieldsets))
