"""Commands that create and alter series and their rules, and delete samples."""

from typing import Final

from ...commands.keys.links import require_linked_keys
from ...declaration.flags import CHANGE, Flags
from ...declaration.grammar import integer, key, maybe
from ...module import Context, Reach
from ...resp.replies import OK, Reply
from . import compaction, syntax
from .aggregation import Aggregator
from .arguments import Arguments, refusal, to_integer, wrong_arity
from .creation import create
from .declaration import module
from .index import LabelIndex
from .range_query import parse_aggregation, parse_interval
from .series import destination_of, existing, rules_in_force, source_of
from .settings import Settings

_KEY: Final = key("key", CHANGE)
_RULE_KEYS: Final = (key("sourceKey", CHANGE), key("destKey", CHANGE))


@module.command("TS.CREATE", grammar=(_KEY, syntax.ENCODING, *syntax.SETTINGS), raw=True, since="1.0.0")
def ts_create(ctx: Context, words: list[bytes]) -> Reply:
    """Creates an empty time series."""
    settings = Settings(Arguments(words, 2))
    if ctx.peek(words[1]) is not None:
        raise refusal("key already exists")
    create(ctx, words[1], settings, implicitly=False)
    ctx.touch(words[1], "ts.create")
    return OK


@module.command("TS.ALTER", grammar=(_KEY, *syntax.SETTINGS), raw=True, since="1.0.0", complexity="O(N) for N labels")
def ts_alter(ctx: Context, words: list[bytes]) -> Reply:
    """Changes the given settings of a time series. LABELS replaces all labels."""
    settings = Settings(Arguments(words, 2))
    settings.apply(existing(ctx, words[1], writing=True))
    if settings.labels is not None:
        ctx.service(LabelIndex).changed(ctx.db.index, [words[1]])
    ctx.touch(words[1], "ts.alter")
    return OK


@module.command(
    "TS.DEL",
    grammar=(_KEY, *syntax.INTERVAL),
    raw=True,
    flags=Flags.WRITE,
    since="1.6.0",
    complexity="O(N) for N chunks in the range",
)
def ts_del(ctx: Context, words: list[bytes]) -> int:
    """Deletes the samples between two timestamps, both included, and updates the compactions. Returns their number."""
    name, (start, end) = words[1], parse_interval(words[2], words[3])
    series = existing(ctx, name, writing=True)
    if series.rules:
        require_linked_keys(ctx, name, series)
    timeline = series.timeline
    if not all(compaction.can_recompute(timeline, rule, start) for rule in rules_in_force(ctx, name, series).values()):
        raise refusal(
            "When a series has compactions, deleting samples or compaction buckets beyond the series retention period "
            "is not possible"
        )
    previous_time = timeline.tail.last_time
    deleted = timeline.delete(start, end)
    if deleted:
        compaction.after_delete(ctx, name, series, start, end, previous_time)
    ctx.touch(name, "ts.del")
    return deleted


@module.command(
    "TS.CREATERULE",
    grammar=(*_RULE_KEYS, *syntax.AGGREGATION, maybe(integer("alignTimestamp"))),
    raw=True,
    flags=Flags.WRITE | Flags.FAST,
    since="1.0.0",
    reach=Reach.ONE_SLOT,
)
def ts_createrule(ctx: Context, words: list[bytes]) -> Reply:
    """Creates a compaction rule: samples added to the source from now on are aggregated into the destination."""
    given = Arguments(words, 3)
    if len(words) > 7 or not (at := given.find(b"AGGREGATION")):
        raise wrong_arity(words)
    (kind, *more), duration = parse_aggregation(given, at)
    if more:
        raise refusal("CREATERULE requires exactly one aggregation type")
    alignment = to_integer(given.word(at + 2), "Couldn't parse alignTimestamp", 0) if len(words) == 7 else 0
    source_key, name = words[1:3]
    if source_key == name:
        raise refusal("the source key and destination key should be different")
    source = existing(ctx, source_key, writing=True)
    require_linked_keys(ctx, source_key, source)
    if source_of(ctx, source_key, source) is not None:
        raise refusal("the source key already has a source rule")
    destination = existing(ctx, name, writing=True)
    require_linked_keys(ctx, name, destination)
    if rules_in_force(ctx, name, destination):
        raise refusal("the destination key already has a dst rule")
    if source_of(ctx, name, destination) is not None:
        raise refusal("the destination key already has a src rule")
    source.rules = rules_in_force(ctx, source_key, source) | {name: Aggregator(kind, duration, alignment)}
    source.source, destination.source, destination.rules = None, source_key, {}
    ctx.touch(source_key, "ts.createrule:src")
    ctx.touch(name, "ts.createrule:dest")
    return OK


@module.command(
    "TS.DELETERULE", grammar=_RULE_KEYS, raw=True, flags=Flags.WRITE | Flags.FAST, since="1.0.0", reach=Reach.ONE_SLOT
)
def ts_deleterule(ctx: Context, words: list[bytes]) -> Reply:
    """Deletes a compaction rule. The destination keeps its samples."""
    _, source_key, name = words
    source = existing(ctx, source_key, writing=True)
    if name not in source.rules or (destination := destination_of(ctx, source_key, name)) is None:
        raise refusal("compaction rule does not exist")
    del source.rules[name]
    destination.source = None
    ctx.touch(source_key, "ts.deleterule:src")
    ctx.touch(name, "ts.deleterule:dest")
    return OK
