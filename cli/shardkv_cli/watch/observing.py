"""Polls all nodes of a cluster over persistent connections. An unresponsive node does not block the others: it is
recorded as a Failure and retried at the next poll."""

import math
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from typing import Any

import trio

from ..access import Access
from ..address import Address
from ..client import Client, Refused, Reply, connect, each
from ..cluster.migration.atomic import ENDED, Job, jobs_in
from ..exits import Failure
from ..server_texts import Error, says
from ..survey.asking import read_view
from ..survey.view import NodeLine, parse_info, parse_nodes

#: Larger clusters are not checked for open slots, since that needs CLUSTER NODES from every node.
OPEN_SLOTS_MAX = 100
SLOW = 8


@dataclass(frozen=True, slots=True)
class SlowCommand:
    """An entry of a slow log. ``at``: Unix seconds."""

    at: int
    microseconds: int
    words: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Reading:
    """One node's statistics at a monotonic time in seconds. ``commands``: calls and microseconds."""

    at: float
    info: dict[str, str]
    commands: dict[str, tuple[int, int]]
    slow: tuple[SlowCommand, ...] = ()
    jobs: tuple[Job, ...] = ()
    own: NodeLine | None = None
    polls: Mapping[str, int] = field(default_factory=dict)  #: the observer's own requests so far, by command

    def number(self, name: str) -> float:
        """A field of INFO; 0 where it has none."""
        return float(self.info.get(name, "0"))


@dataclass(frozen=True, slots=True)
class Node:
    """A node with its line in CLUSTER NODES (None if standalone) and its statistics."""

    address: Address
    line: NodeLine | None
    polled: Reading | Failure


@dataclass(frozen=True, slots=True)
class ClusterSample:
    """All nodes at one moment. ``state``: that of the cluster, empty where there is none."""

    nodes: tuple[Node, ...]
    state: str = ""


class Observer:
    """Polls a node's cluster, and continues through other nodes if that one fails."""

    def __init__(self, address: Address, access: Access, patience: float = math.inf) -> None:
        """``patience``: the timeout of one poll, in seconds."""
        self._asked = address
        self._access = access
        self._patience = min(patience, access.timeout)
        self._clients: dict[Address, tuple[Client, AsyncExitStack]] = {}
        self._lines: dict[Address, NodeLine | None] = {address: None}
        self._polls: defaultdict[Address, Counter[str]] = defaultdict(Counter)

    async def look(self) -> ClusterSample:
        """Poll all nodes. Raises Failure if none of them answers."""
        state = await self._meet()
        addresses = list(self._lines)
        for address in self._clients.keys() - self._lines:  # it has left, or has another address
            await self._forget(address)
        polled = await each(addresses, self._read)
        return ClusterSample(
            tuple(
                Node(address, self._lines[address], answer) for address, answer in zip(addresses, polled, strict=True)
            ),
            state,
        )

    async def aclose(self) -> None:
        """Close all connections."""
        for address in list(self._clients):
            await self._forget(address)

    async def _meet(self) -> str:
        """Get the member list from the first node that answers, and return the cluster state."""
        first: Failure | None = None
        known = dict.fromkeys([*self._clients, *self._lines, self._asked])  # nodes that have answered come first
        for address in known:
            try:
                return await self._bounded(address, self._learn)
            except Failure as failure:
                first = first or failure
        assert first is not None
        raise first

    async def _learn(self, client: Client) -> str:
        self._polls[client.address]["CLUSTER INFO"] += 1
        try:
            state = parse_info(await client.text("CLUSTER", "INFO")).get("cluster_state", "")
        except Refused as refused:
            if not says(refused.reply, Error.NO_CLUSTER):
                raise
            self._lines = {client.address: None}
            return ""
        self._polls[client.address]["CLUSTER NODES"] += 1
        lines = [line for line in await read_view(client) if line.joined]
        if len(lines) == 1 < len(self._lines) and not lines[0].slots:
            raise Failure(f"{client.address} has left the cluster")
        self._lines = {Address(client.ip, client.address.port) if line.myself else line.address: line for line in lines}
        return state

    async def _read(self, address: Address) -> Reading:
        return await self._bounded(address, self._reading)

    async def _reading(self, client: Client) -> Reading:
        requests: list[Sequence[str | int]] = [
            ("INFO",),
            ("INFO", "commandstats"),
            ("SLOWLOG", "GET", SLOW),
            ("CLUSTER", "GETSLOTMIGRATIONS"),
        ]
        if 1 < len(self._lines) <= OPEN_SLOTS_MAX:
            requests.append(("CLUSTER", "NODES"))
        info, commands, slow, jobs, *nodes = await client.many(requests)
        polls = self._polls[client.address]
        before = dict(polls)  # INFO does not count itself yet
        polls.update("INFO" if words[0] == "INFO" else f"{words[0]} {words[1]}" for words in requests)
        if not isinstance(info, bytes):
            raise Failure(f"{client.address} answered INFO with: {getattr(info, 'text', info)}")
        return Reading(
            trio.current_time(),
            parse_info(info.decode("utf-8", "replace")),
            _commands(commands),
            _slow(slow),
            tuple(job for job in jobs_in(jobs) if job.state not in ENDED),
            next((line for text in nodes for line in _lines(text) if line.myself), None),
            before,
        )

    async def _bounded[T](self, address: Address, work: Callable[[Client], Awaitable[T]]) -> T:
        """Run a request on a node with a timeout. After a Failure the node is reconnected."""
        try:
            with trio.fail_after(self._patience):
                return await work(await self._client(address))
        except trio.TooSlowError:
            failure = Failure(f"{address} did not answer within {self._patience:g} s")
        except ValueError as error:
            failure = Failure(f"{address}: {error}")
        except Failure as polled:
            failure = polled
        await self._forget(address)
        raise failure

    async def _client(self, address: Address) -> Client:
        if address not in self._clients:
            async with AsyncExitStack() as stack:
                client = await stack.enter_async_context(connect(address, self._access))
                self._clients[address] = client, stack.pop_all()
        return self._clients[address][0]

    async def _forget(self, address: Address) -> None:
        if address in self._clients:
            await self._clients.pop(address)[1].aclose()


def _lines(text: Reply) -> tuple[NodeLine, ...]:
    return parse_nodes(text.decode()) if isinstance(text, bytes) else ()


def _commands(text: Reply) -> dict[str, tuple[int, int]]:
    """Calls and microseconds by the name of the command, from INFO commandstats; empty without permission."""
    found = {}
    for name, shown in parse_info(text.decode("utf-8", "replace")).items() if isinstance(text, bytes) else ():
        fields = dict(pair.split("=", 1) for pair in shown.split(","))
        found[name.removeprefix("cmdstat_").replace("|", " ").upper()] = int(fields["calls"]), int(fields["usec"])
    return found


def _slow(reply: Reply) -> tuple[SlowCommand, ...]:
    entries: Any = reply if isinstance(reply, list) else []
    return tuple(SlowCommand(entry[1], entry[2], tuple(entry[3])) for entry in entries)
