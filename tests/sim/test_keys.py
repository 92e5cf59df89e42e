"""However slots are assigned, no key is deleted before another node has it.

Random sequences of CLUSTER commands, reshards and fixes on any node, with interruptions and crashes. After every step
each key exists on some node. After running ``--cluster fix`` until it has nothing to do, each is on its slot's owner.
``SEED=n`` replays a run; failures print their scenario's seed.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from random import Random

import pytest
from shardkv_testing.simulation.network import BUS_PORT, PORT, Cluster

from shardkv.cluster.orders import (
    AddSlots,
    BumpEpoch,
    DelSlots,
    MeetNode,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotStable,
)
from shardkv.resp.replies import OK
from tests.sim.operating import Operator

SLOTS = (0, 1, 6000, 12000)
KEYS = frozenset({"a", "b", "c"})
PRIMARIES = ("n0", "n1", "n2")


class Story:
    """Three primaries with a replica each, keys in four slots, and an operator who makes mistakes."""

    def __init__(self, seed: int) -> None:
        self.told = f"seed {seed}"
        self.dice = Random(f"{seed}/operator")
        self.world = Cluster(6, seed, node_timeout=5.0, require_full_coverage=False)
        self.world.form_shards(3, 1)
        self.world.meddled = True
        self.operator = Operator(self.world)
        for slot in SLOTS:
            self.operator.put(self.operator.owners(slot)[0], slot, KEYS)
        self.wait(0.3)

    def wait(self, seconds: float) -> None:
        """Time passes, and no key is lost."""
        end = self.world.now + seconds
        while self.world.now < end:
            self.world.wait(min(0.05, end - self.world.now))
            self.operator.copy()
            self.check("time passed")

    def check(self, after: str) -> None:
        """Every key is somewhere."""
        for slot in SLOTS:
            there = self.operator.everywhere(slot)
            assert there == KEYS, f"slot {slot} has lost {sorted(KEYS - there)} after: {after} ({self.told})"

    def slip(self) -> None:
        """A random command on a random node."""
        dice, operator, world = self.dice, self.operator, self.world
        name, other = dice.sample(world.up(), 2)
        slot = dice.choice(SLOTS)
        run = ((slot, slot),)
        commands: dict[str, Callable[[], object]] = {
            "delslots": lambda: operator.order(name, DelSlots(run)),
            "addslots": lambda: operator.order(name, AddSlots(run)),
            "importing": lambda: operator.order(name, SetSlotImporting(slot, world.id(other))),
            "migrating": lambda: operator.order(name, SetSlotMigrating(slot, world.id(other))),
            "node": lambda: operator.set_node(name, slot, other),
            "mine": lambda: operator.set_node(name, slot, name),
            "stable": lambda: operator.order(name, SetSlotStable(slot)),
            "bumpepoch": lambda: operator.order(name, BumpEpoch()),
            "flushslots": lambda: operator.flush_slots(name),
            "reset": lambda: self.reset(name),
        }
        word = dice.choice(list(commands))
        done = commands[word]()
        self.check(f"{word} of {slot} at {name}, with {other}: {done}")

    def reset(self, name: str) -> None:
        """RESET SOFT and rejoin, unless the node is a replica with the last copy of a key."""
        if self.world.view(name).me.is_replica and self.only_here(name):
            return
        if self.operator.reset(name):
            host = self.world.hosts[name]
            other = next(other for other in self.world.up() if other != name)
            assert self.world.order(other, MeetNode(host.ip, PORT, BUS_PORT)) == OK

    def only_here(self, name: str) -> bool:
        """Whether some key is on no other node."""
        others = [other for other in self.world.hosts if other != name]
        return any(KEYS - set().union(*(self.operator.held(other, slot) for other in others)) for slot in SLOTS)

    def kill(self) -> None:
        """Kill a primary, for a time that may or may not trigger a failover."""
        self.wait(0.2)  # what was moved has reached the replicas
        name = self.dice.choice(self.operator.primaries())
        self.world.crash(name)
        self.wait(self.dice.choice([0.01, 1.0, 12.0]))
        self.operator.revive(name)
        self.check(f"{name} was killed")

    def reshard(self) -> Iterator[str]:
        """A slot moves to another primary."""
        slot = self.dice.choice(SLOTS)
        owners = self.operator.owners(slot)
        others = [name for name in self.operator.primaries() if name not in owners]
        return self.operator.move(slot, owners[0], self.dice.choice(others)) if owners and others else iter(())

    def begin(self, work: Iterator[str]) -> None:
        """Run an operation and interrupt it at a random step."""
        for step in islice(work, self.dice.choice([1, 2, 3, 4, 5, 6, 100])):
            self.check(step)
            self.wait(self.dice.choice([0.0, 0.0005, 0.3]))

    def live(self) -> None:
        """Run the random scenario."""
        for _ in range(self.dice.randrange(3, 9)):
            happens = self.dice.random()
            if happens < 0.5:
                self.slip()
            elif happens < 0.65:
                self.begin(self.reshard())
            elif happens < 0.85:
                self.begin(self.operator.fix(self.dice.choice(SLOTS)))
            else:
                self.kill()
            self.wait(self.dice.choice([0.0, 0.001, 0.05, 1.5]))

    def mend(self) -> None:
        """Run fix until all keys are on their owners."""
        self.wait(15)
        for _ in range(6):
            for slot in SLOTS:
                for step in self.operator.fix(slot):
                    self.check(step)
                self.wait(1.5)
            if self.settled():
                return
        for slot in SLOTS:
            owners = self.operator.owners(slot)
            held = {name: sorted(self.operator.held(name, slot)) for name in self.operator.primaries()}
            assert len(owners) == 1, f"slot {slot} is owned by {owners} ({self.told})"
            assert held[owners[0]] == sorted(KEYS), f"slot {slot} of {owners} is spread: {held} ({self.told})"

    def settled(self) -> bool:
        """Whether each slot has one owner, and that one all keys."""
        return all(
            len(owners := self.operator.owners(slot)) == 1 and self.operator.held(owners[0], slot) == KEYS
            for slot in SLOTS
        )


@pytest.mark.extended
def test_no_key_is_lost_whatever_the_operator_types(seed: int) -> None:
    for number in range(40):
        story = Story(seed * 1000 + number)
        story.live()
        story.mend()


@pytest.mark.long
def test_no_key_is_lost_in_a_thousand_stories(seed: int) -> None:
    for number in range(1000):
        story = Story(seed * 100_000 + number)
        story.live()
        story.mend()
