"""``shardkv-admin bigkeys`` and ``hotkeys``: the keys that take the most memory, and those that are used the most."""

import heapq
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import click

from shardkv.utf8 import to_bytes
from shardkv.values.globs import glob

from ..access import Access, access_options, json_option
from ..address import Address, address_word
from ..client import Client, connect, each
from ..exits import PROBLEM, Failure, run
from ..files.rdb_list import key_fields
from ..files.rdb_walk import readable
from ..fitting import Column, FittingTable
from ..render import emit, errors_as_json, show, show_bytes
from .measuring import counts_uses, measure, should_measure
from .walk import Page, Route, answered, nodes_to_walk, walk, walk_options

#: The length command for each type.
LENGTH: Final = {
    "string": "STRLEN",
    "list": "LLEN",
    "set": "SCARD",
    "zset": "ZCARD",
    "hash": "HLEN",
    "stream": "XLEN",
    "array": "ARCOUNT",
    "vectorset": "VCARD",
}


@dataclass(frozen=True, slots=True)
class Found:
    """A key with what it is ranked by: bytes of memory, how often it is used, or microseconds of CPU time."""

    rank: int
    database: int
    key: bytes
    node: Address
    type: str = ""
    is_measured: bool = False  #: by HOTKEYS, which reports CPU time and no database


class Highest:
    """The top N keys, each with its highest rank. SCAN may repeat a key, and HOTKEYS also has it on a node that only
    forwards its requests."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._found: dict[tuple[int, bytes], Found] = {}
        self._least = -1

    def add(self, found: Found) -> None:
        """Keep a key if it ranks in the top N."""
        if found.rank < max(self._least, self._found.get((found.database, found.key), found).rank):
            return
        self._found[found.database, found.key] = found
        if len(self._found) >= 4 * self._limit:
            kept = self.ranked()
            self._found = {(one.database, one.key): one for one in kept}
            self._least = kept[-1].rank

    def ranked(self) -> list[Found]:
        """The highest first, and among equals by name."""
        return heapq.nsmallest(self._limit, self._found.values(), key=lambda one: (-one.rank, one.database, one.key))


@dataclass(slots=True)
class Total:
    """All keys of one type."""

    keys: int = 0
    memory: int = 0


@dataclass(slots=True)
class KeyStatistics:
    """What ``bigkeys`` has found."""

    largest: Highest
    totals: dict[str, Total] = field(default_factory=lambda: defaultdict(Total))

    async def look(self, client: Client, page: Page, samples: int) -> None:
        """Measure the keys of a page."""
        asked = [("MEMORY", "USAGE", key, "SAMPLES", samples) for key in page.keys]
        sizes = answered(await client.many(asked), client, "MEMORY USAGE")
        types = answered(await client.many([("TYPE", key) for key in page.keys]), client, "TYPE")
        for key, size, kind in zip(page.keys, sizes, types, strict=True):
            if isinstance(size, int) and isinstance(kind, bytes) and kind != b"none":
                total = self.totals[kind.decode()]
                total.keys += 1
                total.memory += size
                self.largest.add(Found(size, page.database, key, page.node, kind.decode()))


@click.command("bigkeys")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@walk_options
@click.option(
    "--samples",
    type=click.IntRange(0),
    default=5,
    show_default=True,
    metavar="N",
    help="Elements sampled where a size is not counted; 0: all.",
)
@access_options
@json_option
def bigkeys(address: Address, limit: int, samples: int, access: Access, as_json: bool, **route: Any) -> None:
    """Show the keys that take the most memory, in the cluster of HOST:PORT or in a standalone server.

    Scans all keys, no faster than --rate. Exit code 1 if a node could not be scanned completely.
    """
    census = KeyStatistics(Highest(limit))

    async def go() -> tuple[dict[Address, int | Failure], dict[Found, int | None]]:
        async def look(client: Client, page: Page) -> None:
            await census.look(client, page, samples)

        nodes = await nodes_to_walk(address, access, route["alone"])
        walked = await walk(nodes, access, Route(**route), lambda *_: None, look, quiet=as_json)
        return walked, await lengths(census.largest.ranked(), access)

    with errors_as_json(as_json, command="bigkeys", address=str(address)):
        walked, elements = run(go)
        refuse_if_none(walked)
    totals = sorted(census.totals.items(), key=lambda item: -item[1].memory)
    if as_json:
        emit(
            {
                "command": "bigkeys",
                "address": str(address),
                "keys": [
                    {**row_of(one), "type": one.type, "bytes": one.rank, "elements": count}
                    for one, count in elements.items()
                ],
                "types": {kind: {"keys": total.keys, "bytes": total.memory} for kind, total in totals},
                "nodes": nodes_document(walked),
            }
        )
    else:
        found = list(elements)
        show(
            keys_table(
                found,
                Column("memory", [show_bytes(one.rank) for one in found], right=True),
                Column("type", [one.type for one in found], rank=1),
                Column("elements", ["" if n is None else str(n) for n in elements.values()], rank=2, right=True),
            )
        )
        show(
            FittingTable(
                [
                    Column("type", [kind for kind, _ in totals]),
                    Column("keys", [str(total.keys) for _, total in totals], right=True),
                    Column("memory", [show_bytes(total.memory) for _, total in totals], right=True),
                    Column("each", [show_bytes(total.memory / total.keys) for _, total in totals], right=True),
                ]
            )
        )
    exit_on_failures(walked, as_json)


async def lengths(found: Sequence[Found], access: Access) -> dict[Found, int | None]:
    """These keys' lengths; None where unavailable."""
    by_node: dict[Address, list[Found]] = defaultdict(list)
    for one in found:
        by_node[one.node].append(one)
    counts: dict[Found, int | None] = dict.fromkeys(found)

    async def ask(node: Address) -> None:
        async with connect(node, access) as client:
            await client.call("READONLY")  # a standalone server replies with an error
            for one in by_node[node]:
                if one.type in LENGTH:
                    await client.call("SELECT", one.database)
                    reply = await client.call(LENGTH[one.type], one.key)
                    counts[one] = reply if isinstance(reply, int) else None

    await each(list(by_node), ask)
    return counts


@click.command("hotkeys")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@walk_options
@click.option(
    "--duration",
    type=click.IntRange(1, 3600),
    default=3,
    show_default=True,
    metavar="SECONDS",
    help="How long HOTKEYS measures.",
)
@access_options
@json_option
def hotkeys(address: Address, limit: int, duration: int, access: Access, as_json: bool, **route: Any) -> None:
    """Show the keys that are used the most, in the cluster of HOST:PORT or in a standalone server.

    Measures the CPU time of each key with HOTKEYS, which slows the nodes meanwhile and reports at most 64 keys of each.
    If all nodes have an LFU maxmemory-policy, it scans their keys instead, no faster than --rate, and shows the LFU
    counter. That grows logarithmically with use, up to 255, and decays over time. Exit code 1 if a node is missing from
    the result.
    """
    with errors_as_json(as_json, command="hotkeys", address=str(address)):
        found, walked = run(lambda: most_used(address, access, Route(**route), limit, duration, quiet=as_json))
        refuse_if_none(walked)
    if as_json:
        emit(
            {
                "command": "hotkeys",
                "address": str(address),
                "keys": [{**row_of(one), "cpu_us" if one.is_measured else "frequency": one.rank} for one in found],
                "nodes": nodes_document(walked),
            }
        )
    elif found:
        title = "CPU time" if found[0].is_measured else "frequency"
        show(keys_table(found, Column(title, [use_of(one) for one in found], right=True)))
    else:
        show("No key was found in use.")
    exit_on_failures(walked, as_json)


def use_of(found: Found) -> str:
    """A hot key's CPU time or LFU counter, as text."""
    return f"{found.rank / 1000:.1f} ms" if found.is_measured else str(found.rank)


async def most_used(
    address: Address, access: Access, route: Route, limit: int, seconds: int, *, quiet: bool
) -> tuple[list[Found], dict[Address, int | Failure]]:
    """The most used keys in descending order, and each node's number of keys or its error. ``seconds`` is the time for
    a measurement. Raises Failure."""
    hottest = Highest(limit)
    matches = glob(to_bytes("*" if route.match is None else route.match))

    async def measure_node(node: Address) -> int:
        busiest = [(key, time) for key, time in await measure(node, access, seconds) if matches(key)]
        for key, microseconds in busiest:
            hottest.add(Found(microseconds, 0, key, node, is_measured=True))
        return len(busiest)

    def require_counters(node: Address, info: dict[str, str]) -> None:
        if not counts_uses(info):
            refusing = node if node in refusals else min(refusals, default=None)
            raise Failure(
                f"{node} does not count how often keys are used, because its maxmemory-policy is "
                f"{info.get('maxmemory_policy', 'unknown')}. After CONFIG SET maxmemory-policy allkeys-lfu (or "
                "volatile-lfu), on each node, it counts from then on; this also changes which keys are evicted"
                + (f". HOTKEYS needs no such policy, but {refusing} answered: {refusals[refusing]}" if refusing else "")
            )

    async def look(client: Client, page: Page) -> None:
        replies = await client.many([("OBJECT", "FREQ", key) for key in page.keys])
        for key, uses in zip(page.keys, answered(replies, client, "OBJECT FREQ"), strict=True):
            if isinstance(uses, int):
                hottest.add(Found(uses, page.database, key, page.node))

    nodes = await nodes_to_walk(address, access, route.alone)
    measures, refusals = await should_measure(nodes, access)
    if measures:
        walked = dict(zip(nodes, await each(nodes, measure_node), strict=True))
    else:
        walked = await walk(nodes, access, route, require_counters, look, quiet=quiet)
    return hottest.ranked(), walked


# ---- what both show


def keys_table(found: Sequence[Found], *columns: Column) -> FittingTable:
    """One row per key, with its name last."""
    databases = [str(one.database) if one.database else "" for one in found]
    return FittingTable(
        [
            *columns,
            *([Column("db", databases, right=True)] if any(databases) else []),
            Column("node", [str(one.node) for one in found], rank=3),
            Column("key", [readable(one.key) for one in found], breaks=True),
        ]
    )


def row_of(found: Found) -> dict[str, Any]:
    """The key as a JSON document."""
    return {**key_fields(found.key), "db": None if found.is_measured else found.database, "node": str(found.node)}


def nodes_document(walked: dict[Address, int | Failure]) -> dict[str, Any]:
    """Each node's number of keys, or its error."""
    return {
        str(node): {"error": result.message} if isinstance(result, Failure) else {"keys": result}
        for node, result in walked.items()
    }


def failures(walked: dict[Address, int | Failure]) -> list[Failure]:
    """The errors of nodes that were not scanned completely."""
    return [result for result in walked.values() if isinstance(result, Failure)]


def refuse_if_none(walked: dict[Address, int | Failure]) -> None:
    """Raises the first Failure if there is nothing else."""
    if walked and len(failures(walked)) == len(walked):
        raise failures(walked)[0]


def exit_on_failures(walked: dict[Address, int | Failure], as_json: bool) -> None:
    """Exits with code 1 if a node is missing from the result."""
    if wrong := failures(walked):
        if not as_json:
            show(*(f"The result is incomplete: {failure.message}" for failure in wrong), err=True)
        raise SystemExit(PROBLEM)
