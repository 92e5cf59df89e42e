"""HOTKEYS: which keys take the most CPU time and network traffic."""

from collections.abc import Iterator
from functools import partial
from itertools import chain, islice
from typing import Any, Final

from ...cluster.topology.nodes import ranges_of
from ...declaration.flags import Flags
from ...declaration.grammar import block, flag, integer, maybe
from ...declaration.spec import command, container
from ...errors import ReplyError, SyntaxFault
from ...keyspace.slots import SLOT_COUNT
from ...observation.hot_keys import Measurement, Metric
from ...resp.numbers import parse_int_or
from ...resp.replies import OK, Simple
from ...state.context import Context
from ...state.late_modules import orders

_subcommand: Final = partial(
    command, flags=Flags.ADMIN | Flags.NOSCRIPT, group="server", since="8.6.0", tips=("request_policy:special",)
)

container("HOTKEYS", group="server", since="8.6.0", doc="A container for commands that find the busiest keys.")


@_subcommand(
    "HOTKEYS START",
    block("metrics", integer("count"), maybe(flag("CPU")), maybe(flag("NET")), token="METRICS"),
    maybe(integer("k", token="COUNT")),
    maybe(integer("seconds", token="DURATION")),
    maybe(integer("ratio", token="SAMPLE")),
    maybe(block("slots", integer("count"), integer("slot", many=True), token="SLOTS")),
    arity=-2,  # missing metrics have an error of their own
    raw=True,
)
def hotkeys_start(ctx: Context, words: list[bytes]) -> Simple:
    """Starts measuring CPU time and network traffic by key. Requests are slower until it ends."""
    tracker = ctx.statistics.instruments.hot_keys
    if tracker.running(ctx.now):
        raise ReplyError("ERR hotkey tracking session already in progress")
    if len(words) < 4 or words[2].upper() != b"METRICS":
        raise ReplyError("ERR METRICS parameter is required")
    rest = map(bytes.upper, words[3:])
    made = Measurement(_read_metrics(rest), ctx.now, tracker.process_cpu())
    for token in rest:
        word = next(rest, None)
        if word is None:
            raise SyntaxFault
        if token == b"COUNT":
            made.count = parse_int_or(word, "ERR COUNT must be between 1 and 64", 1, 64)
        elif token == b"DURATION":
            made.until = ctx.now + 1000 * parse_int_or(word, "ERR DURATION must be between 1 and 1000000", 1, 10**6)
        elif token == b"SAMPLE":
            made.sample = parse_int_or(word, "ERR SAMPLE ratio must be positive", 1)
        elif token == b"SLOTS":
            made.slots = _read_slots(ctx, word, rest)
        else:
            raise SyntaxFault
    tracker.start(made)
    return OK


def _read_metrics(rest: Iterator[bytes]) -> frozenset[bytes]:
    count = parse_int_or(next(rest), "ERR METRICS count must be > 0 and <= 2", 1, 2)
    given = list(islice(rest, count))
    if len(given) < count:
        raise ReplyError("ERR METRICS count does not match number of metric types provided")
    known = frozenset(given) & {b"CPU", b"NET"}
    if not known:
        raise ReplyError("ERR METRICS no valid metrics passed. Supported: CPU|NET")
    if len(set(given)) < count:
        raise ReplyError(f"ERR METRICS {given[0].decode()} defined more than once!")
    return known


def _read_slots(ctx: Context, word: bytes, rest: Iterator[bytes]) -> frozenset[int]:
    if ctx.sharding.cluster is None:
        raise ReplyError("ERR SLOTS parameter cannot be used in non-cluster mode")
    count = parse_int_or(word, f"ERR SLOTS count must be between 1 and {SLOT_COUNT}", 1, SLOT_COUNT)
    given = list(islice(rest, count))
    if len(given) < count:
        raise ReplyError("ERR not enough slot numbers provided")
    slots = frozenset(map(orders.slot_number, given))
    if len(slots) < count:
        raise ReplyError("ERR duplicate slot number")
    own = _own_slots(ctx)
    for slot in sorted(slots):
        if not own >> slot & 1:
            raise ReplyError(f"ERR slot {slot} not handled by this node")
    return slots


def _own_slots(ctx: Context) -> int:
    cluster = ctx.sharding.cluster
    return (1 << SLOT_COUNT) - 1 if cluster is None else int(cluster.view.my_shard_primary.slots)


@_subcommand("HOTKEYS STOP")
def hotkeys_stop(ctx: Context) -> Simple | None:
    """Stops the measurement and keeps its results. Returns null if none is running."""
    if not ctx.statistics.instruments.hot_keys.running(ctx.now):
        return None
    ctx.statistics.instruments.hot_keys.stop(ctx.now)
    return OK


@_subcommand("HOTKEYS RESET")
def hotkeys_reset(ctx: Context) -> Simple:
    """Discards the results of a measurement that has stopped."""
    if ctx.statistics.instruments.hot_keys.running(ctx.now):
        raise ReplyError("ERR hotkey tracking session in progress, stop tracking first")
    ctx.statistics.instruments.hot_keys.latest = None
    return OK


@_subcommand("HOTKEYS GET", tips=("nondeterministic_output", "request_policy:special", "response_policy:special"))
def hotkeys_get(ctx: Context) -> list[dict[bytes, Any]] | None:
    """Returns the totals and the busiest keys of the latest measurement, or null without one."""
    tracker = ctx.statistics.instruments.hot_keys
    found = tracker.latest
    if found is None:
        return None
    slots = sum(1 << slot for slot in found.slots) or _own_slots(ctx)
    reply: dict[bytes, Any] = {
        b"tracking-active": int(tracker.running(ctx.now) is not None),
        b"sample-ratio": found.sample,
        b"selected-slots": [sorted({first, last}) for first, last in ranges_of(slots)],
        **dict(_totals(found, found.cpu, b"%b-us")),
        **dict(_totals(found, found.net, b"net-bytes-%b")),
        b"collection-start-time-unix-ms": found.started,
        b"collection-duration-ms": (found.stopped or ctx.now) - found.started,
    }
    if b"CPU" in found.metrics:
        ends = found.cpu_at_stop or tracker.process_cpu()
        for mode, start, end in zip((b"user", b"sys"), found.cpu_at_start, ends, strict=True):
            reply[b"total-cpu-time-%b-ms" % mode] = round(1000 * (end - start))
    if b"NET" in found.metrics:
        reply[b"total-net-bytes"] = round(found.net.sampled)
    for name, field, metric in ((b"CPU", b"by-cpu-time-us", found.cpu), (b"NET", b"by-net-bytes", found.net)):
        if name in found.metrics:
            reply[field] = list(chain.from_iterable(metric.top(found.count)))
    return [reply]


def _totals(found: Measurement, metric: Metric, name: bytes) -> Iterator[tuple[bytes, int]]:
    if found.slots and found.sample > 1:
        yield name % b"sampled-commands-selected-slots", round(metric.sampled)
    if found.slots:
        yield name % b"all-commands-selected-slots", round(metric.selected_slots)
    yield name % b"all-commands-all-slots", round(metric.all_slots)
