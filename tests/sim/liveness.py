"""Liveness after faults of several hosts: a majority that is left in peace serves, if it can know that it has every
write. For the faults of one host there is no such condition, which ``tests/sim/outages`` checks."""

from itertools import count

from shardkv.cluster.quorum.in_sync import Copy
from tests.sim.durable_world import DurableWorld

#: Node timeouts, besides the time of the disks.
BOUND = 3
_PROBES = count(10**9)


class Stuck(AssertionError):
    """A shard does not serve although it could."""


def is_answered(world: DurableWorld, key: int) -> bool:
    """Write a key wherever it is served, and tell whether that is acknowledged within a moment."""
    before = len(world.operations)
    for name in world.serving(key):
        world.ask(name, key, next(_PROBES))
    world.wait(0.1)
    return any(operation.ended < float("inf") for operation in world.operations[before:])


def has_the_data(world: DurableWorld, key: int) -> bool:
    """Whether the running nodes have a copy of the key's newest in-sync set that has kept running, or all of them."""
    views = [world.view(name) for name in world.up()]
    shard = views[0].owner_of(key).shard_id
    newest = max((view.in_sync[shard] for view in views if shard in view.in_sync), key=lambda noted: noted.since)
    running = {Copy(world.id(name), world.stores[name].copy_id) for name in world.up()}
    return bool(running & set(newest.copies)) or {copy.node for copy in newest.copies} <= set(map(world.id, world.up()))


def expect_service(world: DurableWorld, keys: tuple[int, ...] = (0,)) -> float:
    """Repair the network, thaw the running nodes, which must be a majority, and return the time until they serve."""
    world.heal()
    world.wait(max(0.0, *(store.frozen_until - world.now for store in world.stores.values())))
    hosts = list(world.hosts.values())
    began, waited = world.now, sum(host.disk_waited for host in hosts)
    for key in keys:
        while not is_answered(world, key):
            disks = sum(host.disk_waited for host in hosts) - waited
            if world.now > began + min(BOUND * hosts[0].settings.node_timeout + disks, 120):
                if not all(has_the_data(world, key) for key in keys):
                    return float("inf")
                standings = {name: world.machine(name).standing for name in world.up()}
                raise Stuck(f"key {key} is not served after {world.now - began:.1f} s: {standings} (seed {world.seed})")
    return world.now - began
