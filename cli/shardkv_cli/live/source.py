"""What is to be imported: a server, or each primary of a cluster."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

import trio

from ..access import Access
from ..address import Address
from ..client import Client, connect
from ..exits import Failure
from ..render import show
from ..slots import show_ranges, to_ranges
from ..survey.owners import members_of, survey_owners
from ..survey.view import NodeLine, parse_info
from .position import Ranges
from .servers import VIEW_SECONDS, keys_by_database

#: The first version that has PEXPIRETIME and always replicates scripts by their effects.
OLDEST = (7, 0)


class SlotsMoved(Failure):
    """The source is being resharded, which an import cannot follow."""


def _slots_in(ranges: Ranges) -> frozenset[int]:
    return frozenset(slot for first, last in ranges for slot in range(first, last + 1))


def owner_in(view: Sequence[NodeLine], slots: frozenset[int]) -> NodeLine | None:
    """The primary that has exactly these slots, or None if they have no owner. Raises SlotsMoved."""
    owner = max(view, key=lambda line: len(slots & _slots_in(line.slots)))
    owned = _slots_in(owner.slots)
    if slots.isdisjoint(owned):
        return None
    if moved := (slots ^ owned).union(slot for slot, _ in (*owner.migrating, *owner.importing)):
        raise SlotsMoved(
            f"slots {show_ranges(to_ranges(moved))} of the source have moved or are moving; the target keeps their "
            "keys, but gets no more writes. When resharding has finished, run the import again"
        )
    return owner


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
        return _slots_in(self.slots) or None

    async def find(self) -> Address:
        """The primary's current address. Raises Failure."""
        if not self.slots or not self._dialled:
            self._dialled = True
            return self.address
        self.known = [*self.known[1:], self.known[0]]  # the node that was asked last time may be cut off
        for place in self.known:
            view: Sequence[NodeLine] = ()
            with suppress(Failure), trio.move_on_after(VIEW_SECONDS):
                view = await members_of(place, self.access)
            owner = owner_in(view, _slots_in(self.slots)) if view else None
            if owner is not None and "fail" not in owner.flags:
                self.address = owner.address
                return owner.address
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
            "first, and ask for the cutover again"
        )


async def inspect_source(address: Address, access: Access) -> Source:
    """Inspect the source. Raises Failure if it cannot be replicated."""
    async with connect(address, access) as client:
        facts = parse_info(await client.text("INFO"))
    version = facts.get("redis_version", "0")
    if tuple(int(part) for part in version.split(".")[:2] if part.isdigit()) < OLDEST:
        raise Failure(f"{address} runs version {version}: only 7.0 and later can be followed; see import --from")
    if facts.get("cluster_enabled") != "1":
        shards = [Shard(address, (), (address,), access)]
    else:
        owners = (await survey_owners(address, access)).nodes
        known = tuple(line.address for line in owners[0].view or ())
        shards = [Shard(node.address, node.line.slots, known, access) for node in owners]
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
