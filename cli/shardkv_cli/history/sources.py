"""The nodes whose histories count, and the transfer of their files."""

from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import aclosing
from dataclasses import dataclass
from functools import reduce
from itertools import starmap
from operator import or_

from shardkv.cluster.topology.nodes import SLOTS, bitmap_of_range
from shardkv.errors import ReplyError
from shardkv.persist.aof.history import Period

from ..access import Access
from ..address import Address
from ..client import Client, Refused, all_or_first_failure, connect, each
from ..exits import Failure
from ..server_texts import Error, says
from ..survey.reports import AnsweringNode, Survey
from .scanning import Damaged, Scan, Write


class Unusable(Failure):
    """One AOF cannot be read, or is damaged. Another node may have the same time."""


@dataclass(frozen=True, slots=True)
class Source:
    """One AOF on a node. ``node`` is the node's ID, and empty outside a cluster."""

    address: Address
    node: str
    period: Period

    def unusable(self, file: str, reason: object) -> Unusable:
        """The error for one of its files."""
        return Unusable(f"{file} in the history of {self.address} is damaged: {reason}")

    async def chunks(self, client: Client, file: str) -> AsyncGenerator[bytes]:
        """The bytes of one of its files. Raises Failure."""
        offset = 0
        while True:
            try:
                chunk = await client.ask("AOFHISTORY", "READ", self.period.name, file, offset)
            except Refused as refusal:
                raise Unusable(refusal.message) from None
            if not isinstance(chunk, bytes) or not chunk:
                return
            offset += len(chunk)
            yield chunk

    async def scan[T](self, access: Access, select: Callable[[Write], Iterable[T]] | None = None) -> Scan[T]:
        """Read all its commands. Raises Failure."""
        scan = Scan(self.node, self.period, select)
        async with connect(self.address, access) as client:
            for file in self.period.files:
                try:
                    async with aclosing(self.chunks(client, file)) as chunks:
                        async for chunk in chunks:
                            if not scan.feed(chunk):
                                break
                    scan.end_file()
                except Damaged as damage:
                    raise self.unusable(file, damage) from None
                if scan.is_done:
                    break
        return scan


async def sources_on(address: Address, node: str, access: Access) -> list[Source]:
    """The AOFs of one node, the oldest first. Redis and earlier releases offer none. Raises Failure."""
    async with connect(address, access) as client:
        listed = await client.call("AOFHISTORY", "LIST")
    if says(listed, Error.UNKNOWN_COMMAND):
        return []
    if not isinstance(listed, list):
        reason = listed.text if isinstance(listed, ReplyError) else "its reply is no list"
        raise Failure(f"{address} does not list its history: {reason}")
    try:
        return [Source(address, node, Period.unpack(each)) for each in listed if isinstance(each, bytes)]
    except ValueError as error:
        raise Failure(f"{address} has listed a history that this release cannot read: {error}") from None


def slots_to_cover(seen: Survey | None) -> int:
    """The bitmap of the slots that a cluster serves. A standalone server has all."""
    ranges = [(0, SLOTS - 1)] if seen is None else [ends for node in seen.nodes for ends in node.line.slots]
    return reduce(or_, starmap(bitmap_of_range, ranges), 0)


def trusted_nodes(seen: Survey) -> list[AnsweringNode]:
    """The primaries, and then the replicas that follow them. Any other node may have writes that a failover has
    discarded, and not know that yet."""
    live = [node for node in seen.answering if node.is_live and node.own is not None]
    primaries = {
        node.line.id: node
        for node in live
        if node.line.is_primary and node.own and node.own.is_primary and not (node.is_unconfirmed or node.is_replaced)
    }
    replicas = [node for node in live if node.own and node.own.primary in primaries and node.linked]
    return [*primaries.values(), *replicas]


async def sources_in(seen: Survey, access: Access) -> list[Source]:
    """The AOFs of all trusted nodes, in their order. Raises Failure."""
    lists = await each(trusted_nodes(seen), lambda node: sources_on(node.address, node.line.id, access))
    return [source for sources in all_or_first_failure(lists) for source in sources]
