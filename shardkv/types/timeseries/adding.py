"""Commands that add samples. Replicas and the AOF always get the timestamp that was used."""

import math
import operator
from collections.abc import Callable
from typing import Final

from ...declaration import grammar
from ...declaration.flags import CHANGE
from ...errors import WrongType
from ...module import Context, Reach, ReplyError
from . import compaction, syntax
from .arguments import Arguments, refusal, to_float, to_integer, wrong_arity
from .creation import create
from .declaration import module
from .notation import parse_value
from .options import SeriesOptions
from .series import Series, find, source_of
from .settings import Settings, parse_policy

_KEY: Final = grammar.key("key", CHANGE)
_INCREMENT: Final = (
    _KEY,
    grammar.double("value"),
    grammar.maybe(grammar.value("timestamp", token="TIMESTAMP")),
    syntax.ENCODING,
    *syntax.SETTINGS,
)
_PER_RULE: Final = "O(M) for M compaction rules"
_NOT_A_SERIES: Final = "the key is not a TSDB key"
#: The value of a duplicate, from the old and the new one.
_RESOLVE: Final[dict[str, Callable[[float, float], float]]] = {
    "first": lambda old, _: old,
    "last": lambda _, new: new,
    "min": min,
    "max": max,
    "sum": operator.add,
}


def _timestamp(ctx: Context, word: bytes) -> int:
    time = ctx.now if word == b"*" else to_integer(word, "invalid timestamp")
    if time < 0:
        raise refusal("invalid timestamp, must be a nonnegative integer")
    return time


def _series(ctx: Context, key: bytes) -> Series | None:
    try:
        return ctx.edit(key, Series)
    except WrongType:
        raise refusal(_NOT_A_SERIES) from None


def _default_policy(ctx: Context, series: Series, time: int) -> str:
    """``ts-duplicate-policy``, if it decides on a possible duplicate in a way that replicas must be sent."""
    if series.policy or time > series.timeline.tail.last_time:
        return ""
    policy = ctx.options(SeriesOptions).ts_duplicate_policy
    return "" if policy == "block" else policy


def _is_ignored(ctx: Context, key: bytes, series: Series, time: int, value: float, policy: str) -> bool:
    """Whether IGNORE drops a sample for being close to the last one."""
    tail = series.timeline.tail
    if not (0 <= time - tail.last_time <= series.ignore_time and abs(value - tail.last_value) <= series.ignore_value):
        return False
    if not policy and not ctx.applying_stream:
        policy = ctx.options(SeriesOptions).ts_duplicate_policy
    return policy == "last" and tail.count > 0 and source_of(ctx, key, series) is None


def _resolved(policy: str, old: float, new: float) -> float:
    """The value of a duplicate. With FIRST and LAST, a number wins over NaN."""
    reason = "Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode"
    if policy not in _RESOLVE:
        raise refusal(reason)
    if math.isnan(old) == math.isnan(new):
        return _RESOLVE[policy](old, new)
    if policy not in ("first", "last"):
        raise refusal(f"{reason}, or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM")
    return old if math.isnan(new) else new


def _insert(ctx: Context, key: bytes, series: Series, time: int, value: float, override: str) -> bool:
    """Adds a sample. False if it is ignored. Raises ReplyError before anything has changed."""
    timeline, policy = series.timeline, override or series.policy
    previous_time = timeline.tail.last_time
    if _is_ignored(ctx, key, series, time, value, policy):
        return False
    if time > previous_time or not timeline.tail.count:
        timeline.append(time, value)
        if series.rules:
            compaction.after_append(ctx, key, series, previous_time)
        return True
    if time < timeline.horizon:
        raise refusal("Timestamp is older than retention")
    if (old := timeline.value_at(time)) is not None:
        value = _resolved(policy, old, value)
    timeline.put(time, value)
    if series.rules:
        compaction.after_update(ctx, key, series, time)
    return True


@module.command(
    "TS.ADD",
    grammar=(_KEY, *syntax.SAMPLE, syntax.ENCODING, syntax.ON_DUPLICATE, *syntax.SETTINGS),
    raw=True,
    since="1.0.0",
    complexity=_PER_RULE,
)
def ts_add(ctx: Context, words: list[bytes]) -> int:
    """Adds a sample, creating the series if necessary, and returns its timestamp. `*` is the server's time."""
    try:
        return _add(ctx, words)
    finally:
        ctx.notify(words[1], "ts.add")  # as in Redis, also for a sample that is refused


def _add(ctx: Context, words: list[bytes]) -> int:
    key, value, time, rest = words[1], parse_value(words[3]), _timestamp(ctx, words[2]), words[4:]
    series, override = _series(ctx, key), ""
    if series is None:
        series = create(ctx, key, Settings(Arguments(words, 4)), implicitly=True)
        if ctx.effects:  # TS.CREATE has been propagated with the settings
            rest = []
    elif rest:
        override = parse_policy(Arguments(words, 4), b"ON_DUPLICATE")
    if not override and (override := _default_policy(ctx, series, time)):
        rest = [b"ON_DUPLICATE", override.encode(), *rest]
    if not _insert(ctx, key, series, time, value, override):
        return series.timeline.tail.last_time
    ctx.touch(key, None)
    ctx.replicate(b"TS.ADD", key, b"%d" % time, words[3], *rest)
    return time


@module.command(
    "TS.MADD",
    grammar=(grammar.block("sample", _KEY, *syntax.SAMPLE, many=True),),
    raw=True,
    since="1.0.0",
    complexity="O(N*M) for N samples and M compaction rules",
    reach=Reach.EACH_KEY,
)
def ts_madd(ctx: Context, words: list[bytes]) -> list[int | ReplyError]:
    """Adds samples to existing series. Returns the timestamp or an error for each."""
    if len(words) % 3 != 1:
        raise wrong_arity(words)
    replies: list[int | ReplyError] = []
    effects: list[list[bytes]] = []
    for at in range(1, len(words), 3):
        try:
            replies.append(_add_one(ctx, words[at], words[at + 1], words[at + 2], effects))
        except ReplyError as error:
            replies.append(error.as_reply())
    for effect in effects:
        ctx.replicate(*effect)
    for key in words[1::3]:
        ctx.notify(key, "ts.add")
    return replies


def _add_one(ctx: Context, key: bytes, time_word: bytes, value_word: bytes, effects: list[list[bytes]]) -> int:
    value, time = parse_value(value_word), _timestamp(ctx, time_word)
    if (series := _series(ctx, key)) is None:
        raise refusal(_NOT_A_SERIES)
    override = _default_policy(ctx, series, time)
    if not _insert(ctx, key, series, time, value, override):
        return series.timeline.tail.last_time
    ctx.touch(key, None)
    sample = key, b"%d" % time, value_word
    if override:
        effects.append([b"TS.ADD", *sample, b"ON_DUPLICATE", override.encode()])
    elif effects and effects[-1][0] == b"TS.MADD":
        effects[-1] += sample
    else:
        effects.append([b"TS.MADD", *sample])
    return time


@module.command("TS.INCRBY", grammar=_INCREMENT, raw=True, since="1.0.0", complexity=_PER_RULE)
def ts_incrby(ctx: Context, words: list[bytes]) -> int:
    """Adds a sample whose value is the last value plus a number. Returns its timestamp."""
    return _increment(ctx, words, 1, "ts.incrby")


@module.command("TS.DECRBY", grammar=_INCREMENT, raw=True, since="1.0.0", complexity=_PER_RULE)
def ts_decrby(ctx: Context, words: list[bytes]) -> int:
    """Adds a sample whose value is the last value minus a number. Returns its timestamp."""
    return _increment(ctx, words, -1, "ts.decrby")


def _increment(ctx: Context, words: list[bytes], sign: int, event: str) -> int:
    key, given = words[1], Arguments(words, 3)
    series = find(ctx, key, writing=True)
    amount = sign * to_float(words[2], "invalid increase/decrease value")
    at = given.find(b"TIMESTAMP")
    time_word = given.word(at, "invalid timestamp") if at else b"*"
    time = _timestamp(ctx, time_word)
    if series is None:
        series = create(ctx, key, Settings(given), implicitly=True)
    tail = series.timeline.tail
    if time < tail.last_time:
        raise ReplyError("TSDB: timestamp must be equal to or higher than the maximum existing timestamp")
    if math.isnan(value := tail.last_value + amount):
        raise refusal("cannot increment/decrement NaN value")
    _insert(ctx, key, series, time, value, "last")
    ctx.touch(key, event)
    # Of two TIMESTAMP arguments the first one counts.
    stamp = (b"TIMESTAMP", b"%d" % time) if time_word == b"*" else ()
    ctx.replicate(event.encode(), key, words[2], *stamp, *words[3:])
    return series.timeline.tail.last_time
