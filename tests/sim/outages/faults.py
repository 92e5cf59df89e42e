"""What can happen to a host. Each function starts a fault, and returns for how many seconds it goes on.

A fault that returns 0 is either over at once, or leaves the host in its new state for good.
"""

from __future__ import annotations

from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.outages.world import HOSTS


def _others(name):
    return [other for other in HOSTS if other != name]


def _start(world, name):
    if name not in world.up():
        world.restart(name)


# ---- the process


def crash(world, name):
    world.crash(name)
    return 0


def crash_while_sending(world, name):
    """A primary's last write reaches only one of its replicas."""
    if name in world.serving(0):
        world.write_to_one_replica(name, _others(name)[-1])
    return crash(world, name)


def restart(world, name):
    world.crash(name)
    world.after(0.5, _start, world, name)
    return 0.5


def stall(world, name):
    """The host stands still for longer than a primary waits for a replica, but not for as long as a lease lasts."""
    world.freeze(name, 0.55 * NODE_TIMEOUT)
    return 0.55 * NODE_TIMEOUT


def stall_for_long(world, name):
    world.freeze(name, 1.1 * NODE_TIMEOUT)
    return 1.1 * NODE_TIMEOUT


def run_slow_request(world, name):
    world.compute(name, 1.5 * NODE_TIMEOUT)
    return 1.5 * NODE_TIMEOUT


def lack_cpu(world, name):
    world.seconds_per_message[name] = 0.015
    return 0


# ---- the disk


def lose_data(world, name):
    world.cut_aof(name, 0)
    return restart(world, name)


def lose_disk(world, name):
    """The node comes back without its nodes.conf too, and so with another ID."""
    seconds = lose_data(world, name)
    world.wipe(name)
    return seconds


def slow_down_disk(world, name):
    host = world.hosts[name]
    host.disk_seconds = 1.2 * NODE_TIMEOUT
    world.after(0.5 * NODE_TIMEOUT, setattr, host, "disk_seconds", 0.004)
    return 1.7 * NODE_TIMEOUT


# ---- the network


def vanish(world, name):
    world.partition([name], _others(name))
    return 0


def lose_incoming_packets(world, name):
    world.cut(_others(name), [name])
    return 0


def lose_outgoing_packets(world, name):
    world.cut([name], _others(name))
    return 0


def lose_one_peer(world, name):
    world.partition([name], _others(name)[:1])
    return 0


def lose_some_packets(world, name):
    world.drops = lambda *ends_and_message: name in ends_and_message[:2] and world.rng.random() < 0.5
    world.after(NODE_TIMEOUT, setattr, world, "drops", None)
    return NODE_TIMEOUT


def lose_data_port(world, name):
    world.without_data_port.add(name)
    return 0


def forget_dialled_links(world, name):
    """A firewall forgets the bus links that this host has dialled. New connections work."""
    world.dead_links.update(link for number, link in world.hosts[name].links.items() if number > 0)
    return 0


def forget_streams(world, name):
    world.dead_streams.update(each for each, store in world.stores.items() if name in (each, store.linked))
    return 0


def forget_connections(world, name):
    world.dead_links.update(world.hosts[name].links.values())
    return forget_streams(world, name)


# ---- all hosts


def split_network(world, _):
    world.partition(*([name] for name in HOSTS))
    world.after(1.5 * NODE_TIMEOUT, world.cuts.clear)
    return 1.5 * NODE_TIMEOUT


def forget_all_connections(world, _):
    return max(forget_connections(world, name) for name in HOSTS)


def stall_all(world, _):
    """All disks stand still, as for a snapshot of the volumes."""
    return max(stall_for_long(world, name) for name in HOSTS)


OF_ONE_HOST = (
    *(crash, crash_while_sending, restart, stall, stall_for_long, run_slow_request, lack_cpu),
    *(lose_data, lose_disk, slow_down_disk),
    *(vanish, lose_incoming_packets, lose_outgoing_packets, lose_one_peer, lose_some_packets),
    *(lose_data_port, forget_dialled_links, forget_streams, forget_connections),
)
#: After one of these faults, the other hosts never hear of the node again.
FINAL = (crash, crash_while_sending, lose_disk, vanish)
OF_ALL_HOSTS = (split_network, forget_all_connections, stall_all)
#: With quorum durability, one of these faults alone must cause neither an error nor a failover.
HARMLESS = (stall, run_slow_request, lack_cpu, slow_down_disk, forget_streams, stall_all)
