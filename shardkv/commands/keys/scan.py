"""KEYS and SCAN."""

import re
from collections.abc import Callable
from typing import Any, Final

from ...declaration.flags import Flags
from ...declaration.grammar import integer, maybe, pattern, value
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...keyspace.database import Database, glob_keys
from ...keyspace.slots import SLOT_MASK, key_slot
from ...resp.numbers import INT64_MIN, parse_int
from ...state.context import Context
from ...values.globs import glob, is_glob
from ...values.stored import type_name

DEFAULT_COUNT: Final = 10
_CURSOR: Final = re.compile(rb"\s*[+-]?[0-9]+")
_CURSOR_LIMIT: Final = 2**64
_CURSOR_LENGTH: Final = 100  #: longer cursors are not parsed


def pattern_slot(text: bytes) -> int | None:
    """The only slot that can match, if the pattern has a hash tag before any wildcard; otherwise None."""
    start = text.find(b"{")
    end = text.find(b"}", start + 1)
    if start < 0 or end <= start + 1 or is_glob(text[:end]):
        return None
    return key_slot(text[: end + 1])


def _filter(text: bytes) -> Callable[[bytes], bool] | None:
    """The predicate of a pattern; None for a single star, which matches even the empty key."""
    return None if text == b"*" else glob(text)


@command(
    "KEYS",
    pattern("pattern"),
    flags=Flags.READONLY,
    group="generic",
    reach=Reach.KEYSPACE,
    since="1.0.0",
    complexity="O(N) for N keys in the database",
    acl=("dangerous",),  # it blocks all other clients
    tips=("request_policy:all_shards", "nondeterministic_output_order"),
)
def keys(ctx: Context, text: bytes) -> list[bytes]:
    """Returns all keys that match a pattern."""
    matches = _filter(text)
    db = ctx.db
    slot = pattern_slot(text)
    if slot is None:
        return ctx.session.seen_keys(glob_keys(db, matches or _any))
    names = [] if slot in db.hidden else ctx.session.seen_keys(db.keys_in_slot(slot, db.count_in_slot(slot)))
    return [name for name in names if (matches is None or matches(name)) and not db.expired(name, slot)]


def _any(name: bytes) -> bool:
    return True


@command(
    "SCAN",
    value("cursor"),
    maybe(pattern("pattern", token="MATCH")),
    maybe(integer("count", token="COUNT")),
    maybe(value("type", token="TYPE")),
    flags=Flags.READONLY | Flags.ROAMING,
    group="generic",
    reach=Reach.SCAN,
    since="2.8.0",
    complexity="O(1) for every call, O(N) for a full iteration over N keys",
    history={"6.0.0": "Added the `TYPE` option."},
    tips=("nondeterministic_output", "request_policy:special", "response_policy:special"),
    raw=True,  # the cursor is validated first, then the options in order
)
def scan(ctx: Context, words: list[bytes]) -> list[Any]:
    """Iterates over the keys of the database with a cursor."""
    cursor = parse_cursor(words[1])
    text, count, kind = options_of(words)
    slot = None if text is None else pattern_slot(text)
    if slot is None:
        after, found = ctx.db.scan(cursor, count)
    else:
        after, found = _scan_slot(ctx.db, slot, cursor, count)
    return [b"%d" % after, shown(ctx, found, text, kind)]


def _scan_slot(db: Database, slot: int, cursor: int, count: int) -> tuple[int, list[bytes]]:
    """Scan a single slot, using the same cursors as a full scan."""
    if cursor & SLOT_MASK > slot:
        return 0, []
    return db.scan(cursor if cursor & SLOT_MASK == slot else slot, count, slot + 1)


def shown(ctx: Context, found: list[bytes], text: bytes | None, kind: str | None) -> list[bytes]:
    """Filter keys by the user's permissions, an optional pattern and an optional type."""
    matches = None if text is None else _filter(text)
    if ctx.db.expiring:  # expired keys are deleted even if they do not match
        found = [name for name in found if ctx.glance(name) is not None]
    if matches is not None:
        found = [name for name in found if matches(name)]
    if kind is not None:
        found = [name for name in found if (value := ctx.glance(name)) is not None and type_name(value).lower() == kind]
    return ctx.session.seen_keys(found)


def parse_cursor(word: bytes) -> int:
    """Parse a cursor like C's strtoull, but reject negative numbers that fit in 64 bits. Raises ReplyError."""
    if _CURSOR.fullmatch(word) is None or len(word) > _CURSOR_LENGTH:
        raise ReplyError("ERR invalid cursor")
    cursor = int(word)
    if abs(cursor) >= _CURSOR_LIMIT or (INT64_MIN <= cursor < 0 and b"%d" % cursor == word):
        raise ReplyError("ERR invalid cursor")
    return cursor % _CURSOR_LIMIT


def options_of(words: list[bytes]) -> tuple[bytes | None, int, str | None]:
    """Pattern, count and type that a SCAN asks for. Raises ReplyError."""
    text: bytes | None = None
    count = DEFAULT_COUNT
    kind: str | None = None
    at, end = 2, len(words)
    while at < end:
        token = words[at].upper()
        at += 1
        if at == end:
            raise SyntaxFault
        if token == b"MATCH":
            text = words[at]
        elif token == b"COUNT":
            count = parse_int(words[at])
            if count < 1:
                raise SyntaxFault
        elif token == b"TYPE":
            kind = words[at].decode("latin-1").lower()
        else:
            raise SyntaxFault
        at += 1
    return text, count, kind
