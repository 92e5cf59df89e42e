"""What can happen to a host. Each function starts a fault, and returns for how many seconds it goes on.

A fault that returns 0 is either over at once, or leaves the host in its new state for good.
"""

from functools import wraps

from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.outages.world import HOSTS


def _others(host):
    return [other for other in HOSTS if other != host]


def _sides(world, host):
    return world.nodes_on(host), world.nodes_on(*_others(host))


def _of_each_node(fault):
    """Turn the fault of one node into that of its host."""

    @wraps(fault)
    def strike(world, host):
        return max(fault(world, name) for name in world.nodes_on(host))

    return strike


def _start(world, name):
    if name not in world.up():
        world.restart(name)


# ---- the process


@_of_each_node
def crash(world, name):
    world.crash(name)
    return 0


def crash_beside_slow_disks(world, host):
    """All nodes of a host write their nodes.conf at once during a failover, so each write takes longer."""
    for node in world.hosts.values():
        node.disk_seconds = 0.05
    return crash(world, host)


def crash_while_sending(world, host):
    """A primary's last write reaches only one of its replicas."""
    for shard, name in enumerate(world.nodes_on(host)):
        if name in world.serving(world.keys[shard]):
            world.write_to_one_replica(name, world.node_of(shard, _others(host)[-1]))
    return crash(world, host)


@_of_each_node
def restart(world, name):
    world.crash(name)
    world.after(0.5, _start, world, name)
    return 0.5


@_of_each_node
def stall(world, name):
    """The host stands still for longer than a primary waits for a replica, but not for as long as a lease lasts."""
    world.freeze(name, 0.55 * NODE_TIMEOUT)
    return 0.55 * NODE_TIMEOUT


@_of_each_node
def stall_for_long(world, name):
    world.freeze(name, 1.1 * NODE_TIMEOUT)
    return 1.1 * NODE_TIMEOUT


@_of_each_node
def run_slow_request(world, name):
    world.compute(name, 1.5 * NODE_TIMEOUT)
    return 1.5 * NODE_TIMEOUT


@_of_each_node
def run_slow_requests(world, name):
    """A second series takes turns with the first."""
    world.compute_in_series(name, 1.25 * NODE_TIMEOUT, 3)
    world.series_ends[name] = max(world.series_ends[name], world.now) + 3.75 * NODE_TIMEOUT
    return world.series_ends[name] - world.now


@_of_each_node
def run_slow_read_on_replicas(world, name):
    """The read lasts beyond the end of the case. A replica that is about to take over is spared."""
    if name in world.up() and world.view(name).me.is_replica and not world.machine(name).failover_pending:
        world.compute(name, 6 * NODE_TIMEOUT)
    return 0


@_of_each_node
def lack_cpu(world, name):
    world.seconds_per_message[name] = 0.015
    return 0


# ---- the disk


def lose_data(world, host):
    for name in world.nodes_on(host):
        world.cut_aof(name, 0)
    return restart(world, host)


def lose_disk(world, host):
    """The nodes come back without their nodes.conf too, and so with other IDs."""
    seconds = lose_data(world, host)
    for name in world.nodes_on(host):
        world.wipe(name)
    return seconds


@_of_each_node
def slow_down_disk(world, name):
    host = world.hosts[name]
    host.disk_seconds = 1.2 * NODE_TIMEOUT
    world.after(0.5 * NODE_TIMEOUT, setattr, host, "disk_seconds", 0.004)
    return 1.7 * NODE_TIMEOUT


# ---- the network


def vanish(world, host):
    world.partition(*_sides(world, host))
    return 0


def vanish_for_a_while(world, host):
    world.after(2 * NODE_TIMEOUT, world.cuts.clear)
    return vanish(world, host) + 2 * NODE_TIMEOUT


def vanish_for_long(world, host):
    """The host stays away beyond the timeout of a manual failover."""
    world.after(3.5 * NODE_TIMEOUT, world.cuts.clear)
    return vanish(world, host) + 3.5 * NODE_TIMEOUT


def lose_incoming_packets(world, host):
    world.cut(*reversed(_sides(world, host)))
    return 0


def lose_outgoing_packets(world, host):
    world.cut(*_sides(world, host))
    return 0


def lose_one_peer(world, host):
    world.partition(world.nodes_on(host), world.nodes_on(_others(host)[0]))
    return 0


def lose_one_peer_and_data_port(world, host):
    return lose_one_peer(world, host) + lose_data_port(world, host)


def lose_some_packets(world, host):
    nodes = world.nodes_on(host)
    world.drops = lambda sender, receiver, _: (sender in nodes) != (receiver in nodes) and world.rng.random() < 0.5
    world.after(NODE_TIMEOUT, setattr, world, "drops", None)
    return NODE_TIMEOUT


@_of_each_node
def lose_data_port(world, name):
    world.without_data_port.add(name)
    return 0


@_of_each_node
def forget_dialled_links(world, name):
    """A firewall forgets the bus links that this host has dialled. New connections work."""
    world.dead_links.update(link for number, link in world.hosts[name].links.items() if number > 0)
    return 0


@_of_each_node
def forget_streams(world, name):
    world.dead_streams.update(each for each, store in world.stores.items() if name in (each, store.linked))
    return 0


def forget_connections(world, host):
    world.dead_links.update(link for name in world.nodes_on(host) for link in world.hosts[name].links.values())
    return forget_streams(world, host)


# ---- all hosts


def split_network(world, _):
    world.partition(*map(world.nodes_on, HOSTS))
    world.after(1.5 * NODE_TIMEOUT, world.cuts.clear)
    return 1.5 * NODE_TIMEOUT


def forget_all_connections(world, _):
    return max(forget_connections(world, name) for name in HOSTS)


def stall_all(world, _):
    """All disks stand still, as for a snapshot of the volumes."""
    return max(stall_for_long(world, name) for name in HOSTS)


def slow_down_all_disks(world, _):
    for host in world.hosts.values():
        host.disk_seconds = 0.3
    return 0


OF_ONE_HOST = (
    *(crash, crash_beside_slow_disks, crash_while_sending, restart, stall, stall_for_long, lack_cpu),
    *(run_slow_request, run_slow_requests, run_slow_read_on_replicas),
    *(lose_data, lose_disk, slow_down_disk),
    *(vanish, vanish_for_a_while, vanish_for_long),
    *(lose_incoming_packets, lose_outgoing_packets, lose_one_peer, lose_some_packets),
    *(lose_data_port, lose_one_peer_and_data_port, forget_dialled_links, forget_streams, forget_connections),
)
#: After one of these faults, the other hosts never hear of the node again.
FINAL = (crash, crash_beside_slow_disks, crash_while_sending, lose_disk, vanish)
OF_ALL_HOSTS = (split_network, forget_all_connections, stall_all, slow_down_all_disks)
#: One of these faults alone must cause neither an error nor a failover.
HARMLESS = (
    *(stall, run_slow_request, run_slow_requests, run_slow_read_on_replicas, lack_cpu),
    *(slow_down_disk, forget_streams, stall_all, slow_down_all_disks),
)
AT_EVERY_STEP = (crash, restart, stall_for_long, run_slow_request, vanish_for_a_while, lose_data_port, slow_down_disk)
#: After one of these faults, all nodes run and can reach each other.
PASSING = (
    *(restart, stall, stall_for_long, lose_data, slow_down_disk, vanish_for_a_while, vanish_for_long),
    *(lose_some_packets, forget_dialled_links, forget_connections, *OF_ALL_HOSTS),
)
OF_STREAMS = (lose_data_port, lose_one_peer, lose_one_peer_and_data_port, forget_streams, forget_connections)
