"""Scans all keys of a cluster or node at a limited rate, and queries each."""

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any

import click
import trio

from shardkv.errors import ReplyError

from ..access import Access
from ..address import Address
from ..client import Client, Reply, connect, each
from ..exits import Failure
from ..render import Progress
from ..survey.asking import read_view
from ..survey.view import keys_in, parse_info

#: Errors for a key whose slot moved after SCAN returned it. The scan of its new node returns it too.
ELSEWHERE = ("MOVED", "ASK", "TRYAGAIN")
RATE = 20_000
COUNT = 100


@dataclass(frozen=True, slots=True)
class Route:
    """Which keys to scan and how fast: ``rate`` keys per second and node (0: no limit), ``count`` at a time. ``alone``:
    only the named node."""

    rate: int = RATE
    count: int = COUNT
    match: str | None = None
    alone: bool = False


@dataclass(frozen=True, slots=True)
class Page:
    """Some keys of one node, as SCAN gave them."""

    node: Address
    database: int
    keys: Sequence[bytes]
    passed: int  #: keys examined, including those that did not match the pattern


def walk_options[F: Callable[..., Any]](command: F) -> F:
    """Adds the options that make a ``Route``; the command gets them as they are."""
    for option in reversed(
        (
            click.option(
                "--limit",
                type=click.IntRange(1),
                default=20,
                show_default=True,
                metavar="N",
                help="Number of keys to show.",
            ),
            click.option("--match", metavar="PATTERN", help="Only keys that match this glob-style pattern."),
            click.option("--alone", is_flag=True, help="Only the keys of HOST:PORT itself, which may be a replica."),
            click.option(
                "--rate",
                type=click.IntRange(0),
                default=RATE,
                show_default=True,
                metavar="KEYS",
                help="Maximum keys per second on each node; 0: no limit.",
            ),
            click.option(
                "--count",
                type=click.IntRange(1, 10_000),
                default=COUNT,
                show_default=True,
                metavar="KEYS",
                help="Keys per SCAN request.",
            ),
        )
    ):
        command = option(command)
    return command


async def nodes_to_walk(address: Address, access: Access, alone: bool) -> list[Address]:
    """The primaries of the cluster, or a standalone server. Raises Failure."""
    async with connect(address, access) as client:
        info = parse_info(await client.text("INFO", "cluster"))
        if alone or info.get("cluster_enabled") != "1":
            return [address]
        lines = [line for line in await read_view(client) if line.is_primary and line.joined]
        return [Address(client.ip, address.port) if line.myself else line.address for line in lines if line.slots]


async def walk(
    nodes: Sequence[Address],
    access: Access,
    route: Route,
    examine: Callable[[Address, dict[str, str]], None],
    look: Callable[[Client, Page], Awaitable[None]],
    *,
    quiet: bool,
) -> dict[Address, int | Failure]:
    """Pass every page of every node to ``look``, scanning all nodes concurrently. ``examine`` first gets each node's
    INFO and may raise Failure. Returns each node's key count or error."""
    infos: dict[Address, dict[str, str]] = {}
    done = 0

    async def ask(node: Address) -> None:
        async with connect(node, access) as client:
            info = parse_info(await client.text("INFO"))
        examine(node, info)
        infos[node] = info

    async def one(node: Address) -> int:
        nonlocal done
        found = 0
        async with connect(node, access) as client:
            if infos[node].get("cluster_enabled") == "1":
                await client.ask("READONLY")  # a replica answers for keys, too
            async for page in pages(client, databases_of(infos[node]), route):
                await look(client, page)
                found += len(page.keys)
                done += page.passed
                progress.update("Keys", min(done, total - 1), total)
        return found

    asked = dict(zip(nodes, await each(nodes, ask), strict=True))
    total = max(1, sum(map(keys_in, infos.values())))
    with Progress(quiet=quiet) as progress:
        walked = dict(zip(infos, await each(list(infos), one), strict=True))
        progress.update("Keys", total, total)
    return {node: refusal or walked[node] for node, refusal in asked.items()}


def databases_of(info: dict[str, str]) -> list[int]:
    """The databases that an INFO shows keys in."""
    return [int(name[2:]) for name in info if name.startswith("db") and name[2:].isdigit()]


async def pages(client: Client, databases: Sequence[int], route: Route) -> AsyncIterator[Page]:
    """The keys of a node, a page of SCAN at a time. Raises Failure."""
    words = [*(("MATCH", route.match) if route.match is not None else ()), "COUNT", route.count]
    start, passed = trio.current_time(), 0
    for database in databases:
        if databases != [0]:
            await client.ask("SELECT", database)
        cursor = b"0"
        while True:
            reply: Any = await client.ask("SCAN", cursor, *words)
            cursor, keys = reply
            # With a pattern, an empty page costs the node as much as a full one.
            walked = len(keys) if route.match is None else max(route.count, len(keys))
            yield Page(client.address, database, keys, walked)
            if cursor == b"0":
                break
            passed += walked
            if route.rate:
                await trio.sleep_until(start + passed / route.rate)


def answered(replies: Sequence[Reply], client: Client, what: str) -> list[Reply]:
    """The replies of the keys that are still there, None for each other one. Raises Failure for any other error."""
    good: list[Reply] = []
    for reply in replies:
        if isinstance(reply, ReplyError) and reply.code not in ELSEWHERE:
            raise Failure(f"{client.address} answered {what} with: {reply.text}")
        good.append(None if isinstance(reply, ReplyError) else reply)
    return good
