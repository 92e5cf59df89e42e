"""Commands that set, remove and query the expiration of set members.

They are replicated with absolute times and without conditions. Redis leaves conditions in what it replicates, and
its replicas ignore them.
"""

from collections.abc import Iterator
from functools import partial
from typing import Final

from ...declaration.flags import READ, Flags, KeyUse
from ...declaration.grammar import block, flag, integer, key, maybe, one_of, unix_time, value
from ...declaration.spec import command
from ...errors import ReplyError
from ...state.context import Context
from ...values.sets import SetValue
from ...values.timed_sets import TimedSet
from ..hashes.expired_fields import forget_if_empty, touch_fields, without_expired
from ..hashes.expiry import field_names, field_time, fields_and_condition, set_times
from ..hashes.field_options import read_fields
from ..strings.options import TIMES
from .lookup import expiry_of, find_set, make_timed

_NO_MEMBER: Final = -2
_NO_TIME: Final = -1

_MEMBERS: Final = block("members", integer("nummembers"), value("member", many=True), token="MEMBERS")
_KEY: Final = key("key", KeyUse.RW | KeyUse.UPDATE)
_READ_KEY: Final = key("key", READ)
_CONDITION: Final = maybe(one_of("condition", flag("NX"), flag("XX"), flag("GT"), flag("LT")))
_WRITES: Final = Flags.WRITE | Flags.FAST
_READS: Final = Flags.READONLY | Flags.FAST
_MOVING: Final = ("nondeterministic_output",)

_command: Final = partial(command, group="set", since="8.12.0", complexity="O(N) for N members", raw=True)


# ---- setting


@_command("SEXPIRE", _KEY, integer("seconds"), _CONDITION, _MEMBERS, flags=_WRITES)
def sexpire(ctx: Context, words: list[bytes]) -> list[int]:
    """Sets the expiration time (TTL) of set members in seconds."""
    return _expire(ctx, words, seconds=True, relative=True)


@_command("SPEXPIRE", _KEY, integer("milliseconds"), _CONDITION, _MEMBERS, flags=_WRITES)
def spexpire(ctx: Context, words: list[bytes]) -> list[int]:
    """Sets the expiration time (TTL) of set members in milliseconds."""
    return _expire(ctx, words, seconds=False, relative=True)


@_command("SEXPIREAT", _KEY, unix_time("unix-time-seconds"), _CONDITION, _MEMBERS, flags=_WRITES)
def sexpireat(ctx: Context, words: list[bytes]) -> list[int]:
    """Sets the expiration time of set members to a Unix timestamp in seconds."""
    return _expire(ctx, words, seconds=True, relative=False)


@_command("SPEXPIREAT", _KEY, unix_time("unix-time-milliseconds"), _CONDITION, _MEMBERS, flags=_WRITES)
def spexpireat(ctx: Context, words: list[bytes]) -> list[int]:
    """Sets the expiration time of set members to a Unix timestamp in milliseconds."""
    return _expire(ctx, words, seconds=False, relative=False)


def _expire(ctx: Context, words: list[bytes], *, seconds: bool, relative: bool) -> list[int]:
    name = words[1]
    held = ctx.lookup_write(name, SetValue)
    at = field_time(ctx, words[2], seconds=seconds, relative=relative)
    members, condition = fields_and_condition(words[3:], TimedSet.wording)
    held = _unexpired(ctx, name, held, members)
    if held is None or not any(map(held.__contains__, members)):
        return [_NO_MEMBER] * len(members)
    return set_times(ctx, name, make_timed(ctx, name, held), members, at, b"" if ctx.applying_stream else condition)


def _unexpired(ctx: Context, name: bytes, held: SetValue | None, members: list[bytes]) -> SetValue | None:
    return without_expired(ctx, name, held, members) if type(held) is TimedSet else held


@_command("SPERSIST", _KEY, _MEMBERS, flags=_WRITES)
def spersist(ctx: Context, words: list[bytes]) -> list[int]:
    """Removes the expiration time of set members."""
    name = words[1]
    held = ctx.lookup_write(name, SetValue)
    members = field_names(ctx, words, 2, TimedSet.wording)
    held = _unexpired(ctx, name, held, members)
    if type(held) is not TimedSet:
        return _times(held, members)
    answers = [1 if held.persist(member) else _NO_TIME if member in held else _NO_MEMBER for member in members]
    if changed := [member for member, answer in zip(members, answers, strict=True) if answer == 1]:
        touch_fields(ctx, name, "spersist", changed)
        ctx.replicate(b"SPERSIST", name, b"MEMBERS", b"%d" % len(changed), *changed)
    return answers


class _Addition:
    """The words of SADDEX, parsed. Raises ReplyError."""

    __slots__ = ("_ctx", "at", "condition", "keeps_times", "members")

    def __init__(self, ctx: Context, words: list[bytes]) -> None:
        self._ctx = ctx
        self.condition = b""  #: MNX or MXX
        self.keeps_times = False
        self.at: int | None = None
        self.members = read_fields(
            words[2:],
            self._take,
            too_short=ctx.command.arity_error,
            bad_count="ERR invalid number of members",
            least=1,
            keyword=b"MEMBERS",
        )

    def _take(self, token: bytes, rest: Iterator[bytes]) -> bool:
        if token in (b"MNX", b"MXX"):
            if self.condition:
                raise ReplyError("ERR Only one of MXX or MNX arguments can be specified")
            self.condition = token
        elif token not in (b"EX", b"PX", b"EXAT", b"PXAT", b"KEEPTTL"):
            return False
        elif self.keeps_times or self.at is not None:
            raise ReplyError("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified")
        elif token == b"KEEPTTL":
            self.keeps_times = True
        elif (word := next(rest, None)) is None:
            raise ReplyError("ERR missing expire time")
        else:
            self.at = field_time(self._ctx, word, seconds=token.startswith(b"EX"), relative=not token.endswith(b"AT"))
        return True

    def is_allowed(self, held: SetValue | None) -> bool:
        """Whether the condition is met."""
        if not self.condition or self._ctx.applying_stream:
            return True
        found = [held is not None and member in held for member in self.members]
        return all(found) if self.condition == b"MXX" else not any(found)


@_command(
    "SADDEX",
    _KEY,
    maybe(one_of("condition", flag("MNX"), flag("MXX"))),
    maybe(one_of("expiration", *TIMES, flag("KEEPTTL"))),
    _MEMBERS,
    flags=_WRITES | Flags.DENYOOM,
)
def saddex(ctx: Context, words: list[bytes]) -> int:
    """Adds members to a set and sets or clears their expiry times, all or none: 1 if anything has changed."""
    name, request = words[1], _Addition(ctx, words)
    members, at = list(dict.fromkeys(request.members)), request.at
    held = find_set(ctx, name, members)
    if not request.is_allowed(held):
        return 0
    if at is not None and ctx.passed(at):
        return 0 if held is None else _remove(ctx, name, held, members)
    if held is None:
        ctx.create(name, held := SetValue.of(members, ctx.config))
        added = members
    else:
        added = [member for member in members if held.add(member, ctx.config)]
    if added:
        touch_fields(ctx, name, "sadd", added)
    expiry = [b"KEEPTTL"] * request.keeps_times if at is None else [b"PXAT", b"%d" % at]
    ctx.replicate(b"SADDEX", name, *expiry, b"MEMBERS", b"%d" % len(members), *members)
    if at is not None:
        make_timed(ctx, name, held).set_expiries(dict.fromkeys(members, at))
        ctx.db.note_fields(name, at)
        touch_fields(ctx, name, "sexpire", members)
        return 1
    cleared = list(filter(held.persist, members)) if type(held) is TimedSet and not request.keeps_times else []
    if cleared:
        touch_fields(ctx, name, "spersist", cleared)
    return int(bool(added or cleared))


def _remove(ctx: Context, name: bytes, held: SetValue, members: list[bytes]) -> int:
    if gone := list(filter(held.remove, members)):
        touch_fields(ctx, name, "srem", gone)
        ctx.replicate(b"SREM", name, *gone)
        forget_if_empty(ctx, name, held)
    return int(bool(gone))


# ---- introspection


@_command("STTL", _READ_KEY, _MEMBERS, flags=_READS, tips=_MOVING)
def sttl(ctx: Context, words: list[bytes]) -> list[int]:
    """Returns the remaining time to live of set members in seconds: -1 never, -2 no such member."""
    return [at if at < 0 else (at + 999 - ctx.now) // 1000 for at in _read_times(ctx, words)]


@_command("SPTTL", _READ_KEY, _MEMBERS, flags=_READS, tips=_MOVING)
def spttl(ctx: Context, words: list[bytes]) -> list[int]:
    """Returns the remaining time to live of set members in milliseconds: -1 never, -2 no such member."""
    return [at if at < 0 else at - ctx.now for at in _read_times(ctx, words)]


@_command("SEXPIRETIME", _READ_KEY, _MEMBERS, flags=_READS)
def sexpiretime(ctx: Context, words: list[bytes]) -> list[int]:
    """Returns the expiration time of set members as Unix timestamps in seconds: -1 never, -2 no such member."""
    return [at if at < 0 else (at + 999) // 1000 for at in _read_times(ctx, words)]


@_command("SPEXPIRETIME", _READ_KEY, _MEMBERS, flags=_READS)
def spexpiretime(ctx: Context, words: list[bytes]) -> list[int]:
    """Returns the expiration time of set members as Unix timestamps in milliseconds: -1 never, -2 no such member."""
    return _read_times(ctx, words)


def _read_times(ctx: Context, words: list[bytes]) -> list[int]:
    held = ctx.read(words[1], SetValue)
    members = field_names(ctx, words, 2, TimedSet.wording)
    return _times(_unexpired(ctx, words[1], held, members), members)


def _times(held: SetValue | None, members: list[bytes]) -> list[int]:
    if held is None:
        return [_NO_MEMBER] * len(members)
    return [expiry_of(held, member) or (_NO_TIME if member in held else _NO_MEMBER) for member in members]
