"""What ``top`` shows: an overview as lines for a terminal of any size, and as JSON."""

import io
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from rich.console import Console, RenderableType
from rich.text import Text

from ..exits import Failure
from ..files.rdb_walk import readable
from ..fitting import Column, FittingTable
from ..render import show_bytes, show_count, show_microseconds
from ..slots import SLOTS
from .keys import Found, use_of
from .overview import NodeRates, Overview, Shard

#: The shard sort orders, by key press.
ORDERS: Final[dict[str, tuple[str, Callable[[Shard], float]]]] = {
    "s": ("slots", lambda shard: 0),
    "o": ("operations", lambda shard: -shard.primary.operations),
    "m": ("memory", lambda shard: -shard.primary.memory),
    "k": ("keys", lambda shard: -shard.primary.keys),
}
#: The most commands and slow log entries shown.
LISTED: Final = 5


@dataclass(slots=True)
class DisplayOptions:
    """Display settings: the shard order, the hot keys (None: hidden), and an extra message (``remark``)."""

    order: str = "s"
    hot: Sequence[Found] | None = None
    remark: str = ""


def lines(seen: Overview, width: int, height: int, options: DisplayOptions) -> list[str]:
    """The screen's lines, limited to its height."""
    tables = 2 if options.hot is None else 3
    listed = max(1, min(LISTED, (height - 12) // (tables + 1)))
    # The head, a blank and a heading before each table, the last line.
    room = height - 2 - 2 - tables * (listed + 2) - 1 - len(seen.moves[:3]) - -(-len(options.remark) // width)
    parts: list[RenderableType] = [*head(seen, width)]
    if options.remark:
        parts.append(Text(options.remark, style="bold red"))
    parts += body(seen, options, max(2, room), listed, width)
    target = io.StringIO()
    screen = Console(
        file=target,
        width=width,
        force_terminal=True,
        color_system="standard",
        markup=False,
        emoji=False,
        highlight=False,
    )
    screen.print(*parts, sep="\n")
    keys = "  ".join(f"{key} {name}" for key, (name, _) in ORDERS.items())
    return [*target.getvalue().splitlines()[: height - 1], f"q quit  h hot keys  order by: {keys}"[:width]]


def cut(text: Text, width: int) -> Text:
    """A text that never wraps. (rich loses the no-wrap flag when it joins texts.)"""
    text.truncate(width, overflow="ellipsis")
    return text


def head(seen: Overview, width: int) -> list[Text]:
    """Two summary lines."""
    nodes = seen.nodes
    primaries = [shard.primary for shard in seen.shards]
    first = Text()
    if seen.state:
        first.append(f"cluster {seen.state}", style="bold green" if seen.state == "ok" else "bold red")
        missing = SLOTS - seen.served
        first.append(f"  {sum(shard.slots > 0 for shard in seen.shards)} shards  {len(nodes)} nodes  ")
        first.append(f"{missing} slots not covered" if missing else "all slots served", "red" if missing else "")
    else:
        first.append(str(nodes[0].node.address), style="bold")
    first.append(f"  {time.strftime('%H:%M:%S')}")
    asked = sum(node.hits + node.misses for node in nodes)
    hits = f"  {100 * sum(node.hits for node in nodes) / asked:.0f}% hits" if asked else ""
    second = Text(
        f"{show_count(sum(one.operations for one in primaries))} ops/s  "
        f"{show_bytes(sum(one.memory for one in primaries))} memory  "
        f"{show_count(sum(one.keys for one in primaries))} keys  "
        f"{sum(one.clients for one in nodes)} clients{hits}"
    )
    return [cut(first, width), cut(second, width)]


def body(seen: Overview, options: DisplayOptions, room: int, listed: int, width: int) -> list[RenderableType]:
    """The shards that fit, migrations, commands, hot keys and the slow log."""
    shards = sorted(seen.shards, key=ORDERS[options.order][1])
    shown = shards if len(shards) <= room else shards[: room - 1]
    parts: list[RenderableType] = ["", shards_table(shown)]
    if len(shown) < len(shards):
        parts.append(Text(f"... and {len(shards) - len(shown)} more", style="dim"))
    parts += [cut(Text(f"moving: {move}"), width) for move in seen.moves[:3]]
    commands = seen.commands[:listed]
    if commands:
        parts += [
            "",
            FittingTable(
                [
                    Column("command", [command.name for command in commands]),
                    Column("calls/s", [show_count(command.calls) for command in commands], right=True),
                    Column("each", [show_microseconds(command.each) for command in commands], right=True),
                    Column("of the time", [f"{100 * command.share:.0f}%" for command in commands], right=True),
                ],
                bare=True,
            ),
        ]
    if options.hot is not None:
        parts += ["", Text("hot keys" if options.hot else "hot keys: none yet", style="bold")]
        for key in options.hot[:listed]:
            parts.append(cut(Text(f"{use_of(key):>9}  {key.node}  {readable(key.key)}"), width))
    if seen.slow:
        parts += ["", Text("slow commands", style="bold")]
        for node, entry in seen.slow[:listed]:
            at = time.strftime("%H:%M:%S", time.localtime(entry.at))
            words = " ".join(map(readable, entry.words))[: 2 * width]
            text = f"{at} {show_microseconds(entry.microseconds):>7}  {node.address}  {words}"
            parts.append(cut(Text(text), width))
    return parts


def shards_table(shards: Sequence[Shard]) -> FittingTable:
    """One row per shard."""
    heads = [shard.primary for shard in shards]
    in_sync = [in_sync_of(shard) for shard in shards]
    return FittingTable(
        [
            Column("primary", [str(one.node.address) for one in heads]),
            Column("slots", [str(shard.slots) if shard.slots else "" for shard in shards], rank=4, right=True),
            Column("ops/s", [show_count(one.operations) for one in heads], right=True),
            Column("memory", [memory_of(one) for one in heads], right=True),
            Column("keys", [show_count(one.keys) for one in heads], rank=3, right=True),
            Column("clients", [str(one.clients) for one in heads], rank=6, right=True),
            Column("cpu", [f"{100 * one.cpu:.0f}%" for one in heads], rank=5, right=True),
            Column("lag", [lag_of(shard) for shard in shards], rank=2, right=True),
            *([Column("in sync", in_sync, rank=1, right=True)] if any(in_sync) else []),
            Column("state", [state_of(shard) for shard in shards]),
        ],
        bare=True,
    )


def memory_of(node: NodeRates) -> str:
    """Its used memory, also as a share of its maxmemory."""
    return show_bytes(node.memory) + (f" {100 * node.memory / node.limit:.0f}%" if node.limit else "")


def lag_of(shard: Shard) -> str:
    """The lag of the replica that is furthest behind."""
    lags = [replica.lag for replica in shard.replicas if replica.lag is not None]
    return show_bytes(max(lags)) if lags else ""


def in_sync_of(shard: Shard) -> str:
    """How many of its replicas are in the in-sync set, as in ``1/2``. Empty without ``durability quorum``."""
    states = [replica.in_sync for replica in shard.replicas]
    return f"{states.count(True)}/{len(states)}" if any(state is not None for state in states) else ""


def state_of(shard: Shard) -> str:
    """What is wrong with its nodes, or ``ok``. A replica on its primary's host is named by its port alone."""
    troubles = [shard.primary.trouble] if shard.primary.trouble else []
    for replica in (replica for replica in shard.replicas if replica.trouble):
        address = replica.node.address
        troubles.append(
            f"{address.port if address.host == shard.primary.node.address.host else address} {replica.trouble}"
        )
    return ", ".join(troubles) or "ok"


def document(seen: Overview) -> dict[str, Any]:
    """The overview as a JSON document."""
    return {
        "state": seen.state or None,
        "slots_served": seen.served,
        "shards": [
            {
                "slots": shard.slots,
                "primary": node_document(shard.primary),
                "replicas": [node_document(replica) for replica in shard.replicas],
            }
            for shard in seen.shards
        ],
        "commands": [
            {"name": one.name, "calls_per_second": one.calls, "microseconds": one.each, "share": one.share}
            for one in seen.commands
        ],
        "slow": [
            {
                "at": entry.at,
                "microseconds": entry.microseconds,
                "node": str(node.address),
                "command": [readable(word) for word in entry.words],
            }
            for node, entry in seen.slow
        ],
        "moving": list(seen.moves),
    }


def node_document(node: NodeRates) -> dict[str, Any]:
    """One node as a JSON document."""
    polled = node.node.polled
    return {
        "address": str(node.node.address),
        "ops_per_second": node.operations,
        "cpu": node.cpu,
        "memory": node.memory,
        "maxmemory": node.limit,
        "keys": node.keys,
        "clients": node.clients,
        "lag": node.lag,
        "in_sync": node.in_sync,
        "state": node.trouble or "ok",
        "error": polled.message if isinstance(polled, Failure) else None,
    }
