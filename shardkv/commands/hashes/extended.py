"""HGETEX, HSETEX and HGETDEL: fields of a hash read or set together with their expiry times, or read and deleted."""

from collections.abc import Iterator
from typing import Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import block, flag, integer, key, maybe, one_of, value
from ...declaration.spec import command
from ...errors import ReplyError
from ...state.context import Context
from ...state.keys.expiration import note_expiry
from ...values.hashes import HashValue
from ..strings.options import TIMES
from .expired_fields import find_hash, forget_if_empty, touch_fields, unexpired
from .expiry import FIELDS, field_names, field_time, set_times
from .field_options import read_fields

_SECONDS: Final = frozenset({b"EX", b"EXAT"})
_RELATIVE: Final = frozenset({b"EX", b"PX"})
_WITH_NUMBER: Final = frozenset({b"EX", b"PX", b"EXAT", b"PXAT"})


class _Options:
    """The words of HSETEX (``sets``) or HGETEX, parsed. Raises ReplyError."""

    __slots__ = ("_ctx", "_sets", "at", "expiry", "field_condition", "key_condition", "words")

    def __init__(self, ctx: Context, words: list[bytes], *, sets: bool) -> None:
        self._ctx = ctx
        self._sets = sets
        self.key_condition = b""  #: NX or XX
        self.field_condition = b""  #: FNX or FXX
        self.expiry = b""  #: EX, PX, EXAT, PXAT, KEEPTTL or PERSIST
        self.at: int | None = None
        #: the fields; for HSETEX each with its value
        self.words = read_fields(
            words[2:],
            self._take,
            too_short=ctx.command.arity_error,
            bad_count="ERR invalid number of fields",
            width=2 if sets else 1,
            least=1,
        )

    def _take(self, token: bytes, rest: Iterator[bytes]) -> bool:
        bare = "KEEPTTL" if self._sets else "PERSIST"
        if token in _WITH_NUMBER or token == bare.encode():
            self.expiry, self.at = self._only(self.expiry, token, f"EX, PX, EXAT, PXAT or {bare}"), None
        elif self._sets and token in (b"FNX", b"FXX"):
            self.field_condition = self._only(self.field_condition, token, "FXX or FNX")
        elif self._sets and token in (b"NX", b"XX"):
            self.key_condition = self._only(self.key_condition, token, "XX or NX")
        else:
            return False
        if token in _WITH_NUMBER:
            word = next(rest, None)
            if word is None:
                raise ReplyError("ERR missing expire time")
            self.at = field_time(self._ctx, word, seconds=token in _SECONDS, relative=token in _RELATIVE)
        return True

    def _only(self, before: bytes, token: bytes, choices: str) -> bytes:
        """Valkey accepts a repeated option, so in an AOF or from a primary the last one counts."""
        if before and not self._ctx.applying_stream:
            raise ReplyError(f"ERR Only one of {choices} arguments can be specified")
        return token


@command(
    "HGETDEL",
    key("key", KeyUse.RW | KeyUse.ACCESS | KeyUse.DELETE),
    FIELDS,
    flags=Flags.WRITE | Flags.FAST,
    group="hash",
    since="8.0.0",
    complexity="O(N) for N fields",
    raw=True,
)
def hgetdel(ctx: Context, words: list[bytes]) -> list[bytes | None]:
    """Returns the values of fields of a hash and deletes the fields."""
    name = words[1]
    held = ctx.lookup_write(name, HashValue)
    fields = field_names(ctx, words, 2)
    held = unexpired(ctx, name, held, fields)
    if held is None:
        return [None] * len(fields)
    answers: list[bytes | None] = []
    deleted: list[bytes] = []
    for field in fields:
        text = held.get(field)
        if text is not None:
            held.delete(field)  # a repeated field is returned only once
            deleted.append(field)
        answers.append(text)
    if deleted:
        touch_fields(ctx, name, "hdel", deleted)
        ctx.replicate(b"HDEL", name, *deleted)
        forget_if_empty(ctx, name, held)
    return answers


@command(
    "HGETEX",
    key("key", KeyUse.RW | KeyUse.ACCESS | KeyUse.UPDATE),
    maybe(one_of("expiration", *TIMES, flag("PERSIST"))),
    FIELDS,
    flags=Flags.WRITE | Flags.FAST,
    group="hash",
    since="8.0.0",
    complexity="O(N) for N fields",
    raw=True,
)
def hgetex(ctx: Context, words: list[bytes]) -> list[bytes | None]:
    """Returns the values of fields of a hash and sets or clears their expiry times."""
    name = words[1]
    held = ctx.lookup_write(name, HashValue)
    options = _Options(ctx, words, sets=False)
    fields, at = options.words, options.at
    held = unexpired(ctx, name, held, fields)
    if held is None:
        return [None] * len(fields)
    answers = held.get_many(fields)
    if at is not None:
        if ctx.passed(at):  # a repeated field is already deleted
            places = {field: place for place, field in reversed(list(enumerate(fields)))}
            answers = [
                answer if places[field] == place else None
                for place, (field, answer) in enumerate(zip(fields, answers, strict=True))
            ]
        set_times(ctx, name, held, fields, at)
    elif options.expiry == b"PERSIST":
        held.make_room_for_times()
        cleared = [field for field in fields if held.persist(field)]
        if cleared:
            touch_fields(ctx, name, "hpersist", cleared)
            ctx.replicate(b"HPERSIST", name, b"FIELDS", b"%d" % len(cleared), *cleared)
    return answers


@command(
    "HSETEX",
    key("key", KeyUse.RW | KeyUse.UPDATE),
    maybe(one_of("condition", flag("FNX"), flag("FXX"))),
    maybe(one_of("expiration", *TIMES, flag("KEEPTTL"))),
    block("fields", integer("numfields"), block("data", value("field"), value("value"), many=True), token="FIELDS"),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="hash",
    since="8.0.0",
    complexity="O(N) for N fields",
    raw=True,
)
def hsetex(ctx: Context, words: list[bytes]) -> int:
    """Sets fields of a hash and their expiry times, all or none: 1 if they were set.

    Valkey's NX and XX conditions on the key are accepted in addition to the field conditions.
    """
    name = words[1]
    options = _Options(ctx, words, sets=True)
    pairs, keep = options.words, options.expiry == b"KEEPTTL"
    fields = list(dict.fromkeys(pairs[::2]))
    held = find_hash(ctx, name, fields)
    if not _may_set(options, held, fields):
        return 0
    config = ctx.config
    if held is None:
        held = HashValue.of(pairs, config)
        ctx.create(name, held)
    else:
        held.update(pairs, config, keep_times=keep)
    touch_fields(ctx, name, "hset", pairs[::2])
    ctx.replicate(b"HSET", name, *pairs)
    if options.at is not None:
        set_times(ctx, name, held, pairs[::2], options.at, just_set=True)
    elif keep:
        _repeat_times(ctx, name, held, fields)
    return 1


def _may_set(options: _Options, held: HashValue | None, fields: list[bytes]) -> bool:
    if options.key_condition and (held is None) != (options.key_condition == b"NX"):
        return False
    if options.field_condition == b"FNX":
        return held is None or not any(field in held for field in fields)
    if options.field_condition == b"FXX":
        return held is not None and all(field in held for field in fields)
    return True


def _repeat_times(ctx: Context, name: bytes, held: HashValue, fields: list[bytes]) -> None:
    """Replicate the kept TTLs after the HSET, which clears them on a replica."""
    for field in fields:
        at = held.expiry(field)
        if at is not None:
            ctx.replicate(b"HPEXPIREAT", name, b"%d" % at, b"FIELDS", b"1", field)
    note_expiry(ctx.db, name, held)
