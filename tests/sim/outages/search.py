"""Lists the cases of the search, and checks one.

The promise is that writes succeed two node timeouts after the last fault of one host, and three after a fault of all
hosts. A full sync takes ten node timeouts here, so the shard cannot wait for one. With quorum durability, the client's
history must also be linearizable. Without it, a primary cannot end the pause of a manual failover before its timeout,
which is therefore added.

A single fault strikes at every event of a story, which is each message that arrives at the faulty host and each change
of any view. In a pair, the first fault strikes at one event, and the second at every change of a view that follows from
it.
"""

from __future__ import annotations

from itertools import product
from math import inf
from random import Random
from typing import NamedTuple

from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.outages import faults
from tests.sim.outages.stories import STORIES
from tests.sim.outages.world import OutageWorld
from tests.support.anomalies import contradiction

#: At the deadline, one of the writes of this many last seconds must have been acknowledged.
LAST_SECONDS = 0.25


class Case(NamedTuple):
    """``python -m tests.sim.outages --replay`` takes these fields, and prints the logs of the case."""

    seed: int
    durability: str
    story: str
    victim: str = "n0"
    first: str = ""
    event: int = 0
    second: str = ""
    change: int = 0

    def __str__(self):
        return " ".join(map(str, self if self.second else self[:-2]))


def healthy_world(case):
    return OutageWorld(case.seed, quorum=case.durability == "quorum")


def _inject(world, case, name):
    """Start a fault, and return the time by which writes must succeed."""
    fault = getattr(faults, name)
    return world.now + fault(world, case.victim) + (3 if fault in faults.OF_ALL_HOSTS else 2) * NODE_TIMEOUT


def _inject_first(world, case):
    STORIES[case.story].begin(world)
    world.events_seen.clear()
    world.run_until(lambda: world.events_seen[case.victim] >= case.event, inf)
    world.changes_seen = 0
    return _inject(world, case, case.first)


def find_violation(case, world):
    """Run a case on a healthy world, and return what is wrong, or an empty string."""
    deadline = _inject_first(world, case)
    if case.second:
        world.run_until(lambda: world.changes_seen >= case.change, deadline)
        deadline = max(deadline, _inject(world, case, case.second))
    if case.durability != "quorum" and case.story == "failover":
        deadline += world.hosts["n0"].settings.manual_failover_timeout
    world.wait(deadline - world.now)
    if not world.has_written_since(deadline - LAST_SECONDS):
        return f"no write succeeds: { {name: world.machine(name).standing.reason for name in world.up()} }"
    if case.durability != "quorum":
        return ""
    is_harmless = not case.second and getattr(faults, case.first) in faults.HARMLESS
    if is_harmless and STORIES[case.story].keeps_primary and (world.refusals or world.cut_off):
        return f"a harmless fault has caused {world.refusals} refusals and {world.cut_off} lost replies"
    world.run_until(lambda: len(world.serving(0)) == 1, deadline + NODE_TIMEOUT)
    return next(iter(world.overlaps), "") or contradiction(world.operations, 0, world.final(0)) or ""


# ---- the cases


def count_events(case, world):
    """Return how many events a story has for each host without any fault."""
    story = STORIES[case.story]
    story.begin(world)
    world.events_seen.clear()
    world.wait(story.seconds)
    return world.events_seen


def count_changes(case, world):
    """Return how many changes of a view follow from a single fault."""
    world.wait(_inject_first(world, case) - world.now)
    return world.changes_seen


def stories(seed, durability):
    """Without quorum durability there is no in-sync set, so its stories are left out."""
    names = STORIES if durability == "quorum" else ("steady", "failover", "restart")
    return [Case(seed, durability, name) for name in names]


def single_faults(story, events):
    victims = STORIES[story.story].victims
    kinds = [*product(victims, faults.OF_ONE_HOST), *product(victims[:1], faults.OF_ALL_HOSTS)]
    return [
        story._replace(victim=victim, first=fault.__name__, event=event)
        for victim, fault in kinds
        for event in range(events[victim] + 1)
    ]


def first_of_pairs(story, events):
    """The seed chooses the event of each first fault."""
    dice = Random(str(story))
    return [
        story._replace(victim=victim, first=fault.__name__, event=dice.randint(0, events[victim]))
        for victim, fault in product(STORIES[story.story].victims, faults.OF_ONE_HOST)
        if fault not in faults.FINAL
    ]


def pairs(first, changes):
    """At each change, the second fault is once a crash, and once another fault that the seed chooses."""
    dice = Random(str(first))
    return [
        first._replace(second=fault.__name__, change=change)
        for change in range(changes + 1)
        for fault in (faults.crash, dice.choice(faults.OF_ONE_HOST[1:]))
    ]
