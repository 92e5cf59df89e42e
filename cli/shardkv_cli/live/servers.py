"""A pipelining client for a single server or a cluster."""

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass, field
from itertools import repeat
from math import inf
from operator import is_
from typing import Any, Final, TypeGuard

import trio

from shardkv.config import Config
from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from shardkv.persist.rdb.packing import Packing

from ..access import Access
from ..address import Address
from ..client import Client, Reply, connect
from ..cluster.change_options import primaries_of
from ..exits import Failure, Unchanged
from ..survey.owners import members_of, survey_owners
from ..survey.reports import AnsweringNode, Survey, slots_of
from ..survey.view import key_counts, parse_info, parse_nodes
from .changes import Name, Step
from .read_limit import ReadLimit

#: Errors that a retry or another node can resolve.
_PASSING: Final = frozenset(
    ("MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY", "MASTERDOWN", "BUSY", "NOREPLICAS")
)
#: How long a node may take to list the cluster's nodes, before another one is asked.
VIEW_SECONDS: Final = 5.0
SCAN_COUNT: Final = 2000
#: Requests that are sent at once.
PORTION: Final = 4000
#: Large requests fill a portion at this many bytes. A smaller portion would wait too often for a distant server.
PORTION_BYTES: Final = 1 << 22

type Answer = list[Reply] | Failure
#: The answer to a request that was not sent, because another server may answer on a new connection.
CONNECTION_LOST: Final = Failure("the connection was lost")


@dataclass(slots=True)
class RequestBatch:
    """Requests that run in order on the owner of ``slot``, or on any node if it is None."""

    slot: int | None
    steps: list[Step]
    together: bool = False  #: as a transaction
    names: Sequence[Name] = ()  #: what it changes


class IncompatibleTarget(Failure):
    """The target can never accept this data."""


def is_temporary(answer: Answer) -> bool:
    """Whether an error is temporary, such as a failed node or a moved slot."""
    if isinstance(answer, Failure):
        return True
    return error_in(answer).partition(" ")[0] in _PASSING


def error_in(answer: Answer) -> str:
    """The error in a result, if any."""
    if isinstance(answer, Failure):
        return answer.message
    for reply in answer:
        for one in reply if isinstance(reply, list) else (reply,):
            if isinstance(one, ReplyError):
                return one.text
    return ""


def is_sound(answer: Answer) -> TypeGuard[list[Reply]]:
    """Whether a result has replies, and no error among them."""
    return not error_in(answer)


def answer_of(replies: Sequence[Reply | Failure]) -> Answer:
    """The result that consists of these replies of ``send_encoded``."""
    failures = [reply for reply in replies if isinstance(reply, Failure)]
    return failures[0] if failures else [reply for reply in replies if not isinstance(reply, Failure)]


def _replies_in(answer: Answer, command: str, place: object) -> list[Reply]:
    """Raises Failure for an error."""
    if is_sound(answer):
        return answer
    raise Failure(f"{place} answered {command} with: {error_in(answer)}")


def _of_transaction(replies: list[Reply], places: list[int]) -> Answer:
    """The replies to the steps of a transaction, whose EXEC is the last of ``places``; errors if it was refused."""
    *steps, end = places
    done = replies[end]
    if not isinstance(done, list):
        return [replies[at] for at in places]
    first = end - len(done)  # a SELECT between them has a reply, too
    return [done[at - first] for at in steps]


@dataclass(slots=True)
class _Line:
    """A connection, its selected database if that is certain, and the databases known to exist."""

    client: Client
    stack: AsyncExitStack
    database: int | None = 0
    databases: set[int] = field(default_factory=lambda: {0})


async def spare_idle_times(source: Client) -> None:
    """Keep a connection's reads from changing which keys a server evicts. Redis 7.0 cannot do that. A node serves
    such a connection without its fast path, so it is asked only if it evicts by use. Raises Failure."""
    facts = parse_info(text_of(await source.call("INFO")))
    if "shardkv_version" not in facts or facts.get("maxmemory_policy", "").endswith(("lru", "lfu")):
        await source.call("CLIENT", "NO-TOUCH", "ON")


async def _select(line: _Line, database: int) -> None:
    """Raises Failure."""
    if isinstance(reply := await line.client.call("SELECT", database), ReplyError):
        place = line.client.address
        if is_temporary([reply]):
            raise Failure(f"{place} answered SELECT with: {reply.text}")
        raise IncompatibleTarget(f"{place} has no database {database}, in which the source has keys: {reply.text}")
    line.databases.add(database)
    line.database = database


@dataclass(slots=True)
class Servers:
    """One server or the primaries of a cluster, as one task reaches them. ``clustered``: keys have slots there."""

    address: Address
    access: Access
    clustered: bool
    places: list[Address]  #: its primaries with slots
    owners: dict[int, Address] = field(default_factory=dict)  #: by slot
    packing: Packing = field(default=Packing.of(Config()), kw_only=True)  #: the form of the values that it reads
    members: list[Address] = field(default_factory=list, kw_only=True)  #: all nodes of a cluster
    lost_connections: int = field(default=0, kw_only=True)  #: another server may answer after each
    is_source: bool = field(default=False, kw_only=True)  #: reading a key there must not count as a use of it
    read_limit: ReadLimit = field(default_factory=ReadLimit, init=False)
    memory_asked_at: float = field(default=-inf, init=False)  #: on trio's clock
    tells_sizes: bool = field(default=True, init=False)  #: it has not refused MEMORY USAGE
    _lines: dict[Address, _Line] = field(default_factory=dict)

    async def send(self, batches: Sequence[RequestBatch]) -> list[Answer]:
        """Send the batches, in order per node and to all nodes concurrently. Each result has a reply per step, or is a
        Failure if the outcome is unknown."""
        answers: list[Answer] = [[] for _ in batches]
        heaps: dict[Address, list[int]] = defaultdict(list)
        for at, batch in enumerate(batches):
            place = self.owners.get(batch.slot or 0) if self.clustered else self.address
            if place is None:
                answers[at] = Failure(f"slot {batch.slot} is not covered")
            else:
                heaps[place].append(at)

        async def deliver(place: Address) -> None:
            chosen = heaps[place]
            try:
                replies = await self._deliver(place, [batches[at] for at in chosen])
            except IncompatibleTarget:
                raise
            except Failure as failure:
                await self._drop(place)
                replies = [failure] * len(chosen)
            for at, reply in zip(chosen, replies, strict=True):
                answers[at] = reply

        if len(heaps) == 1:
            await deliver(*heaps)
        else:
            async with trio.open_nursery() as nursery:
                for place in heaps:
                    nursery.start_soon(deliver, place)
        return answers

    async def _deliver(self, place: Address, batches: Sequence[RequestBatch]) -> list[Answer]:
        line = await self._line(place)
        for database in {database for batch in batches for database, _ in batch.steps} - line.databases:
            await _select(line, database)
        requests: list[Sequence[bytes]] = []
        wanted: list[list[int]] = []
        for batch in batches:
            places: list[int] = []
            for database, words in batch.steps:
                if database != line.database:
                    requests.append((b"SELECT", b"%d" % database))
                    line.database = database
                if batch.together and not places:
                    requests.append((b"MULTI",))
                places.append(len(requests))
                requests.append(words)
            if batch.together:
                places.append(len(requests))
                requests.append((b"EXEC",))
                if any(database != line.database for database, _ in batch.steps):
                    line.database = None  # a transaction that is refused selects nothing
            wanted.append(places)
        replies = await line.client.many(requests, PORTION)
        return [
            _of_transaction(replies, places) if batch.together else [replies[at] for at in places]
            for batch, places in zip(batches, wanted, strict=True)
        ]

    async def send_encoded(
        self, database: int, keys: list[bytes], requests: list[bytes], count: int
    ) -> list[list[Any]]:
        """Send so many encoded requests for each key to its owner. Returns a list of all keys' first replies, one of
        their second replies, and so on. A Failure stands for a reply that is unknown."""
        places = list(map(self.owners.get, map(key_slot, keys))) if self.clustered else [self.address]
        # A cluster's snapshot is in the order of its slots, so most portions have one owner.
        if places and (only := places[0]) is not None and all(map(is_, places, repeat(only))):
            replies = await self._exchange(only, database, requests, count)
            return [replies[first::count] for first in range(count)]
        columns: list[list[Any]] = [[None] * len(keys) for _ in range(count)]
        heaps: dict[int, list[int]] = defaultdict(list)
        for at, identity in enumerate(map(id, places)):  # An address is slow to hash, and each owner has one.
            heaps[identity].append(at)

        async def deliver(chosen: list[int]) -> None:
            if (place := places[chosen[0]]) is None:
                replies = [Failure(f"slot {key_slot(keys[chosen[0]])} is not covered")] * (count * len(chosen))
            else:
                replies = await self._exchange(place, database, [requests[at] for at in chosen], count)
            for first, column in enumerate(columns):
                for at, reply in zip(chosen, replies[first::count], strict=True):
                    column[at] = reply

        async with trio.open_nursery() as nursery:
            for chosen in heaps.values():
                nursery.start_soon(deliver, chosen)
        return columns

    async def _exchange(self, place: Address, database: int, requests: list[bytes], count: int) -> list[Any]:
        if not requests:
            return []
        try:
            line = await self._line(place)
            if line.database != database:
                await _select(line, database)
            return await line.client.exchange(b"".join(requests), count * len(requests))
        except IncompatibleTarget:
            raise
        except Failure as failure:
            await self._drop(place)
            return [failure] * (count * len(requests))

    async def _line(self, place: Address) -> _Line:
        line = self._lines.get(place)
        if line is None:
            stack = AsyncExitStack()
            line = self._lines[place] = _Line(await stack.enter_async_context(connect(place, self.access)), stack)
            if self.is_source:
                await spare_idle_times(line.client)
        return line

    async def _drop(self, place: Address) -> None:
        line = self._lines.pop(place, None)
        if line is not None:
            self.lost_connections += 1
            await line.stack.aclose()

    async def everywhere(self, steps: Sequence[Step]) -> list[Answer]:
        """Send the same requests to every primary."""
        return [await self.send_to(place, steps) for place in self.places]

    async def send_to(self, place: Address, steps: Sequence[Step]) -> Answer:
        """Send requests to one primary."""
        try:
            (answer,) = await self._deliver(place, [RequestBatch(None, list(steps))])
        except Failure as failure:
            await self._drop(place)
            return failure
        return answer

    async def refresh_topology(self) -> None:
        """Refresh the slot map. The old one is kept if the cluster is unreachable."""
        self.members = self.members[1:] + self.members[:1]  # the node that was asked last time may be cut off
        for place in self.members:
            with suppress(Failure), trio.move_on_after(VIEW_SECONDS):
                view = await members_of(place, self.access)
                if owners := tuple(AnsweringNode(line, line.address, view) for line in view if line.slots):
                    self.learn(Survey(place, owners))
                    return

    def learn(self, seen: Survey) -> None:
        """Set the slot map."""
        heads = primaries_of(seen)
        self.places = sorted(node.address for node in heads)
        self.owners = {slot: node.address for node in heads for slot in slots_of(node)}
        members = [line.address for line in heads[0].view or ()]
        if set(members) != set(self.members):
            self.members = members

    async def databases_at(self, place: Address) -> list[int]:
        """The databases in which a primary has keys. Raises Failure."""
        answer = await self.send_to(place, [(0, [b"INFO", b"keyspace"])])
        return sorted(keys_by_database(text_of(_replies_in(answer, "INFO", place)[0])))

    async def scan(self, place: Address, cursor: bytes, database: int) -> tuple[bytes, list[bytes]]:
        """A page of the keys that one primary has. Raises Failure."""
        answer = await self.send_to(place, [(database, [b"SCAN", cursor, b"COUNT", b"%d" % SCAN_COUNT])])
        return page_in(answer, place)

    async def aclose(self) -> None:
        """End all connections."""
        for place in list(self._lines):
            await self._drop(place)


def text_of(reply: Reply) -> str:
    """The reply of INFO or CLUSTER NODES."""
    return reply.decode("utf-8", "replace") if isinstance(reply, bytes) else ""


def ids_of(info: str, nodes: str = "") -> set[str]:
    """What identifies a server, from its INFO and CLUSTER NODES. Some of it stays through a restart or a failover."""
    facts = parse_info(info)
    ids = {facts.get(name, "") for name in ("run_id", "master_replid", "master_replid2")}
    return {each for each in ids if each.strip("0")} | {line.id for line in parse_nodes(nodes)}


def page_in(answer: Answer, place: object) -> tuple[bytes, list[bytes]]:
    """The cursor and the keys that SCAN has answered. Raises Failure."""
    cursor, keys = _replies_in(answer, "SCAN", place)[0]  # type: ignore[misc]  # as SCAN answers
    return cursor, keys  # type: ignore[return-value]  # as above


def _packing_for(facts: Mapping[str, str]) -> Packing:
    is_valkey = "valkey_version" in facts
    numbers = re.findall(r"\d+", facts.get("valkey_version" if is_valkey else "redis_version", ""))
    is_older = tuple(map(int, numbers[:2])) < ((9, 1) if is_valkey else (8, 8))
    return Packing.of(Config(), valkey=is_valkey, long_back_lengths=is_older)


async def reach(address: Address, access: Access) -> Servers:
    """Inspect the target. Raises Failure if it cannot accept data."""
    async with connect(address, access) as client:
        facts = parse_info(await client.text("INFO"))
    target = Servers(address, access, facts.get("cluster_enabled") == "1", [address])
    target.packing = _packing_for(facts)
    if target.clustered:
        target.learn(await survey_owners(address, access))
    elif facts.get("role") == "slave":
        raise Unchanged(f"{address} is a replica: import into its primary")
    return target


def keys_by_database(text: str) -> dict[int, int]:
    """How many keys there are in each database, as INFO has it."""
    return key_counts(parse_info(text))
