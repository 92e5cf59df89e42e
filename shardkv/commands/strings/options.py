"""The options that SET and GETEX share: conditions and expiry times.

They have their own parser because Redis validates the expiry only after the key lookup (``GETEX nosuchkey EX abc`` is
null, not an error), and uses the last of a repeated option.
"""

from typing import Final

from ...declaration.grammar import Arg, flag, integer, one_of, unix_time
from ...errors import ReplyError, SyntaxFault
from ...resp.numbers import INT64_MAX, parse_int
from ...state.context import Context
from .comparisons import TOKENS

#: Grammar of the four expiry options.
TIMES: Final[tuple[Arg, ...]] = (
    integer("seconds", token="EX"),
    integer("milliseconds", token="PX"),
    unix_time("unix-time-seconds", token="EXAT"),
    unix_time("unix-time-milliseconds", token="PXAT"),
)
EXPIRATION: Final = one_of("expiration", *TIMES, flag("KEEPTTL"))

_SECONDS: Final = frozenset({b"EX", b"EXAT"})
_RELATIVE: Final = frozenset({b"EX", b"PX"})
_WITH_NUMBER: Final = frozenset({b"EX", b"PX", b"EXAT", b"PXAT"})

GETEX_OPTIONS: Final = _WITH_NUMBER | {b"PERSIST"}
MSETEX_OPTIONS: Final = _WITH_NUMBER | {b"KEEPTTL", b"NX", b"XX"}
SET_OPTIONS: Final = MSETEX_OPTIONS | TOKENS | {b"GET"}


class StringOptions:
    """The parsed options."""

    __slots__ = ("comparison", "condition", "expiry", "get", "number")

    def __init__(self) -> None:
        self.condition: bytes | None = None  #: NX, XX or a comparison
        self.comparison = b""  #: the value or digest to compare with
        self.get = False
        self.expiry: bytes | None = None  #: EX, PX, EXAT, PXAT, KEEPTTL or PERSIST
        self.number: bytes | None = None  #: the argument of EX, PX, EXAT or PXAT

    @property
    def absolute(self) -> bool:
        """Whether the expiry is a point in time."""
        return self.number is not None and self.expiry not in _RELATIVE

    def expires_at(self, ctx: Context) -> int | None:
        """The expiry time in Unix milliseconds, or None without one. Raises ReplyError."""
        if self.number is None:
            return None
        return expiry_time(ctx, self.number, seconds=self.expiry in _SECONDS, relative=self.expiry in _RELATIVE)


def read_options(ctx: Context, words: list[bytes], at: int, known: frozenset[bytes]) -> StringOptions:
    """The options from ``words[at]`` on.

    Raises SyntaxFault for one that is not ``known``, lacks its value or contradicts another. Redis and Valkey accept
    some contradictions, so those of an AOF or a primary are no error. The last expiry counts then, and no condition
    does, because a source passes a write on only if it has taken place.
    """
    options = StringOptions()
    has_two_conditions = has_two_expiries = False
    end = len(words)
    while at < end:
        token = words[at].upper()
        if token not in known:
            raise SyntaxFault
        if token == b"GET":
            options.get = True
        elif token == b"NX" or token == b"XX":
            has_two_conditions |= options.condition is not None and options.condition != token
            options.condition = token
        elif token in TOKENS:
            at += 1
            if at == end:
                raise SyntaxFault
            has_two_conditions |= options.condition is not None
            options.condition = token
            options.comparison = words[at]
        else:
            has_two_expiries |= options.expiry is not None and options.expiry != token
            options.expiry, options.number = token, None
            if token in _WITH_NUMBER:
                at += 1
                if at == end:
                    raise SyntaxFault
                options.number = words[at]
        at += 1
    if (has_two_conditions or has_two_expiries) and not ctx.applying_stream:
        raise SyntaxFault
    if has_two_conditions:
        options.condition = None
    return options


def expiry_time(ctx: Context, word: bytes, *, seconds: bool, relative: bool) -> int:
    """An expiry that must lie after 1970, in Unix milliseconds. Raises NotAnInteger, or ReplyError out of range."""
    at = parse_int(word)
    if at <= 0:
        raise invalid_expiry(ctx)
    if seconds:
        at *= 1000
    if relative and at <= INT64_MAX:
        at += ctx.now
    if at > INT64_MAX:
        raise invalid_expiry(ctx)
    return at


def invalid_expiry(ctx: Context) -> ReplyError:
    """The error for an expiry time that is out of range."""
    return ReplyError(f"ERR invalid expire time in '{ctx.command.name}' command")


def delete_expired(ctx: Context, name: bytes) -> None:
    """Delete a key, if it exists, in place of giving it an expiry time that has passed."""
    if ctx.delete(name):
        ctx.replicate(b"DEL", name)
