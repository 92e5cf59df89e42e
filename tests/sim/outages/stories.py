"""What a healthy cluster may be doing when a fault strikes. Each function starts a story."""

from collections.abc import Callable
from typing import NamedTuple

from shardkv.cluster.orders import Failover, SetSlotStable
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.outages.faults import stall_all
from tests.sim.outages.world import HOSTS, MOVING


class Story(NamedTuple):
    begin: Callable
    seconds: float
    victims: tuple[str, ...] = HOSTS
    """The hosts that may have faults. A restart is a fault already, so no other host may have one then."""
    keeps_primary: bool = True
    moves_slot: bool = False


def write_steadily(world):
    """The client is always writing."""


def be_idle(world):
    """The client pauses, and returns about a node timeout after the fault."""
    world.is_idle = True
    world.wait(1)
    world.after(NODE_TIMEOUT, setattr, world, "is_idle", False)


def change_the_set(world):
    """A replica pauses, as for a fork, and leaves the in-sync set."""
    for name in world.nodes_on("n2"):
        world.freeze(name, 0.1)


def have_a_standby(world):
    """The replica that has paused is as fast as the other one again. It returns to the set during the story."""
    change_the_set(world)
    world.wait(0.9)


def fail_over(world):
    world.order(world.node_of(0, "n1"), Failover())


def restart_the_primary(world):
    world.crash(*world.nodes_on("n0"))
    world.wait(0.5)
    world.restart(*world.nodes_on("n0"))


def have_stood_still(world):
    """All hosts have stood still a moment ago, as for a snapshot of their volumes, and are healthy again."""
    world.wait(stall_all(world, None) + 1)


def move_a_slot(world):
    """A slot moves from the first shard to the second, and straight back."""

    def there_and_back():
        yield from world.export_slot(MOVING, "n0", "n1")
        yield from world.export_slot(MOVING, "n1", "n0")

    world.keys.append(MOVING)
    world.meddled = True
    world.start(there_and_back())


def cancel_the_move(world):
    """The operator sends CLUSTER SETSLOT STABLE to the source, if the move has not ended after a second."""
    move_a_slot(world)
    world.after(1, lambda: "n0" in world.up() and world.tell("n0", SetSlotStable(MOVING)))


STORIES = {
    "steady": Story(write_steadily, 0.5),
    "change": Story(change_the_set, 0.15),
    "standby": Story(have_a_standby, 0.4),
    "failover": Story(fail_over, 0.2, keeps_primary=False),
    "restart": Story(restart_the_primary, 0.4, victims=("n0",), keeps_primary=False),
    "stalled": Story(have_stood_still, 0.5, victims=("n0",)),
    "migration": Story(move_a_slot, 0.9, moves_slot=True),
    "cancellation": Story(cancel_the_move, 0.4, victims=("n1",), moves_slot=True),
    "idle": Story(be_idle, 0.5, victims=("n0",)),
}
