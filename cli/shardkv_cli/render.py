"""Output formatting: rich tables on stdout, progress on stderr, and JSON documents."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import IO, Any

import click
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, SpinnerColumn, TextColumn, TimeElapsedColumn
from rich.progress import Progress as Bars
from rich.table import Table

from .cluster.plan import ClusterPlan, Step
from .cluster.survey import NodeReport
from .cluster.view import SLOTS, count_slots, show_ranges
from .exits import Failure, Unverified
from .fitting import Column, FittingTable
from .shell_commands import printable

# Without a terminal rich would wrap tables at 80 columns, which is too narrow for a log file.
WIDTH_WITHOUT_TERMINAL = 140
BAR_CELLS = 24


def console(stream: IO[str]) -> Console:
    """A rich console for ``stream`` that prints text as it is, without markup or emoji codes. It obeys NO_COLOR."""
    width = None if stream.isatty() else WIDTH_WITHOUT_TERMINAL
    return Console(file=stream, markup=False, emoji=False, highlight=False, soft_wrap=False, width=width)


def show(*things: Any, err: bool = False) -> None:
    """Prints tables and lines of text. Only the terminal wraps a line, so that a command in it can be copied."""
    target = console(sys.stderr if err else sys.stdout)
    for thing in things:
        if isinstance(thing, str):
            target.print(printable(thing.replace("\r\n", "\n"), keep="\n\t"), soft_wrap=True)
        else:
            target.print(thing)


def emit(document: dict[str, Any]) -> None:
    """Prints the one JSON document of a command on stdout."""
    click.echo(json.dumps(document, indent=2))


def finish(verb: str, result: str, as_json: bool, line: str, **more: Any) -> None:
    """Prints a command's outcome, as a line of text or as its JSON document."""
    if as_json:
        emit({"command": verb, "result": result, **more})
    else:
        show(line)


@contextmanager
def errors_as_json(wanted: bool, **heading: Any) -> Iterator[None]:
    """With --json, prints a Failure or declined prompt as a document of ``heading`` and ``error``, then re-raises
    it."""
    try:
        yield
    except Failure as failure:
        if wanted:
            result = {"result": "unverified"} if isinstance(failure, Unverified) else {}
            emit({**heading, **result, "error": failure.message})
        raise
    except click.Abort:
        if wanted:
            emit({**heading, "error": "not confirmed; nothing was changed"})
        raise


class Progress:
    """The phases of long work on stderr: bars on a terminal, otherwise one line for each phase that is done."""

    def __init__(self, quiet: bool = False) -> None:
        self._quiet = quiet
        self._console = console(sys.stderr)
        self._bars: Bars | None = None
        self._tasks: dict[str, Any] = {}
        self._told: set[str] = set()

    def __enter__(self) -> Progress:
        if self._console.is_terminal and not self._quiet:
            self._bars = Bars(
                SpinnerColumn(),
                TextColumn("{task.description}", markup=False),
                BarColumn(),
                MofNCompleteColumn(),
                TimeElapsedColumn(),
                console=self._console,
            )
            self._bars.start()
        return self

    def __exit__(self, *exc: object) -> None:
        if self._bars is not None:
            self._bars.stop()

    def update(self, phase: str, done: int, total: int) -> None:
        """Reports the progress of ``phase``."""
        if self._bars is not None:
            if phase not in self._tasks:
                self._tasks[phase] = self._bars.add_task(phase, total=total)
            self._bars.update(self._tasks[phase], completed=done, total=total)
        elif done == total and phase not in self._told and not self._quiet:
            self._told.add(phase)
            self._console.print(f"{phase}: {done}/{total}")


def plan_table(plan: ClusterPlan) -> Table:
    """The plan of a new cluster, a primary with its replicas below it."""
    table = Table(title="The new cluster", title_justify="left")
    for name in ("node", "role", "slots", "number"):
        table.add_column(name, justify="right" if name == "number" else "left")
    for primary in plan.primaries:
        table.add_row(
            str(primary.member.address),
            "primary",
            f"{primary.first}-{primary.last}",
            str(primary.last - primary.first + 1),
        )
        for replica in primary.replicas:
            beside = " (same host)" if replica.host == primary.member.host else ""
            table.add_row(f"  {replica.address}", f"replica of {primary.member.address}{beside}", "", "")
    for witness in plan.witnesses:
        table.add_row(str(witness.address), "witness", "", "")
    if plan.voters:
        table.caption = f"Voters: {', '.join(str(voter.address) for voter in plan.voters)}"
        table.caption_justify = "left"
    return table


def plan_warnings(plan: ClusterPlan) -> list[str]:
    """The warnings to show before the confirmation prompt."""
    if not plan.conflicts:
        return []
    replicas = sum(len(primary.replicas) for primary in plan.primaries)
    return [
        f"Note: {len(plan.conflicts)} of {replicas} replicas are on the host of their primary; "
        "the given hosts allow no better placement."
    ]


def plan_document(plan: ClusterPlan) -> dict[str, Any]:
    """The plan as a JSON document."""
    return {
        "primaries": [
            {
                "address": str(primary.member.address),
                "id": primary.member.id,
                "slots": [[primary.first, primary.last]],
                "epoch": primary.epoch,
                "replicas": [
                    {
                        "address": str(replica.address),
                        "id": replica.id,
                        "same_host": replica.host == primary.member.host,
                    }
                    for replica in primary.replicas
                ],
            }
            for primary in plan.primaries
        ],
        "witnesses": [{"address": str(witness.address), "id": witness.id} for witness in plan.witnesses],
        "voters": [voter.id for voter in plan.voters],
        "steps": [step_document(step) for step in plan.steps],
    }


def step_document(step: Step) -> dict[str, Any]:
    """One command of a plan as a JSON document."""
    return {"address": str(step.member.address), "command": list(step.words)}


def slot_bar(ranges: Sequence[tuple[int, int]], cells: int = BAR_CELLS) -> str:
    """The slots as ``cells`` characters: full where all slots of a cell are in ``ranges``, half where some are."""
    bar = []
    for cell in range(cells):
        low, high = cell * SLOTS // cells, (cell + 1) * SLOTS // cells - 1
        inside = count_slots((max(low, a), min(high, b)) for a, b in ranges if a <= high and b >= low)
        bar.append("█" if inside == high - low + 1 else "▌" if inside else "·")
    return "".join(bar)


RANGES_SHOWN = 4


def nodes_table(nodes: Sequence[NodeReport], title: str | None = None) -> FittingTable:
    """One row per node, replicas below their primary."""
    offsets = {node.line.id: node.offset for node in nodes}
    heads = {node.line.id: node for node in nodes if node.line.is_primary}
    durability = [durability_of(node, heads.get(node.line.primary or "")) for node in nodes]
    lines = [node.line for node in nodes]
    has_endpoints = any(node.endpoint_port for node in nodes)
    versions = [node.version or "" for node in nodes]
    return FittingTable(
        [
            Column("node", [f"{'' if node.line.is_primary else '  '}{node.address}" for node in nodes]),
            Column("id", [line.id[:8] for line in lines], rank=6),
            Column("role", list(map(role_of, nodes)), rank=1),
            *([Column("endpoint", [str(node.endpoint_port or "") for node in nodes], rank=1)] if has_endpoints else []),
            Column("slots", [shown_slots(line.slots) if line.is_primary else "" for line in lines], breaks=True),
            Column("", [slot_bar(line.slots) if line.is_primary else "" for line in lines], rank=7),
            Column("keys", ["" if node.keys is None else str(node.keys) for node in nodes], right=True),
            Column(
                "memory",
                ["" if node.memory is None else show_bytes(node.memory) for node in nodes],
                rank=4,
                right=True,
            ),
            Column(
                "ops/s",
                ["" if node.operations is None else str(node.operations) for node in nodes],
                rank=5,
                right=True,
            ),
            Column("lag", [lag_of(node, offsets.get(node.line.primary or "")) for node in nodes], rank=2, right=True),
            *([Column("durability", durability)] if any(durability) else []),
            # During an upgrade the versions are the last to be dropped from a narrow table.
            Column("version", versions, rank=1 if len(set(versions) - {""}) > 1 else 2),
            Column("flags", list(map(flags_of, nodes)), rank=3),
            Column("state", [node.state for node in nodes]),
        ],
        title,
    )


def role_of(node: NodeReport) -> str:
    """primary, replica or witness."""
    return "witness" if node.is_witness else "primary" if node.line.is_primary else "replica"


def flags_of(node: NodeReport) -> str:
    """The flags that other columns do not already show."""
    flags = [flag for flag in node.line.flags if flag not in ("master", "slave", "myself")]
    return ",".join([*flags, "voter"] if node.votes else flags)


def shown_slots(ranges: Sequence[tuple[int, int]]) -> str:
    """The first few ranges, and how many slots there are when these are not all."""
    shown = show_ranges(ranges[:RANGES_SHOWN])
    return shown if len(ranges) <= RANGES_SHOWN else f"{shown} ... ({count_slots(ranges)})"


def show_bytes(count: float) -> str:
    """``1.5M``."""
    for unit in ("B", "K", "M", "G"):
        if count < 1024 or unit == "G":
            return f"{count:.0f}{unit}" if unit == "B" else f"{count:.1f}{unit}"
        count /= 1024
    raise AssertionError(count)


def show_count(count: float) -> str:
    """``950``, ``12.3k``, ``4.5M``."""
    for unit in ("", "k", "M", "G"):
        if count < 999.5 or unit == "G":
            return f"{count:.0f}" if not unit else f"{count:.1f}{unit}"
        count /= 1000
    raise AssertionError(count)


def show_microseconds(count: float) -> str:
    """``13us``, ``2.4ms``, ``1.5s``."""
    if count < 1000:
        return f"{count:.0f}us"
    return f"{count / 1000:.1f}ms" if count < 1e6 else f"{count / 1e6:.1f}s"


def lag_of(node: NodeReport, offset: int | None) -> str:
    """How far a replica is behind its primary; both were asked at about the same moment."""
    if node.line.is_primary or node.offset is None:
        return ""
    if not node.linked:
        return "copying" if node.copying else "link down"
    return "" if offset is None else show_bytes(max(0, offset - node.offset))


def durability_of(node: NodeReport, primary: NodeReport | None) -> str:
    """With quorum durability: whether a primary has a majority, or a replica is in sync."""
    if primary is None:
        return node.durability or ""
    if primary.durability is None:
        return ""
    if node.standby:
        return "standby (slower)"
    return "in sync" if node.is_in_sync_with(primary) else "not in sync"


def node_document(node: NodeReport) -> dict[str, Any]:
    """One node as a JSON document."""
    line = node.line
    return {
        "address": str(node.address),
        "id": line.id,
        "role": "primary" if line.is_primary else "replica",
        "primary": line.primary,
        "slots": [list(pair) for pair in line.slots],
        "slot_count": line.slot_count,
        "epoch": line.epoch,
        "flags": list(line.flags),
        "keys": node.keys,
        "memory": node.memory,
        "ops_per_second": node.operations,
        "offset": node.offset,
        "link_up": node.linked,
        "version": node.version,
        "data_plane": node.data_plane,
        "durability": node.durability,
        "in_sync": list(node.in_sync),
        "standby": node.standby,
        "voter": node.votes,
        "zone": node.zone,
        "certificates_expire_in_seconds": dict(node.certificates),
        "endpoint_port": node.endpoint_port,
        "state": node.state,
        "error": node.failure,
    }
