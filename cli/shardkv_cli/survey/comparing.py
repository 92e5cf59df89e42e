"""Compares the data of one primary with those of its replicas. ``shardkv.replication.comparison`` has the idea."""

import secrets
from collections import deque
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Final

import trio

from shardkv.errors import ReplyError
from shardkv.keyspace.slots import SLOT_BITS, SLOT_MASK
from shardkv.replication.comparison import END, HASH_BITS, STEP_SECONDS, Answer, Topic
from shardkv.values.corruption import Malformed

from ..access import Access
from ..address import Address
from ..client import Client, Reply, connect
from ..exits import Failure
from ..server_texts import Error, says
from ..waiting import within

#: For each replica, the differing keys that are named, and the differing slots in which they are looked for.
KEYS_NAMED: Final = 10
#: The shortest and the longest pause in the wait for a replica's answer.
_PAUSES: Final = (STEP_SECONDS / 2, 0.05)
#: The questions that the replicas may still owe an answer to, if they are near. More would delay their clients.
_AHEAD: Final = 1
_AHEAD_MAX: Final = 64


@dataclass(slots=True)
class Result:
    """How a replica differs from its primary. ``failure`` is the reason why the comparison is incomplete."""

    primary: Address
    replica: Address
    counts: dict[int, tuple[int, int]] = field(default_factory=dict)  #: by database: the primary's and the replica's
    definitions: list[bytes] = field(default_factory=list)
    slots: set[int] = field(default_factory=set)
    keys: list[tuple[int, bytes]] = field(default_factory=list)  #: some that differ, each with its database
    too_large: list[bytes] = field(default_factory=list)  #: the keys whose elements were not compared
    failure: str = ""

    @property
    def differs(self) -> bool:
        """Whether a difference was found."""
        return bool(self.counts or self.definitions or self.slots)


@dataclass(slots=True)
class _Replica:
    """A replica during a comparison."""

    client: Client
    result: Result
    answers: deque[Answer] = field(default_factory=deque)  #: fetched, and not yet compared
    unvisited: list[tuple[int, int]] = field(default_factory=list)  #: the ranges that it has left for later
    differing: list[int] = field(default_factory=list)  #: the first few differing slots, with their databases


async def compare_shard(
    primary: Address,
    replicas: Sequence[Address],
    access: Access,
    *,
    data: bool,
    progress: Callable[[int, int], None] = lambda done, total: None,
) -> list[Result]:
    """Compare the numbers of keys, and with ``data`` everything. ``progress`` gets the keys that are done, and their
    total. No failure is raised."""
    results = [Result(primary, replica) for replica in replicas]
    async with AsyncExitStack() as stack:
        try:
            comparison = _Comparison(await stack.enter_async_context(connect(primary, access)), access.timeout)
            for result in results:
                async with _failing_alone(result):
                    await comparison.add(await stack.enter_async_context(connect(result.replica, access)), result)
            total = await comparison.compare_counts()
            if data:
                await comparison.compare_definitions()
                await comparison.compare_keys(lambda done: progress(done, max(total, done + 1)))
                progress(total, total)
        except Failure as failure:
            for result in results:
                result.failure = result.failure or failure.message
    return results


@asynccontextmanager
async def _failing_alone(result: Result) -> AsyncIterator[None]:
    """A failure ends the comparison with this replica only."""
    try:
        yield
    except Failure as failure:
        result.failure = failure.message


class _Comparison:
    """The connections of one comparison. The methods raise Failure if the primary fails."""

    def __init__(self, primary: Client, timeout: float) -> None:
        self._primary = primary
        self._timeout = timeout
        self._name = secrets.token_hex(8)
        self._all: list[_Replica] = []
        self._ahead = _AHEAD

    @property
    def _replicas(self) -> list[_Replica]:
        return [replica for replica in self._all if not replica.result.failure]

    async def add(self, client: Client, result: Result) -> None:
        """Have a replica answer the questions of this comparison from now on."""
        replica, began = _Replica(client, result), trio.current_time()
        await self._fetch(replica)
        # While the answer of a distant replica is on its way, the primary can answer further questions.
        self._ahead = max(self._ahead, min(_AHEAD_MAX, int((trio.current_time() - began) / STEP_SECONDS)))
        self._all.append(replica)

    async def compare_counts(self) -> int:
        """Compare the number of keys in each database, and return the primary's total."""
        if not self._replicas:
            return 0
        own = await self._ask(Topic.COUNTS)
        for replica, other in await self._answers(own):
            for database in _differing(own, other):
                replica.result.counts[int(database)] = own.values.get(database, 0), other.values.get(database, 0)
        return sum(own.values.values())

    async def compare_definitions(self) -> None:
        """Compare the function libraries and the search definitions."""
        if self._replicas:
            own = await self._ask(Topic.DEFINITIONS)
            for replica, other in await self._answers(own):
                replica.result.definitions = [name for name in _differing(own, other) if isinstance(name, bytes)]

    async def compare_keys(self, progress: Callable[[int], None]) -> None:
        """Compare all keys slot by slot, and then look for some differing keys."""
        await self._compare_slots(0, END, self._all, progress)
        for replica in self._all:
            while replica.unvisited and not replica.result.failure:
                await self._compare_slots(*replica.unvisited.pop(), [replica], lambda done: None)
            for slot in replica.differing:
                await self._name_keys(replica, slot)

    async def _compare_slots(
        self, start: int, end: int, concerned: list[_Replica], progress: Callable[[int], None]
    ) -> None:
        asked: deque[tuple[int, Answer]] = deque()
        done = 0
        while self._replicas and (start < end or asked):
            if start < end:
                asked.append((start, await self._ask(Topic.SLOTS, start, end)))
                start = asked[-1][1].end
            if start >= end or len(asked) > self._ahead:
                first, own = asked.popleft()
                for replica, other in await self._answers(own):
                    if replica in concerned:
                        _note_slots(replica, first, own, other)
                progress(done := done + own.keys)

    async def _name_keys(self, replica: _Replica, slot: int) -> None:
        """Find keys that differ in a slot of one database. Clients may have overwritten them by now."""
        start, end, named = slot << HASH_BITS, slot + 1 << HASH_BITS, replica.result.keys
        while start < end and len(named) < KEYS_NAMED and not replica.result.failure:
            own = await self._ask(Topic.KEYS, start, end)
            start = own.end
            for each, other in await self._answers(own):
                if each is replica:
                    # A replica that has stopped early may have the primary's other keys too.
                    keys = [key for key in _differing(own, other) if other.end >= own.end or key in other.values]
                    named += [(slot >> SLOT_BITS, key) for key in keys if isinstance(key, bytes)]
        del named[KEYS_NAMED:]

    async def _ask(self, topic: Topic, start: int = 0, end: int = END) -> Answer:
        return _unpack(self._primary, await _call(self._primary, self._name, topic.value, start, end))

    async def _answers(self, own: Answer) -> list[tuple[_Replica, Answer]]:
        """The answer of each replica to the oldest open question, to which the primary has given ``own``."""
        for replica in self._replicas:
            async with _failing_alone(replica.result):
                if not (replica.answers or await within(self._timeout, partial(self._fetch, replica), _PAUSES)):
                    raise Failure(
                        f"{replica.client.address} did not reach its primary's offset within {self._timeout:g} s"
                    )
                if replica.answers[0].offset != own.offset:
                    raise Failure(f"{replica.client.address} has had a full sync meanwhile")
        return [(replica, replica.answers.popleft()) for replica in self._replicas]

    async def _fetch(self, replica: _Replica) -> bool:
        """Fetch a replica's new answers, and return whether it had any."""
        reply = await _call(replica.client, self._name)
        replica.answers += [_unpack(replica.client, each) for each in (reply if isinstance(reply, list) else [reply])]
        return bool(reply)


def _note_slots(replica: _Replica, start: int, own: Answer, other: Answer) -> None:
    """Compare two answers about the slots from ``start`` on."""
    slots = [int(slot) for slot in _differing(own, other)]
    if other.end < own.end:  # the replica has stopped early, because it has many more keys
        last = other.end >> HASH_BITS
        slots = [slot for slot in slots if slot < last]
        if last == start >> HASH_BITS:  # it has them in that slot alone
            slots, last = [last], last + 1
        if last << HASH_BITS < own.end:
            replica.unvisited.append((last << HASH_BITS, own.end))
    replica.result.too_large += own.too_large
    replica.result.slots.update(slot & SLOT_MASK for slot in slots)
    replica.differing = list(dict.fromkeys([*replica.differing, *slots]))[:KEYS_NAMED]


def _differing(own: Answer, other: Answer) -> list[int | bytes]:
    return [] if own.values == other.values else sorted({key for key, _ in own.values.items() ^ other.values.items()})


async def _call(client: Client, *words: str | int | bytes) -> Reply:
    reply = await client.call("REPLCOMPARE", *words)
    if not isinstance(reply, ReplyError):
        return reply
    if says(reply, Error.UNKNOWN_COMMAND):
        raise Failure(f"{client.address} cannot be compared, because it does not know REPLCOMPARE")
    raise Failure(f"{client.address} answered: {reply.text}")


def _unpack(client: Client, reply: Reply) -> Answer:
    try:
        return Answer.unpack(reply if isinstance(reply, bytes) else b"")
    except Malformed as malformed:
        raise Failure(f"{client.address} sent an {malformed}") from None
