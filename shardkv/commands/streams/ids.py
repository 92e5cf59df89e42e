"""Stream ID parsing and other helpers shared by the stream commands."""

import re
from collections.abc import Iterable
from typing import Any, Final

from ...errors import ReplyError, WrongSubcommand
from ...resp.numbers import INT64_MIN
from ...state.context import Context
from ...utf8 import to_text
from ...values.streams import StreamValue
from ...values.streams.groups import Group
from ...values.streams.ids import MAX_ID, SEQ_MASK, format_id, make_id

INVALID_ID: Final = "ERR Invalid stream ID specified as stream command argument"
_LONGEST: Final = 127
_UNSIGNED: Final = re.compile(rb"[ \t\n\v\f\r]*([+-]?)([0-9]+)")
_UINT64_END: Final = 2**64


def _unsigned(text: bytes) -> int:
    """Parse an unsigned 64-bit integer like C's strtoull (spaces and signs allowed), but reject a plain ``-5``."""
    match = _UNSIGNED.fullmatch(text)
    if match is None:
        raise ReplyError(INVALID_ID)
    number = int(match[2])
    if number >= _UINT64_END:
        raise ReplyError(INVALID_ID)
    if match[1] == b"-":
        if number <= -INT64_MIN and b"-%d" % number == text and number:
            raise ReplyError(INVALID_ID)
        return -number & SEQ_MASK
    return number


def parse_id(word: bytes, sequence: int = 0, *, strict: bool = True) -> int:
    """Parse an ID; ``sequence`` is the default sequence number. ``-`` and ``+`` are allowed unless ``strict``.

    Raises ReplyError.
    """
    if len(word) > _LONGEST:
        raise ReplyError(INVALID_ID)
    if word == b"-" or word == b"+":
        if strict:
            raise ReplyError(INVALID_ID)
        return 0 if word == b"-" else MAX_ID
    before, dash, behind = word.partition(b"\0")[0].partition(b"-")
    return make_id(_unsigned(before), _unsigned(behind) if dash else sequence)


def parse_new_id(word: bytes) -> tuple[int, bool]:
    """XADD's id; whether its sequence was given, or is to be generated (``ms-*``). Raises ReplyError."""
    if len(word) <= _LONGEST and word.endswith(b"-*"):
        return make_id(_unsigned(word[:-2].partition(b"\0")[0]), 0), False
    return parse_id(word), True


def parse_start(word: bytes) -> int:
    """Parse the start of a range: an ID, ``-``, ``+``, or an exclusive ``(ID``. Raises ReplyError."""
    if len(word) > 1 and word.startswith(b"("):
        id = parse_id(word[1:])
        if id == MAX_ID:
            raise ReplyError("ERR invalid start ID for the interval")
        return id + 1
    return parse_id(word, strict=False)


def parse_end(word: bytes) -> int:
    """Parse the end of a range. The sequence number defaults to the maximum. Raises ReplyError."""
    if len(word) > 1 and word.startswith(b"("):
        id = parse_id(word[1:], SEQ_MASK)
        if not id:
            raise ReplyError("ERR invalid end ID for the interval")
        return id - 1
    return parse_id(word, SEQ_MASK, strict=False)


def entry_replies(entries: Iterable[tuple[int, list[bytes]]]) -> list[Any]:
    """Entries as they are sent: ``[[id, [field, value, ...]], ...]``."""
    return [[format_id(id), words] for id, words in entries]


def find_stream(ctx: Context, name: bytes) -> StreamValue | None:
    """The stream at a key for a writing command. Raises WrongType."""
    return ctx.lookup_write(name, StreamValue)


def read_stream(ctx: Context, name: bytes) -> StreamValue | None:
    """The stream at a key for a reading command. Raises WrongType."""
    return ctx.read(name, StreamValue)


def count_changes(ctx: Context, name: bytes, changes: int = 1) -> None:
    """Record changes to a stream's groups or counters that have no keyspace event."""
    ctx.dirty += changes
    if changes:
        ctx.db.stamp_write(name)


def notice(ctx: Context, name: bytes, event: str, changes: int = 1) -> None:
    """Record a change to groups or counters. As in Redis, it sends a notification but skips WATCH and tracking."""
    count_changes(ctx, name, changes)
    if ctx.observers.interests.observed:
        ctx.observers.notice(ctx.db, name, event)


def propagate_only(ctx: Context) -> None:
    """Propagate only what is passed to ``ctx.replicate``, which may be nothing."""
    if ctx.effects is None:
        ctx.propagate_nothing()


def wrong_subcommand(words: list[bytes]) -> ReplyError:
    """The error for invalid options of a subcommand."""
    return WrongSubcommand(words[0].decode("latin-1").upper(), words[1])


def no_group(text: str, *words: bytes) -> ReplyError:
    """An error text with keys and names in it."""
    return ReplyError("NOGROUP " + text.format(*(to_text(word) for word in words)))


def group_of(ctx: Context, name: bytes, group_name: bytes, *, writes: bool = False) -> tuple[StreamValue, Group]:
    """The stream and its group, which must exist. Raises ReplyError."""
    held = find_stream(ctx, name) if writes else read_stream(ctx, name)
    group = None if held is None else held.groups.get(group_name)
    if held is None or group is None:
        raise no_group("No such key '{}' or consumer group '{}'", name, group_name)
    return held, group
