"""Whole hosts fail around handovers of slots, more slots move without them, and they return with their old files."""

import time
from random import Random

from shardkv.cluster.topology.nodes import SLOTS
from tests.faults.storm import Storm
from tests.faults.world import NODE_TIMEOUT_MS, TAGS
from tests.support.processes import Server, wait_for
from tests.support.wire_replies import Refusal

from .clients import Workload
from .run import RECOVERY, let_clients_work


def lose_hosts_around_handovers(seconds: float, storm: Storm, load: Workload) -> None:
    """Run rounds for this long, and at least one."""
    while not storm.counted or load.now() < seconds:
        let_clients_work(load)
        _lose_a_host(storm, load)
    let_clients_work(load)


def _lose_a_host(storm: Storm, load: Workload) -> None:
    world, rng = load.world, storm.rng
    wait_for(lambda: all(map(_is_ready, world.servers)), RECOVERY, "every copy could take over")
    slot, source, target = wait_for(lambda: _begin_move(world.servers, rng), RECOVERY, "a slot begins to move")
    has_moved = _gets_slot(target, slot, within=rng.choice([rng.uniform(0, 0.1), 5, 5]))
    host = world.side_of(rng.choice([source, target, target]))
    lost = [server for server in world.servers if world.side_of(server) == host]
    for server in lost:
        server.pause()  # Killing one node takes a moment, in which the others must not go on.
    for server in lost:
        server.kill()
    storm.count(f"host killed {'just after' if has_moved else 'during'} a handover")
    rest = [server for server in world.servers if server not in lost]
    for _ in range(rng.choice([0, 1, 1, 2])):
        wait_for(lambda: world.settled(but=lost), RECOVERY, "the other hosts serve")
        slot, _, target = wait_for(lambda: _begin_move(rest, rng), RECOVERY, "a slot begins to move without that host")
        storm.count("slot moved without a host" if _gets_slot(target, slot, within=10) else "move given up")
    for server in lost:
        slow = rng.sample(rest, rng.choice([0, len(rest) - 1]))  # It must not matter whom the node hears first.
        for other in slow:
            other.pause()
        world.start(server)
        time.sleep(rng.uniform(0, NODE_TIMEOUT_MS / 4000))
        for other in slow:
            other.resume()


def _is_ready(server: Server) -> bool:
    with server.client() as client:
        return b"shardkv_not_ready:\r\n" in client.must("INFO")


def _owners(server: Server) -> list[tuple[range, int, bytes]]:
    """The slots, port and ID of each owner, as a node sees them."""
    with server.client() as client:
        return [(range(row[0], row[1] + 1), row[2][1], row[2][2]) for row in client.must("CLUSTER", "SLOTS")]


def _begin_move(servers: list[Server], rng: Random) -> tuple[int, Server, Server] | None:
    """Return the slot, its source and its target, unless the cluster cannot move it now."""
    by_port, owners = {server.port: server for server in servers}, _owners(rng.choice(servers))
    if sum(len(slots) for slots, port, _ in owners if port in by_port) < SLOTS:
        return None
    with servers[0].client() as client:
        slot = client.must("CLUSTER", "KEYSLOT", rng.choice(TAGS))
    source = next(port for slots, port, _ in owners if slot in slots)
    _, target, name = rng.choice([owner for owner in owners if owner[1] != source])
    with by_port[source].client() as client:
        reply = client("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", name)
    return None if isinstance(reply, Refusal) else (slot, by_port[source], by_port[target])


def _gets_slot(server: Server, slot: int, *, within: float) -> bool:
    end = time.monotonic() + within
    while not any(slot in slots and port == server.port for slots, port, _ in _owners(server)):
        if time.monotonic() > end:
            return False
    return True
