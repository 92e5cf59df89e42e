"""COMMANDLOG: the last commands that were slow, or had a large request or reply. SLOWLOG is the first of these logs."""

from typing import Any

from ...declaration.flags import Flags
from ...declaration.grammar import flag, integer, one_of
from ...declaration.spec import command, container
from ...errors import ReplyError
from ...observation.commandlog import CommandLog, Entry
from ...resp.numbers import parse_int_or
from ...resp.replies import OK, Simple
from ...state.context import Context

_FLAGS = Flags.ADMIN | Flags.LOADING | Flags.STALE
_SINCE = "8.1.0"
_TYPE = one_of("type", flag("slow"), flag("large-request"), flag("large-reply"))

container(
    "COMMANDLOG",
    group="server",
    since=_SINCE,
    doc="A container for the logs of slow commands, large requests and large replies.",
)


def shown(entry: Entry) -> list[Any]:
    """An entry as a reply."""
    return [entry.id, entry.at, entry.amount, entry.words, entry.address.encode(), entry.name]


def count_of(word: bytes) -> int:
    """How many entries are asked for; -1: all. Raises ReplyError."""
    return parse_int_or(word, "ERR count should be greater than or equal to -1", -1)


def _log(ctx: Context, kind: bytes) -> CommandLog:
    log: CommandLog | None = ctx.statistics.command_logs.get(kind.lower())
    if log is None:
        raise ReplyError("ERR type should be one of the following: slow, large-request, large-reply")
    return log


@command(
    "COMMANDLOG GET",
    integer("count"),
    _TYPE,
    flags=_FLAGS,
    group="server",
    since=_SINCE,
    complexity="O(N) where N is the number of entries returned",
    tips=("request_policy:all_nodes", "nondeterministic_output"),
    raw=True,  # all invalid counts get the same error
)
def commandlog_get(ctx: Context, words: list[bytes]) -> list[Any]:
    """Returns the latest entries of a command log, newest first. A count of -1 returns all."""
    count = count_of(words[2])
    return [shown(entry) for entry in _log(ctx, words[3]).newest(count)]


@command(
    "COMMANDLOG LEN",
    _TYPE,
    flags=_FLAGS,
    group="server",
    since=_SINCE,
    tips=("request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"),
    raw=True,
)
def commandlog_len(ctx: Context, words: list[bytes]) -> int:
    """Returns the number of entries in a command log."""
    return len(_log(ctx, words[2]))


@command(
    "COMMANDLOG RESET",
    _TYPE,
    flags=_FLAGS,
    group="server",
    since=_SINCE,
    complexity="O(N) where N is the number of entries in the commandlog",
    tips=("request_policy:all_nodes", "response_policy:all_succeeded"),
    raw=True,
)
def commandlog_reset(ctx: Context, words: list[bytes]) -> Simple:
    """Clears a command log."""
    _log(ctx, words[2]).reset()
    return OK
