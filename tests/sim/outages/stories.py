"""What a healthy cluster may be doing when a fault strikes. Each function starts a story."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from shardkv.cluster.orders import Failover
from tests.sim.outages.world import HOSTS


class Story(NamedTuple):
    begin: Callable
    seconds: float
    victims: tuple[str, ...] = HOSTS
    """The hosts that may have faults. A restart is a fault already, so no other host may have one then."""
    keeps_primary: bool = True


def write_steadily(world):
    """The client is always writing."""


def change_the_set(world):
    """A replica pauses, as for a fork, and leaves the in-sync set."""
    world.freeze("n2", 0.1)


def have_a_standby(world):
    """The replica that has paused is as fast as the other one again. It returns to the set during the story."""
    change_the_set(world)
    world.wait(0.9)


def fail_over(world):
    world.order("n1", Failover())


def restart_the_primary(world):
    world.crash("n0")
    world.wait(0.5)
    world.restart("n0")


STORIES = {
    "steady": Story(write_steadily, 0.5),
    "change": Story(change_the_set, 0.15),
    "standby": Story(have_a_standby, 0.4),
    "failover": Story(fail_over, 0.2, keeps_primary=False),
    "restart": Story(restart_the_primary, 0.4, victims=("n0",), keeps_primary=False),
}
