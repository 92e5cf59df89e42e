"""LATENCY: latency spikes and per-command latency histograms."""

from typing import Any

from ...declaration.flags import Flags
from ...declaration.grammar import maybe, value
from ...declaration.reach import Reach
from ...declaration.spec import Command, command, container
from ...errors import ReplyError
from ...resp.replies import Verbatim
from ...state.context import Context
from ...utf8 import to_bytes, to_text

_FLAGS = Flags.ADMIN | Flags.NOSCRIPT | Flags.LOADING | Flags.STALE
_SINCE = "2.8.13"
_ALL_NODES = ("nondeterministic_output", "request_policy:all_nodes", "response_policy:special")

container("LATENCY", group="server", since=_SINCE, doc="A container for latency monitoring commands.")


@command("LATENCY LATEST", flags=_FLAGS, group="server", reach=Reach.EACH_SHARD, since=_SINCE, tips=_ALL_NODES)
def latency_latest(ctx: Context) -> list[Any]:
    """Returns each event's latest spike (Unix time and milliseconds) and its longest spike."""
    return [[to_bytes(event), *numbers] for event, *numbers in ctx.statistics.instruments.latency.latest()]


@command(
    "LATENCY HISTORY",
    value("event"),
    flags=_FLAGS,
    group="server",
    reach=Reach.EACH_SHARD,
    since=_SINCE,
    tips=_ALL_NODES,
)
def latency_history(ctx: Context, event: bytes) -> list[Any]:
    """Returns the times of an event's latency spikes and their durations in milliseconds."""
    return [list(moment) for moment in ctx.statistics.instruments.latency.history(_name(event))]


@command(
    "LATENCY RESET",
    maybe(value("event", many=True)),
    flags=_FLAGS,
    group="server",
    reach=Reach.EACH_SHARD,
    since=_SINCE,
    tips=("request_policy:all_nodes", "response_policy:agg_sum"),
)
def latency_reset(ctx: Context, *events: bytes) -> int:
    """Clears the history of the given events, or of all, and returns how many were cleared."""
    return ctx.statistics.instruments.latency.reset(*map(_name, events))


@command("LATENCY GRAPH", value("event"), flags=_FLAGS, group="server", since=_SINCE, tips=_ALL_NODES)
def latency_graph(ctx: Context, event: bytes) -> Verbatim:
    """Draws a graph of an event's latency spikes."""
    drawn = ctx.statistics.instruments.latency.graph(_name(event), ctx.now // 1000)
    if drawn is None:
        raise ReplyError(f"ERR No samples available for event '{_name(event)}'")
    return Verbatim(to_bytes(drawn))


@command("LATENCY DOCTOR", flags=_FLAGS, group="server", since=_SINCE, tips=_ALL_NODES)
def latency_doctor(ctx: Context) -> Verbatim:
    """Returns a readable report on latency spikes, with advice."""

    def name_of(node_id: str) -> str:
        node = None if ctx.sharding.cluster is None else ctx.sharding.cluster.view.nodes.get(node_id)
        return node_id if node is None else f"{node.ip}:{node.port or node.tls_port} ({node_id})"

    report = ctx.statistics.instruments.latency.report(ctx.config.latency_monitor_threshold, name_of)
    return Verbatim(report.encode("utf-8", "backslashreplace"))


@command(
    "LATENCY HISTOGRAM",
    maybe(value("command", many=True)),
    flags=_FLAGS,
    group="server",
    since="7.0.0",
    complexity="O(N) where N is the number of commands with durations",
    tips=_ALL_NODES,
)
def latency_histogram(ctx: Context, *names: bytes) -> dict[bytes, Any]:
    """Returns the latency histograms of the given commands, or of all that were called, in microseconds."""
    table, counted = ctx.commands.names.table, ctx.statistics.stats.by_command
    asked = [found for name in dict.fromkeys(names) for found in _with_subcommands(table.get(_name(name).lower()))]
    shown: dict[bytes, Any] = {}
    for found in asked if names else table.values():
        durations = counted[found.name].durations
        if durations:
            shown[found.name.encode()] = {b"calls": durations.calls, b"histogram_usec": dict(durations.cumulative())}
    return shown


def _with_subcommands(found: Command | None) -> list[Command]:
    return [] if found is None else [found, *found.subcommands.values()]


def _name(word: bytes) -> str:
    return to_text(word)
