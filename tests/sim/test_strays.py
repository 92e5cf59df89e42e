"""A promoted replica deletes the stray keys of its former primary, once their slots' owner is known to serve them."""

import pytest
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.events import Strayed
from shardkv.cluster.orders import (
    Failover,
    GiveSlots,
    SetSlotImporting,
    SetSlotMigrating,
)
from shardkv.resp.replies import OK
from tests.sim.operating import doubt, offer

SLOT = 1
SOURCE, TARGET, SOURCES_HEIR, TARGETS_HEIR = "n0", "n1", "n3", "n4"


@pytest.fixture
def world(seed):
    formed = Cluster(6, seed, node_timeout=2.0)
    formed.form_shards(3, 1)
    return formed


def begin_import(world):
    world._handle(world.hosts[TARGET], Strayed(1 << SLOT))
    world.wait(0.05)


def finish_import(world, target):
    assert world.order(target, doubt(world, offer(world, 1 << SLOT, SOURCE, target), SOURCE)) == OK
    world.until(lambda: bool(world.view(target).me.slots >> SLOT & 1), 5, "it has taken the slot")


def replace(world, primary, successor):
    world.crash(primary)
    world.until(lambda: world.view(successor).me.is_primary, 30, "the replica takes over")
    world.wait(1)


@pytest.mark.parametrize("restarts", [False, True])
def test_half_an_import_is_deleted(world, restarts):
    begin_import(world)
    if restarts:
        world.crash(TARGETS_HEIR)
        world.restart(TARGETS_HEIR)
        assert world.machine(TARGETS_HEIR).inherited_strays == 1 << SLOT
        world.wait(3)
    replace(world, TARGET, TARGETS_HEIR)
    assert world.hosts[TARGETS_HEIR].dropped == [(SLOT,)]


def test_a_restarted_primary_deletes_half_an_import_once_it_serves(world):
    begin_import(world)
    world.crash(TARGET)
    world.restart(TARGET)
    assert world.hosts[TARGET].dropped == []
    world.wait(5)
    assert world.hosts[TARGET].dropped == [(SLOT,)]


def test_a_restarted_primary_keeps_an_import_that_its_successor_has_finished(world):
    begin_import(world)
    replace(world, TARGET, TARGETS_HEIR)
    finish_import(world, TARGETS_HEIR)
    world.wait(1)
    world.restart(TARGET)
    world.wait(5)
    replace(world, TARGETS_HEIR, TARGET)
    assert (world.hosts[TARGET].dropped, world.machine(TARGET).inherited_strays) == ([], 0)


def test_a_replica_that_has_just_returned_learns_of_an_import(seed):
    world = Cluster(6, seed, node_timeout=30.0)  # no regular ping comes in time
    world.form_shards(3, 1)
    world.crash(TARGETS_HEIR)
    world.wait(5)
    world.restart(TARGETS_HEIR)
    world.wait(0.15)
    begin_import(world)
    assert world.machine(TARGETS_HEIR).inherited_strays == 1 << SLOT


def test_a_finished_import_is_kept(world):
    begin_import(world)
    finish_import(world, TARGET)
    world.wait(0.05)
    replace(world, TARGET, TARGETS_HEIR)
    assert world.view(TARGETS_HEIR).me.slots >> SLOT & 1
    assert not world.hosts[TARGETS_HEIR].dropped


def test_an_import_is_kept_if_the_source_has_released_the_slot(world):
    begin_import(world)
    doubt(world, made := offer(world, 1 << SLOT, SOURCE, TARGET), SOURCE)
    world.crash(TARGET)
    world.order(SOURCE, GiveSlots(made))
    world.wait(0.05)
    world.order(TARGETS_HEIR, Failover(force=False, takeover=True))
    world.wait(5)
    assert world.machine(TARGETS_HEIR).inherited_strays == 1 << SLOT
    assert not world.hosts[TARGETS_HEIR].dropped


def test_keys_that_migrate_has_brought_meanwhile_are_kept(world):
    begin_import(world)
    world.order(SOURCE, SetSlotMigrating(SLOT, world.id(TARGET)))
    replace(world, TARGET, TARGETS_HEIR)
    assert SLOT in world.view(TARGETS_HEIR).importing
    assert not world.hosts[TARGETS_HEIR].dropped


def test_the_keys_that_a_source_had_yet_to_delete_are_deleted(world):
    take = doubt(world, offer(world, 1 << SLOT, SOURCE, TARGET), SOURCE)
    world.wait(0.05)
    world.crash(SOURCE)
    world.order(TARGET, take)
    world.until(lambda: world.hosts[SOURCES_HEIR].dropped == [(SLOT,)], 30, "the source's replica deletes the keys")


def test_replicas_learn_of_open_slots_at_once(world):
    world.order(TARGET, SetSlotImporting(SLOT, world.id(SOURCE)))
    world.order(SOURCE, SetSlotMigrating(SLOT, world.id(TARGET)))
    world.wait(0.05)
    assert SLOT in world.view(TARGETS_HEIR).importing
    assert SLOT in world.view(SOURCES_HEIR).migrating
