"""A cluster of shardkv, Redis or Valkey nodes that fails over and moves slots by that server's own commands."""

import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import combinations, cycle
from typing import Any

from .oracle import Valkey
from .processes import OptionValue, Server, wait_for
from .wire import Word

SLOTS = 16384
PATIENCE = 120
OPTIONS: dict[str, OptionValue] = {
    "cluster_enabled": "yes",
    "cluster_allow_replica_migration": "no",
    "save": "",
    "repl_diskless_sync_delay": 0,
}


def place(server: Server) -> str:
    return f"127.0.0.1:{server.port}"


def ask(server: Server, *words: Word) -> Any:
    with server.client() as client:
        return client.must(*words)


class AnyCluster:
    """The running nodes."""

    def __init__(self, nodes: list[Server]) -> None:
        self.nodes = nodes

    @property
    def primaries(self) -> list[Server]:
        return [node for node in self.nodes if not node.ended and ask(node, "ROLE")[0] == b"master"]

    def replica_of(self, primary: Server) -> Server:
        return next(node for node in self.nodes if ask(node, "ROLE")[2] == primary.port)

    def owner_of(self, slot: int) -> Server:
        port = next(port for first, last, port in _slot_map(self.primaries[0]) if first <= slot <= last)
        return next(node for node in self.nodes if node.port == port)

    def write(self, requests: Sequence[Sequence[Word]]) -> None:
        """Send all requests to every primary, so that each runs on the owner of its keys."""
        for node in self.primaries:
            with node.client() as client:
                client.pipeline(requests)

    def settle(self) -> None:
        """Wait until all nodes agree, and all replicas have their data."""

        def is_settled() -> bool:
            owners = _slot_map(self.nodes[0])
            ports = {port for _, _, port in owners}
            for node in self.nodes:
                assert _slot_map(node) == owners
                assert b"cluster_state:ok" in ask(node, "CLUSTER", "INFO")
                view = ask(node, "CLUSTER", "NODES")
                assert (b"fail" in view, b"handshake" in view) == (False, False)
                assert view.count(b"slave") == len(self.nodes) - len(ports)
                assert b"master_link_status:down" not in ask(node, "INFO", "replication")
            return {node.port for node in self.primaries} == ports

        wait_for(is_settled, PATIENCE)

    def fail_over(self, primary: Server, *, crash: bool = False) -> None:
        """Promote a primary's replica. With ``crash`` the primary is killed first, and restarted afterwards."""
        replica = self.replica_of(primary)
        if crash:
            primary.kill()

        def is_promoted() -> bool:
            if replica not in self.primaries:
                ask(replica, "CLUSTER", "FAILOVER", *["FORCE"] * crash)
                wait_for(lambda: replica in self.primaries, 10)
            return True

        wait_for(is_promoted, PATIENCE)
        if crash:
            primary.start()
        self.settle()

    def move(self, slot: int, *, atomic: bool) -> None:
        """Give a slot to another primary."""
        giver = self.owner_of(slot)
        taker = next(node for node in self.primaries if node is not giver)
        giver_id, taker_id = (ask(node, "CLUSTER", "MYID") for node in (giver, taker))
        if not atomic:
            ask(taker, "CLUSTER", "SETSLOT", slot, "IMPORTING", giver_id)
            ask(giver, "CLUSTER", "SETSLOT", slot, "MIGRATING", taker_id)
            while keys := ask(giver, "CLUSTER", "GETKEYSINSLOT", slot, 50):
                ask(giver, "MIGRATE", taker.host, taker.port, "", 0, 20_000, "REPLACE", "KEYS", *keys)
            for node in (taker, giver):
                ask(node, "CLUSTER", "SETSLOT", slot, "NODE", taker_id)
        elif isinstance(giver, Valkey):
            ask(giver, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", taker_id)
        else:
            ask(taker, "CLUSTER", "MIGRATION", "IMPORT", slot, slot)
        wait_for(lambda: self.owner_of(slot) is taker, PATIENCE, "the move")
        # A task outlasts the change of the owner by a moment, and until then the slot cannot move back.
        wait_for(lambda: not (_is_migrating(giver) or _is_migrating(taker)), PATIENCE, "the end of the migration")
        self.settle()


def _is_migrating(node: Server) -> bool:
    return bool(re.search(rb"cluster_slot_migration_active_tasks:[1-9]", ask(node, "CLUSTER", "INFO")))


def _slot_map(node: Server) -> list[tuple[int, int, int]]:
    return sorted((first, last, owner[1]) for first, last, owner, *_ in ask(node, "CLUSTER", "SLOTS"))


@contextmanager
def any_cluster(kind: type[Server], shards: int, replicas: int = 0, **options: OptionValue) -> Iterator[AnyCluster]:
    """A new cluster for the block."""
    with ExitStack() as running:
        nodes = [running.enter_context(kind(**OPTIONS | options)) for _ in range(shards * (1 + replicas))]
        for number, node in enumerate(nodes):
            ask(node, "CLUSTER", "SET-CONFIG-EPOCH", number + 1)
            if number < shards:
                ask(node, "CLUSTER", "ADDSLOTSRANGE", number * SLOTS // shards, (number + 1) * SLOTS // shards - 1)
        for node, other in combinations(nodes, 2):
            ask(node, "CLUSTER", "MEET", other.host, other.port)
        for node, primary in zip(nodes[shards:], cycle(nodes[:shards])):
            wait_for(partial(ask, node, "CLUSTER", "REPLICATE", ask(primary, "CLUSTER", "MYID")), PATIENCE)
        cluster = AnyCluster(nodes)
        cluster.settle()
        yield cluster
