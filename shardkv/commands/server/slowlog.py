"""SLOWLOG: recent slow commands."""

from typing import Any

from ...declaration.flags import Flags
from ...declaration.grammar import integer, maybe
from ...declaration.reach import Reach
from ...declaration.spec import command, container
from ...errors import WrongSubcommand
from ...resp.replies import OK, Simple
from ...state.context import Context
from .commandlog import count_of, shown

_FLAGS = Flags.ADMIN | Flags.LOADING | Flags.STALE
_DEFAULT = 10

container("SLOWLOG", group="server", reach=Reach.EACH_SHARD, since="2.2.12", doc="A container for slow log commands.")


@command(
    "SLOWLOG GET",
    maybe(integer("count")),
    flags=_FLAGS,
    group="server",
    since="2.2.12",
    complexity="O(N) where N is the number of entries returned",
    history={
        "4.0.0": "Added client IP address and name to the reply.",
        "8.10.0": "Added the number of arguments to the reply.",
    },
    tips=("request_policy:all_nodes", "nondeterministic_output"),
    raw=True,  # all invalid counts get the same error
)
def slowlog_get(ctx: Context, words: list[bytes]) -> list[Any]:
    """Returns the latest slow log entries, newest first. The count defaults to 10; -1 returns all."""
    if len(words) > 3:
        raise WrongSubcommand("SLOWLOG", words[1])
    count = count_of(words[2]) if len(words) == 3 else _DEFAULT
    return [[*shown(entry), entry.word_count] for entry in ctx.statistics.instruments.slow_log.newest(count)]


@command(
    "SLOWLOG LEN",
    flags=_FLAGS,
    group="server",
    since="2.2.12",
    tips=("request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"),
)
def slowlog_len(ctx: Context) -> int:
    """Returns the number of slow log entries."""
    return len(ctx.statistics.instruments.slow_log)


@command(
    "SLOWLOG RESET",
    flags=_FLAGS,
    group="server",
    since="2.2.12",
    complexity="O(N) where N is the number of entries in the slow log",
    tips=("request_policy:all_nodes", "response_policy:all_succeeded"),
)
def slowlog_reset(ctx: Context) -> Simple:
    """Clears the slow log."""
    ctx.statistics.instruments.slow_log.reset()
    return OK
