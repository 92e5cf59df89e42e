"""Computes rates, shards and the busiest commands from two polls. Pure."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from ..address import Address
from ..exits import Failure
from ..slots import SLOTS, show_ranges, to_ranges
from ..survey.view import keys_in
from .observing import ClusterSample, Node, Reading, SlowCommand


@dataclass(frozen=True, slots=True)
class NodeRates:
    """A node: ``operations`` per second, ``cpu`` as a share of one core, ``lag`` in bytes behind its primary (None for
    a primary, or if unknown). ``trouble``: a few words, empty if it is healthy."""

    node: Node
    operations: float = 0.0
    cpu: float = 0.0
    memory: int = 0
    limit: int = 0
    keys: int = 0
    clients: int = 0
    hits: float = 0.0
    misses: float = 0.0
    lag: int | None = None
    trouble: str = ""
    in_sync: bool | None = None  #: whether a replica is in the in-sync set; None without ``durability quorum``


@dataclass(frozen=True, slots=True)
class Shard:
    """A primary with its replicas."""

    primary: NodeRates
    replicas: tuple[NodeRates, ...]
    slots: int


@dataclass(frozen=True, slots=True)
class CommandRates:
    """A command over all primaries: calls per second, microseconds per call, and its share of the total time."""

    name: str
    calls: float
    each: float
    share: float


@dataclass(frozen=True, slots=True)
class Overview:
    """All that there is to show, the busiest commands and the newest slow ones first."""

    state: str
    shards: tuple[Shard, ...]
    commands: tuple[CommandRates, ...]
    slow: tuple[tuple[Node, SlowCommand], ...]
    moves: tuple[str, ...]

    @property
    def nodes(self) -> tuple[NodeRates, ...]:
        """All nodes, shard by shard."""
        return tuple(node for shard in self.shards for node in (shard.primary, *shard.replicas))

    @property
    def served(self) -> int:
        """How many slots are served."""
        return sum(shard.slots for shard in self.shards if shard.primary.trouble != "failed")


def overview(before: ClusterSample, now: ClusterSample) -> Overview:
    """The rates and changes between two polls."""
    earlier = {node.address: node.polled for node in before.nodes}
    offsets = {
        node.line.id: int(node.polled.number("master_repl_offset"))
        for node in now.nodes
        if node.line is not None and isinstance(node.polled, Reading)
    }
    rates = [_rates(node, earlier.get(node.address), offsets) for node in now.nodes]
    return Overview(
        now.state,
        tuple(_shards(rates)),
        tuple(_commands(earlier, now)),
        tuple(_slow(now)),
        tuple(_moves(now)),
    )


def _rates(node: Node, before: Reading | Failure | None, offsets: dict[str, int]) -> NodeRates:
    polled, line = node.polled, node.line
    failed = line is not None and "fail" in line.flags
    if isinstance(polled, Failure):
        return NodeRates(node, trouble="failed" if failed else "no answer")
    if (
        not isinstance(before, Reading)
        or before.at >= polled.at
        or polled.info.get("run_id") != before.info.get("run_id")
    ):
        before = None

    def rate(*fields: str) -> float:
        if before is None:
            return 0.0
        passed = sum(polled.number(field) - before.number(field) for field in fields)
        return max(0.0, passed / (polled.at - before.at))  # below 0 after CONFIG RESETSTAT

    own = 0.0 if before is None else sum(_own_calls(before, polled).values()) / (polled.at - before.at)
    return NodeRates(
        node,
        max(0.0, rate("total_commands_processed") - own),
        rate("used_cpu_user", "used_cpu_sys"),
        int(polled.number("used_memory")),
        int(polled.number("maxmemory")),
        keys_in(polled.info),
        int(polled.number("connected_clients")),
        rate("keyspace_hits"),
        rate("keyspace_misses"),
        _lag(node, polled, offsets),
        _trouble(node, polled),
        polled.info["durability_in_sync"] == "1" if "durability_in_sync" in polled.info else None,
    )


def _own_calls(before: Reading, now: Reading) -> dict[str, int]:
    """The observer's requests between two readings, as far as the node has counted them."""
    return {
        name: max(0, min(count - before.polls.get(name, 0), calls[0] - before.commands.get(name, (0, 0))[0]))
        for name, count in now.polls.items()
        if (calls := now.commands.get(name))
    }


def _trouble(node: Node, polled: Reading) -> str:
    flags = () if node.line is None else node.line.flags
    if "fail" in flags:
        return "failed"
    if "fail?" in flags:
        return "suspected"
    if polled.info.get("loading") == "1":
        return "loading"
    if polled.info.get("master_link_status", "up") != "up":
        return "copying" if polled.info.get("master_sync_in_progress") == "1" else "link down"
    if polled.info.get("durability_in_sync") == "0":
        return "standby" if polled.info.get("durability_standby") == "1" else "not in sync"
    return ""


def _lag(node: Node, polled: Reading, offsets: dict[str, int]) -> int | None:
    primary = None if node.line is None else offsets.get(node.line.primary or "")
    return None if primary is None else max(0, primary - int(polled.number("slave_repl_offset")))


def _shards(rates: list[NodeRates]) -> Iterator[Shard]:
    """By their first slot; those without any, and replicas that have lost their primary, last."""
    known = {node.node.line.id for node in rates if node.node.line is not None}
    heads = [r for r in rates if r.node.line is None or r.node.line.primary not in known]

    def place(rates: NodeRates) -> tuple[int, str]:
        line = rates.node.line
        return (line.slots[0][0] if line is not None and line.slots else SLOTS), str(rates.node.address)

    for head in sorted(heads, key=place):
        line = head.node.line
        followers = [
            r for r in rates if line is not None and r.node.line is not None and r.node.line.primary == line.id
        ]
        yield Shard(head, tuple(followers), 0 if line is None else line.slot_count)


def _commands(earlier: Mapping[Address, Reading | Failure], now: ClusterSample) -> list[CommandRates]:
    calls: dict[str, float] = defaultdict(float)
    spent: dict[str, float] = defaultdict(float)
    for node in now.nodes:
        before = earlier.get(node.address)
        if node.line is not None and not node.line.is_primary:
            continue  # replicated commands are counted on the primary
        if not isinstance(node.polled, Reading) or not isinstance(before, Reading) or before.at >= node.polled.at:
            continue
        own, seconds = _own_calls(before, node.polled), node.polled.at - before.at
        for name, (count, microseconds) in node.polled.commands.items():
            count_before, microseconds_before = before.commands.get(name, (0, 0))
            if (others := count - count_before - own.get(name, 0)) > 0:
                calls[name] += others / seconds
                spent[name] += (microseconds - microseconds_before) * others / (count - count_before) / seconds
    total = sum(spent.values()) or 1.0
    found = [CommandRates(name, count, spent[name] / count, spent[name] / total) for name, count in calls.items()]
    return sorted(found, key=lambda command: (-command.share, command.name))


def _slow(now: ClusterSample) -> list[tuple[Node, SlowCommand]]:
    found = [(node, entry) for node in now.nodes if isinstance(node.polled, Reading) for entry in node.polled.slow]
    return sorted(found, key=lambda pair: (-pair[1].at, -pair[1].microseconds))


def _moves(now: ClusterSample) -> Iterator[str]:
    """The running migrations, as reported by their sources."""
    names = {node.line.id: str(node.address) for node in now.nodes if node.line is not None}
    for node in now.nodes:
        if not isinstance(node.polled, Reading):
            continue
        for job in node.polled.jobs:
            if job.operation.lower() == "export":
                target = names.get(job.target, job.target[:8])
                yield f"{show_ranges(to_ranges(job.slots))} from {node.address} to {target}: {job.state}"
        for slot, other in node.polled.own.migrating if node.polled.own is not None else ():
            yield f"{slot} from {node.address} to {names.get(other, other[:8])}: opened manually"
