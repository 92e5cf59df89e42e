"""Steps that the commands of several types share: arguments, lookups, memory checks and replication."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

from ...errors import NotAFloat, WrongType
from ...module import Context, ReplyError, Value
from ...resp.numbers import parse_float
from ...resp.replies import OK, Reply, Simple
from .options import BloomOptions

#: What a replicated request means where it leaves a parameter out; see ``defaults``.
STANDARD: Final = BloomOptions()


def parse_float_or(word: bytes, error: str) -> float:
    """A double. Raises ReplyError with this text for anything else."""
    try:
        return parse_float(word)
    except NotAFloat:
        raise ReplyError(error) from None


def find_token(words: list[bytes], token: bytes, start: int) -> int:
    """The index of a token, in any case, from ``start`` on; 0 if it is absent."""
    return next((index for index in range(start, len(words)) if words[index].upper() == token), 0)


def insert_options(ctx: Context, words: list[bytes], known: Mapping[bytes, bool]) -> tuple[dict[bytes, bytes], int]:
    """The options before ITEMS, and the index of the first item. ``known`` maps each option to whether it takes a
    value.

    As in Redis, the names can be abbreviated.
    """
    options, index = {}, 2
    while index < len(words):
        word = words[index].upper()
        matches = (name for name in (b"ITEMS", *known) if word and name.startswith(word))
        token = required(next(matches, None), "Unknown argument received")
        if token == b"ITEMS":
            break
        index += 1 + known[token]
        if index <= len(words):
            options[token] = words[index - 1]
    if index + 1 >= len(words):
        raise ctx.command.arity_error()
    return options, index + 1


def required[V](found: V | None, error: str = "ERR not found") -> V:
    """What a lookup found. Raises ReplyError if that is nothing."""
    if found is None:
        raise ReplyError(error)
    return found


def ignoring_type[V](lookup: Callable[[bytes, type[V]], V | None], key: bytes, kind: type[V]) -> V | None:
    """A lookup for the commands that treat a key of another type as missing."""
    with suppress(WrongType):
        return lookup(key, kind)
    return None


def info_reply(fields: Mapping[str, object]) -> Reply:
    """A map whose names are simple strings."""
    return {Simple(name): field for name, field in fields.items()}


def defaults(ctx: Context) -> BloomOptions:
    """The defaults of new filters.

    A replica, or this node after a restart, may be configured differently. So replicated requests always use the
    standard values, and a primary that uses others replicates the parameters explicitly.
    """
    return STANDARD if ctx.applying_stream else ctx.options(BloomOptions)


def check_size(ctx: Context, error: str, more: int, present: int = 0) -> None:
    """Raise ReplyError if a value may not grow by ``more`` bytes. Replicated requests were checked by the primary."""
    if ctx.applying_stream:
        return
    limit = ctx.options(BloomOptions).bf_max_value_size
    if present + more > limit:
        raise ReplyError(f"{error}: it needs {present + more} bytes, and bf-max-value-size is {limit}")
    ctx.reserve(more)


def store(ctx: Context, key: bytes, value: Value) -> Reply:
    """Store a new value. Like Redis's, these commands publish no keyspace events of their own."""
    ctx.store(key, value)
    ctx.touch(key, None)
    return OK


def add_items(ctx: Context, words: list[bytes], first: int, add: Callable[[bytes], Reply]) -> list[Reply]:
    """Add ``words[first:]`` to a filter, up to the first error.

    ``add`` returns the errors that a replica runs into as well, and raises those of this node's limits. After one of
    the latter, only the items before it are replicated.
    """
    replies: list[Reply] = []
    done = words
    try:
        for item in words[first:]:
            replies.append(add(item))
            if isinstance(replies[-1], ReplyError):
                break
    except ReplyError as error:
        if not replies:
            raise
        done = words[: first + len(replies)]
        replies.append(error.as_reply())
    ctx.touch(words[1], None)
    if done is not words or ctx.effects:
        ctx.replicate(*done)
    return replies
