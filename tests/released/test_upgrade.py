"""Nodes of the last release live in one cluster with today's, as during a rolling upgrade."""

import json
from collections.abc import Iterable

import pytest

from shardkv import __version__
from tests.faults.load import Load
from tests.faults.stories import restart_one_by_one
from tests.faults.world import TAGS, World
from tests.released.content import READS, WRITES
from tests.released.module_content import MODULE_READS, MODULE_WRITES
from tests.released.released import LAST
from tests.released.routing import answered_by
from tests.support.formed_clusters import admin, redis_cli
from tests.support.processes import Node, Server, wait_for
from tests.wire.migration.filled_slots import all_there, fill

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: Milliseconds; starting a node on a busy machine keeps the others from answering for a while.
NODE_TIMEOUT = 5000
#: So many that a few slots in a row have some.
KEYS = 3000


def believes(server: Server) -> set[tuple[str, ...]]:
    """What a node thinks of all: ids, roles, whom they follow, and slots."""
    lines = answered_by([server], ("CLUSTER", "NODES")).decode().splitlines()
    told = [line.split() for line in lines]
    return {(words[0], words[2].removeprefix("myself,"), words[3], *words[8:]) for words in told}


def agree(world: World) -> bool:
    """Whether all six say the same, and each replica has what its primary has."""
    views = [believes(server) for server in world.servers]
    healthy = {flags for _, flags, *_ in views[0]} == {"master", "slave"}
    return healthy and len(views[0]) == 6 and all(view == views[0] for view in views) and world.settled()


def shard_of(world: World, tag: str) -> tuple[Server, Server]:
    """Primary and replica of a shard. One that has just come back is shown as soon as it has told how far it is."""
    wait_for(lambda: world.shard_of(tag), 30)
    return world.shard_of(tag)


def fail_over(world: World, tag: str, *, kill: bool) -> None:
    """The replica of a shard takes over, by order or since its primary has died; the old primary follows it."""
    primary, replica = shard_of(world, tag)
    if kill:
        with primary.client() as client:
            client.must("WAIT", 1, 10_000)
        primary.kill()
    else:
        assert answered_by([replica], ("CLUSTER", "FAILOVER")) == "OK"
    wait_for(lambda: world.is_primary(replica), 30, "the replica takes over")
    if kill:
        primary.start()
    wait_for(lambda: agree(world), 60, "the old primary follows")


def write_all(servers: Iterable[Server]) -> None:
    """Keys of all kinds, and their function on each node that takes one."""
    for words in WRITES:
        if words[0] != "FUNCTION":
            answered_by(servers, words)


def wrong_reads(servers: Iterable[Server]) -> list[object]:
    """The reads that do not find their key as a whole, once the key that lives for three seconds has expired."""
    wait_for(lambda: answered_by(servers, ("PTTL", "gone")) < 0, what="the key expires")
    replies = [(words, answered_by(servers, words)) for words, _ in READS if words[0] != "FCALL"]
    return [read for read in replies if read not in READS]


def upgrade(world: World, server: Server) -> None:
    """Start a node anew as today's."""
    server.program = Node.program
    server.restart()
    wait_for(lambda: agree(world), 60, "it is back")


def versions_in_status(world: World) -> set[str]:
    """The versions that ``shardkv-admin status`` reports."""
    status = json.loads(admin("status", f"127.0.0.1:{world.servers[0].port}", "--json"))
    return {node["version"] for node in status["nodes"]}


def versions_of(world: World, tag: str) -> list[str]:
    """What primary and replica of a shard run."""
    return ["new" if server.program == Node.program else "old" for server in shard_of(world, tag)]


def test_old_and_new_nodes_replicate_vote_and_move_slots_together() -> None:
    with World(LAST, cluster_node_timeout=NODE_TIMEOUT) as world:
        old, new, _ = TAGS
        for tag in (old, new):
            upgrade(world, shard_of(world, tag)[1])
        fail_over(world, new, kill=False)
        assert [versions_of(world, tag) for tag in TAGS] == [["old", "new"], ["new", "old"], ["old", "old"]]
        write_all(world.servers)
        fill(world.servers[0], KEYS)
        for tag in (old, new):
            fail_over(world, tag, kill=True)
            assert wrong_reads(world.servers) == []
            fail_over(world, tag, kill=False)
        (one, _), (two, _) = shard_of(world, old), shard_of(world, new)
        places = [f"{server.host}:{server.port}" for server in (one, two)]
        ids = [answered_by([server], ("CLUSTER", "MYID")).decode() for server in (one, two)]
        for giver, taker in [(0, 1), (1, 0)]:
            # Slots as a whole, and key by key.
            admin("reshard", places[0], "--from", places[giver], "--to", places[taker], "--slots", 1000, "--yes")
            wait_for(lambda: agree(world), 60, "the replicas know it too, or redis-cli refuses")
            ends = ["--cluster-from", ids[giver], "--cluster-to", ids[taker], "--cluster-slots", 50]
            redis_cli("--cluster", "reshard", places[0], *ends, "--cluster-yes")
            wait_for(lambda: agree(world), 60, "all know who has the slots")
            assert wrong_reads(world.servers) == []
            assert all_there(world.servers[0], KEYS)


def test_a_cluster_is_upgraded_node_by_node_and_no_write_is_lost() -> None:
    with World(LAST, cluster_node_timeout=NODE_TIMEOUT) as world:
        write_all(world.servers)
        for words in MODULE_WRITES:
            answered_by(world.servers, words)
        assert versions_in_status(world) == {LAST.version} != {__version__}
        for server in world.servers:
            server.program = Node.program  # from its next start on
        with Load(world.addresses, TAGS) as load:
            restart_one_by_one(world, load)
        wait_for(lambda: agree(world), 60)
        assert sum(load.lost().values()) == 0
        assert wrong_reads(world.servers) == []
        assert {words: answered_by(world.servers, words) for words, _ in MODULE_READS} == dict(MODULE_READS)
        assert versions_in_status(world) == {__version__}
