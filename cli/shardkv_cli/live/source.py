"""What is to be imported: a server, or each primary of a cluster."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from ..access import Access
from ..address import Address
from ..client import Client, connect
from ..cluster.change_options import look, primaries_of
from ..cluster.survey import survey
from ..cluster.view import parse_info
from ..exits import Failure
from ..render import show
from .position import Ranges
from .servers import keys_by_database

#: The first version that has PEXPIRETIME and always replicates scripts by their effects.
OLDEST = (7, 0)


@dataclass(slots=True)
class Shard:
    """One source primary, whose node may change by failover. ``slots`` is empty for a standalone server."""

    address: Address
    slots: Ranges
    known: Sequence[Address]  #: the nodes to ask for the current primary
    access: Access
    histories: frozenset[str] = frozenset()  #: its replication ids
    _dialled: bool = False

    @property
    def scope(self) -> frozenset[int] | None:
        """The slots one by one; None for a standalone server."""
        if not self.slots:
            return None
        return frozenset(slot for first, last in self.slots for slot in range(first, last + 1))

    async def find(self) -> Address:
        """The primary's current address. Raises Failure."""
        if not self.slots or not self._dialled:
            self._dialled = True
            return self.address
        for place in self.known:
            try:
                seen = await survey(place, self.access)
            except Failure:
                continue
            for node in primaries_of(seen):
                if "fail" not in node.line.flags and node.line.slots == self.slots:
                    self.address = node.address
                    return node.address
        raise Failure(
            f"no primary has the slots that {self.address} had: a failover is in progress, or they have moved"
        )


@dataclass(frozen=True, slots=True)
class Source:
    """The source as it was when the import began."""

    shards: tuple[Shard, ...]
    version: str
    keys: dict[int, int]  #: by database
    runs: frozenset[str]  #: run ids of its primaries


async def refuse_watched(client: Client) -> None:
    """Raises Failure if a Sentinel watches this primary. A pause of its writes also holds up the Sentinels' pings, so
    they would promote a replica, which takes writes that the target never gets."""
    if parse_info(await client.text("INFO", "stats")).get("pubsub_channels") == "0":
        return
    channels = await client.call("PUBSUB", "CHANNELS", "__sentinel__:hello")
    if not isinstance(channels, list):
        show(f"Warning: {client.address} refuses PUBSUB CHANNELS. Make sure that no Sentinel watches it.", err=True)
    elif channels:
        raise Failure(
            f"a Sentinel watches {client.address}, and would fail over while its writes are paused: stop all Sentinels "
            "first, and run the same command again"
        )


async def examine(address: Address, access: Access) -> Source:
    """Inspect the source. Raises Failure if it cannot be replicated."""
    async with connect(address, access) as client:
        facts = parse_info(await client.text("INFO"))
    version = facts.get("redis_version", "0")
    if tuple(int(part) for part in version.split(".")[:2] if part.isdigit()) < OLDEST:
        raise Failure(f"{address} runs version {version}: only 7.0 and later can be followed; see import --from")
    if facts.get("cluster_enabled") != "1":
        shards = [Shard(address, (), (address,), access)]
    else:
        seen = await look(address, access)
        known = tuple(node.address for node in seen.nodes if node.failure is None)
        shards = [Shard(node.address, node.line.slots, known, access) for node in primaries_of(seen) if node.line.slots]
        if not shards:
            raise Failure(f"{address} is part of a cluster that serves no slots")
    keys: dict[int, int] = {}
    runs = set()
    for shard in shards:
        async with connect(shard.address, access) as client:
            text = await client.text("INFO")
        facts = parse_info(text)
        runs.add(facts.get("run_id", ""))
        shard.histories = frozenset((facts.get("master_replid", ""), facts.get("master_replid2", "")))
        for database, count in keys_by_database(text).items():
            keys[database] = keys.get(database, 0) + count
    return Source(tuple(shards), version, keys, frozenset(runs))
