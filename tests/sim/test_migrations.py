"""Under ``durability quorum`` a slot never has two owners: a fault strikes the source, the target or both at a random
step of a migration of either kind, while clients use the slot at every node that will serve them. Every acknowledged
write survives, and each key's history is linearizable.

``SEED=n`` replays a run; failures print their history's seed.
"""

from collections.abc import Callable
from itertools import count
from random import Random

import pytest

from shardkv.cluster.bus.messages import SyncRequest
from shardkv.cluster.orders import BumpEpoch, Failover, SetSlotImporting, SetSlotMigrating, SetSlotStable
from shardkv.cluster.topology.nodes import SLOTS
from shardkv.resp.replies import OK
from tests.sim import mutations
from tests.sim.durable_world import STEP
from tests.sim.migrating_world import MigratingWorld
from tests.sim.mutations import Mutation
from tests.sim.voter_world import give_voters
from tests.support.anomalies import contradiction

NODE_TIMEOUT = 1.0
SLOT = 7
OLD, NEW = (SLOT, SLOT + SLOTS), (SLOT + 2 * SLOTS,)
"""The keys that exist before the migration, and one that is created during it."""
SOURCES, TARGETS = ("n0", "n3"), ("n1", "n4")
LAST_KEY_GONE, NODE_AT_SOURCE = 6, 8
"""Steps of a migration key by key."""
ASKED, TAKING = 3, 4
"""Steps of an atomic one."""


class History:
    """One migration from the shard of n0 to that of n1."""

    def __init__(self, seed: int, *, atomic: bool) -> None:
        self.world = MigratingWorld(6, seed, node_timeout=NODE_TIMEOUT, validity_factor=10)
        self.world.form_shards(3, 1)
        self.dice = Random(f"{seed}/history")
        self.atomic = atomic
        self.task = (self.world.export_slot if atomic else self.world.move_keys)(SLOT, "n0", "n1")
        self.values = count(1)
        for key in OLD:
            self.world.start(self.world.client("n0", key, next(self.values)))
        self.world.wait(0.3)

    def migrate_until(self, step: int) -> None:
        """Start the migration or let it go on, until it has made so many steps."""
        world = self.world
        if not world.progress:
            world.start(self.task)
        while world.progress < step and world.is_running(self.task):
            world.wait(0.005)

    def work(self, seconds: float) -> None:
        """Clients use the slot wherever a node calls it its own."""
        world = self.world
        for _ in range(round(seconds / 0.1)):
            for name in world.up():
                if world.view(name).me.slots >> SLOT & 1:
                    value = next(self.values) if self.dice.random() < 0.6 else None
                    world.start(world.client(name, self.dice.choice(OLD + NEW), value))
            world.wait(0.1)

    def write_often(self, name: str, seconds: float) -> None:
        """A client writes to the slot at this node in each turn of the world."""
        for _ in range(round(seconds / STEP)):
            self.world.start(self.world.client(name, SLOT, next(self.values)))
            self.world.wait(STEP)

    def strike(self, primary: str, replica: str) -> None:
        """One fault of a shard."""
        world, dice = self.world, self.dice
        others = [name for name in world.hosts if name != primary]
        fault = dice.choice(["kill", "freeze", "isolate", "mute", "force", "failover", "restart"])
        if fault in ("kill", "restart"):
            world.crash(primary)
            world.restart(*[primary] * (fault == "restart"))
        elif fault == "freeze":
            world.freeze(primary, dice.uniform(0.3, 5))
        elif fault == "isolate":
            world.partition([primary], dice.choice([others, dice.sample(others, 2)]))
        elif fault == "mute":
            world.cut([primary], dice.sample(others, 3))
        else:
            world.order(replica, Failover(force=fault == "force"))

    def finish(self) -> bool:
        """Continue a migration that has left the slot open. Returns whether there is nothing to do."""
        world = self.world
        if not world.agreed() or any(map(world.is_frozen, world.hosts)) or len(world.serving(SLOT)) != 1:
            return False
        source, target = (next(n for n in shard if world.view(n).me.is_primary) for shard in (SOURCES, TARGETS))
        if not (world.view(source).migrating or world.view(target).importing):
            return not world.view(source).doubted
        task = world.move_keys(SLOT, source, target)
        world.start(task)
        world.until(lambda: not world.is_running(task), 60, "fix ends")
        return False

    def faults(self) -> list[str]:
        """Let the cluster recover, finish the migration, and return the violated guarantees."""
        world = self.world
        self.work(3)
        world.heal()
        world.restart(*(name for name in world.hosts if name not in world.up()))
        self.work(4)
        world.until(lambda: not world.is_running(self.task), 30, "the migration ends")
        end = world.now + 60
        while not self.finish():
            if world.now > end:
                return ["the slot does not get one owner that has all of its keys"]
            world.wait(0.5)
        assert sum(each.ended < float("inf") for each in world.operations) >= len(OLD)
        return [why for key in OLD + NEW if (why := contradiction(world.operations, key, world.final(key)))]


def live_through(seed: int) -> list[str]:
    history = History(seed, atomic=seed % 2 == 1)
    world, dice = history.world, history.dice
    world.order(dice.choice(["n0", "n1", "n2"]), BumpEpoch())
    world.deaf = {pair for pair in (SOURCES, TARGETS, ("n1", "n0"), ("n1", "n3")) if dice.random() < 0.5}
    history.migrate_until(dice.randint(1, TAKING + 1 if history.atomic else NODE_AT_SOURCE))
    world.wait(dice.choice([0, 0.03, 0.1]))
    for shard in dice.choice([[SOURCES], [TARGETS], [SOURCES, TARGETS], [TARGETS, SOURCES]]):
        history.strike(*shard)
        history.work(dice.choice([0, 0, 2]))
    return history.faults()


@pytest.mark.parametrize("histories", [8, pytest.param(1000, marks=pytest.mark.long)])
@pytest.mark.extended
def test_no_fault_during_a_migration_loses_a_write(seed: int, histories: int) -> None:
    for number in range(seed * 10_000, seed * 10_000 + histories):
        assert not live_through(number), f"seed {number}"


def test_replicas_follow_a_slot_that_leaves_and_returns(seed: int) -> None:
    history = History(seed, atomic=False)
    world = history.world
    for task in (world.move_keys(SLOT, "n0", "n1"), world.move_keys(SLOT, "n1", "n0")):
        world.start(task)
        world.until(lambda task=task: not world.is_running(task) and world.agreed(), 10, "the slot has moved")
    assert world.serving(SLOT) == ["n0"]
    assert not history.faults()


def test_a_copy_goes_by_its_own_data_until_it_has_that_of_its_new_primary(seed: int, monkeypatch) -> None:
    """An elected node that turns out to lack writes hands the shard back, and its header may lack a migration too."""
    history = History(seed, atomic=False)
    world = history.world
    history.migrate_until(LAST_KEY_GONE - 1)
    monkeypatch.setattr(world, "_replicate", lambda *_: None)
    world.order("n3", Failover(force=True))
    world.until(lambda: world.view("n0").me.is_replica, 10, "n0 follows")
    world.order("n3", SetSlotStable(SLOT))
    world.wait(1)
    assert SLOT in world.view("n0").migrating


def test_a_primary_that_waits_for_replicas_takes_no_write_to_an_importing_slot(seed: int) -> None:
    """It could be replaced before any replica has that write, and a read must not have shown it by then."""
    world = MigratingWorld(6, seed, node_timeout=NODE_TIMEOUT, min_replicas=1)
    world.form_shards(3, 1)
    world.until(lambda: world.machine("n1").copies_in_sync == 2, 10, "the target's replica is in sync")
    assert world.order("n1", SetSlotImporting(SLOT, world.id("n0"))) == OK
    assert world.order("n0", SetSlotMigrating(SLOT, world.id("n1"))) == OK
    world.wait(1)
    world.start(world.client("n0", SLOT, 1))
    world.until(lambda: world.values("n4", SLOT) == (1,), 1, "a write has followed ASK")
    world.crash("n4")
    acks = world.stores["n1"].quorum_acks
    world.until(lambda: acks.order.gathering and not acks.order.refusal, NODE_TIMEOUT, "it waits", 0.01)
    world.start(world.client("n0", SLOT, 2))
    world.wait(NODE_TIMEOUT)
    assert world.values("n1", SLOT) == (1,)


def the_sources_replica_hears_no_header(seed: int) -> list[str]:
    history = History(seed, atomic=False)
    history.world.deaf = {SOURCES}
    history.world.unheard |= SyncRequest
    history.migrate_until(LAST_KEY_GONE)
    history.world.wait(0.03)
    history.world.crash("n0", "n1", "n4")
    history.world.restart("n1", "n4")
    return history.faults()


def the_target_is_cut_off_as_it_takes_the_slot(seed: int) -> list[str]:
    history = History(seed, atomic=False)
    give_voters(history.world, "n2", "n4", "n5")
    history.migrate_until(LAST_KEY_GONE)
    history.world.cut(["n1"], [name for name in history.world.hosts if name != "n0"])
    history.world.cut(["n0"], ["n2", "n4", "n5"])  # No voter hears of the target's claim, not even from the source.
    history.migrate_until(LAST_KEY_GONE + 1)
    history.world.wait(0.1)
    history.world.crash("n1")
    return history.faults()


def the_source_is_replaced_before_it_hears_the_outcome(seed: int) -> list[str]:
    history = History(seed, atomic=True)
    history.migrate_until(ASKED)
    history.world.deaf = {(target, other) for target in TARGETS for other in (*SOURCES, "n2", "n5")}
    history.migrate_until(TAKING)
    history.world.cut(TARGETS, SOURCES)
    history.world.order("n3", Failover(force=True))
    history.write_often("n3", 3)
    return history.faults()


def a_client_writes_throughout_the_handover(seed: int) -> list[str]:
    history = History(seed, atomic=True)
    history.migrate_until(0)
    history.write_often("n0", 2)
    assert history.world.serving(SLOT) == ["n1"]
    return history.faults()


def the_reply_of_the_target_is_lost(seed: int) -> list[str]:
    history = History(seed, atomic=True)
    history.migrate_until(TAKING)
    history.world.cut(TARGETS, SOURCES)
    history.world.deaf = {("n0", other) for other in ("n2", "n3", "n5")}
    history.world.unheard |= SyncRequest
    for _ in range(3):
        history.world.start(history.world.client("n1", SLOT, next(history.values)))
        history.world.wait(0.15)
        history.world.start(history.world.client("n0", SLOT, None))
    return history.faults()


def the_target_restarts_and_only_its_replica_remembers(seed: int) -> list[str]:
    history = History(seed, atomic=True)
    world = history.world
    history.migrate_until(TAKING)
    world.until(lambda: world.stores["n4"].log == world.stores["n1"].log, 1, "the replica knows", 0.0001)
    world.crash("n1")
    world.stores["n1"].whole_disk = None  # Otherwise it would go on without its replica.
    world.cut(["n1"], ["n4"])
    world.restart("n1")
    return history.faults()


@pytest.mark.parametrize(
    ("story", "mutation"),
    [
        (the_sources_replica_hears_no_header, mutations.learn_moves_from_the_bus),
        (the_target_is_cut_off_as_it_takes_the_slot, mutations.take_at_once),
        (the_source_is_replaced_before_it_hears_the_outcome, mutations.inherit_no_handover),
        (a_client_writes_throughout_the_handover, mutations.ask_to_take_before_the_last_changes),
        (the_reply_of_the_target_is_lost, mutations.never_doubt),
        (the_target_restarts_and_only_its_replica_remembers, mutations.believe_the_unsettled),
    ],
)
@pytest.mark.extended
def test_each_rule_of_migrations_is_needed(
    seed: int, monkeypatch: pytest.MonkeyPatch, story: Callable[[int], list[str]], mutation: Mutation
) -> None:
    assert not story(seed)
    mutation(monkeypatch)
    assert story(seed)
