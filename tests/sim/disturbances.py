"""Random faults for a simulated cluster with quorum durability."""

from random import Random

from shardkv.cluster.orders import Failover
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.durable_world import DurableWorld
from tests.support.anomalies import contradiction

KEYS = (0, 6000, 12000)


def disturb(world: DurableWorld, dice: Random) -> None:
    """Inject or heal one random fault."""
    names = list(world.hosts)
    running = world.up()
    what = dice.random()
    if what < 0.15 and len(running) > 1:
        world.crash(*filter(world.expendable, [dice.choice(running)]))
    elif what < 0.45 and len(running) < len(names):
        world.restart(dice.choice([name for name in names if name not in running]))
    elif what < 0.55:
        side = dice.sample(names, dice.randrange(1, len(names)))
        world.partition(side, [name for name in names if name not in side])
    elif what < 0.65:
        world.cut(dice.sample(names, dice.randrange(1, 4)), dice.sample(names, dice.randrange(1, 4)))
    elif what < 0.75:
        world.heal()
    elif what < 0.8:
        world.stores[dice.choice(names)].distance = dice.choice((0.03, 0.15, 0.4))
    elif what < 0.85:
        world.loss, world.delay = dice.random() * 0.3, dice.random() * 0.2
    elif what < 0.92 and running:
        world.freeze(dice.choice(running), dice.random() * 3 * NODE_TIMEOUT)
    elif awake := [name for name in running if not world.is_frozen(name)]:
        world.order(dice.choice(awake), Failover(force=dice.random() < 0.3))


def faults(world: DurableWorld) -> list[str]:
    """The violated guarantees."""
    return [*world.overlaps, *filter(None, (contradiction(world.operations, key, world.final(key)) for key in KEYS))]
