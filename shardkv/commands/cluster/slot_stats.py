"""CLUSTER SLOT-STATS: usage statistics per slot, as in Valkey 8 and Redis 8.2."""

from collections.abc import Callable
from functools import partial
from itertools import islice
from typing import Final

from ...cluster.topology.nodes import ranges_of
from ...declaration.flags import Flags
from ...declaration.grammar import block, flag, integer, maybe, one_of, value
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault, WrongSubcommand
from ...keyspace.size_estimate import weight
from ...observation.slot_stats import METRICS
from ...resp.numbers import integer_of
from ...resp.replies import Reply
from ...state.context import Context
from ...state.late_modules import orders
from .cluster import cluster_port, count_in_slot

type Metrics = dict[bytes, Callable[[int], float]]

#: Keys sampled per slot, and elements per key, to estimate memory.
_SAMPLES: Final = 8


@command(
    "CLUSTER SLOT-STATS",
    one_of(
        "filter",
        block("slotsrange", integer("start-slot"), integer("end-slot"), token="SLOTSRANGE"),
        block(
            "orderby",
            value("metric"),
            maybe(integer("limit", token="LIMIT")),
            maybe(one_of("order", flag("ASC"), flag("DESC"))),
            token="ORDERBY",
        ),
    ),
    flags=Flags.STALE | Flags.LOADING,
    group="cluster",
    since="8.2.0",
    complexity="O(N) for N slots, O(N*log(N)) with ORDERBY",
    tips=("nondeterministic_output", "request_policy:all_shards"),
    arity=-4,  # as in Redis; invalid arguments get the subcommand error
    raw=True,
)
def cluster_slot_stats(ctx: Context, words: list[bytes]) -> Reply:
    """Returns key counts and resource usage for this node's slots."""
    view = cluster_port(ctx).machine.view
    mine = view.my_shard_primary.slots
    mode = words[2].upper()
    metrics = _metrics(ctx)
    if mode == b"SLOTSRANGE" and len(words) == 5:
        start, end = orders.slot_number(words[3]), orders.slot_number(words[4])
        if start > end:
            raise ReplyError(f"ERR Start slot number {start} is greater than end slot number {end}")
        return [_stats(metrics, slot) for slot in range(start, end + 1) if mine >> slot & 1]
    if mode == b"ORDERBY":
        metric, limit, descending = _order(metrics, words)
        owned = [slot for first, last in ranges_of(mine) for slot in range(first, last + 1)]
        sign = -1 if descending else 1
        owned.sort(key=lambda slot: (sign * metric(slot), slot))
        return [_stats(metrics, slot) for slot in owned[:limit]]
    raise WrongSubcommand("CLUSTER", words[1])


def _metrics(ctx: Context) -> Metrics:
    """The metrics that are enabled, each as a function of the slot."""
    enabled, counts = ctx.config.cluster_slot_stats_enabled, ctx.statistics.slot_counts
    found: Metrics = {b"key-count": partial(count_in_slot, ctx)}
    if "mem" in enabled:
        found[b"memory-bytes"] = partial(_memory, ctx)
    for name, switch in zip(METRICS, ("cpu", "net", "net"), strict=True):
        if counts is not None and (switch in enabled or "yes" in enabled):
            found[name] = counts.stats.counter(name)
    return found


def _memory(ctx: Context, slot: int) -> float:
    total = 0.0
    for database in filter(None, ctx.keys.databases):
        held = database.values[slot]
        for key, stored in islice(held.items(), _SAMPLES):
            expires = held.expiry(key) is not None
            total += weight(key, stored, expires=expires, samples=_SAMPLES) * max(1, len(held) / _SAMPLES)
    return total


def _order(metrics: Metrics, words: list[bytes]) -> tuple[Callable[[int], float], int, bool]:
    """Parse the ORDERBY metric, LIMIT and whether the order is descending. Raises ReplyError."""
    metric = metrics.get(words[3].lower())
    if metric is None:
        raise ReplyError("ERR Unrecognized sort metric for ORDERBY.")
    limit, descending, at = 16384, True, 4
    seen: set[bytes] = set()
    while at < len(words):
        word = words[at].upper()
        kind = b"ORDER" if word in (b"ASC", b"DESC") else word
        if kind in seen:
            raise ReplyError("ERR Multiple filters of the same type are disallowed.")
        seen.add(kind)
        if word == b"LIMIT" and at + 1 < len(words):
            number = integer_of(words[at + 1])
            if number is None or not 1 <= number <= 16384:
                raise ReplyError("ERR Limit has to lie in between 1 and 16384 (maximum number of slots).")
            limit = number
            at += 1
        elif kind == b"ORDER":
            descending = word == b"DESC"
        else:
            raise SyntaxFault
        at += 1
    return metric, limit, descending


def _stats(metrics: Metrics, slot: int) -> Reply:
    return [slot, {name: int(metric(slot)) for name, metric in metrics.items()}]
