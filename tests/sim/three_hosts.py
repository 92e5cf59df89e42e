"""A simulated shard on three hosts, and writes to it."""

from itertools import count

from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.disturbances import faults
from tests.sim.durable_world import DurableWorld
from tests.sim.liveness import expect_service
from tests.sim.rule_checks import expect
from tests.sim.voter_world import give_voters


def members(world, name="n0"):
    noted = world.view(name).in_sync[world.view(name).me.shard_id]
    return {other for other in world.hosts if noted.names(world.id(other))}


NODES = ("n0", "n1", "n2")
VALUES = count(1)


def three_hosts(seed, replicas=2, syncs=True, **settings):
    """The primary ``n0``. With one replica, ``n2`` is a witness."""
    world = DurableWorld(3, seed, syncs=syncs, node_timeout=NODE_TIMEOUT, **settings)
    world.form_shards(1, replicas)
    give_voters(world, *NODES)
    until_in_sync(world, 1 + replicas)
    return world


def until_in_sync(world, copies):
    world.until(lambda: any(world.machine(name).copies_in_sync == copies for name in world.serving(0)), 60, "in sync")
    world.wait(0.3)


def write(world, times=1, name="n0"):
    for _ in range(times):
        world.ask(name, 0, next(VALUES))
    world.wait(0.1)


def nothing_is_lost(world):
    world.heal()
    world.restart(*(name for name in NODES if name not in world.up()))
    expect_service(world)
    found = faults(world)
    expect(not found, f"{found[:1]} (seed {world.seed})")
