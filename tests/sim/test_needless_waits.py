"""Quorum durability waits and refuses only where an acknowledged write is at risk. Each rule has its limits here."""

from math import inf

import pytest

from shardkv.cluster.bus.messages import StepAside, SyncRequest
from shardkv.cluster.orders import Failover
from shardkv.cluster.quorum import durability
from shardkv.cluster.timing import ORPHANED
from shardkv.errors import ReplyError
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.durable_world import DurableWorld
from tests.sim.three_hosts import NODES, members, nothing_is_lost, three_hosts, until_in_sync, write
from tests.sim.voter_world import give_voters

DEFAULT_TIMEOUT = 15.0


# A replica that freezes ---------------------------------------------------------------------------------------------


def patient_pair(seed, **settings):
    """The primary ``n0``, its replica ``n1`` and a witness, with the default node timeout."""
    world = DurableWorld(3, seed, syncs=True, node_timeout=DEFAULT_TIMEOUT, **settings)
    world.form_shards(1, 1)
    give_voters(world, *NODES)
    until_in_sync(world, 2)
    return world


def test_a_frozen_replica_holds_a_write_up_for_a_second(seed):
    world = patient_pair(seed)
    world.freeze("n1", 5)
    write(world)
    [waiting] = world.operations
    world.until(lambda: waiting.ended < inf, 1.2, "the write is acknowledged")
    assert members(world) == {"n0"}
    world.crash("n0")
    world.wait(3 * DEFAULT_TIMEOUT)
    assert not world.serving(0)
    nothing_is_lost(world)


def test_writes_wait_longer_for_a_frozen_replica_that_min_replicas_needs(seed):
    world = patient_pair(seed, min_replicas=1)
    world.freeze("n1", 5)
    write(world)
    [waiting] = world.operations
    world.until(lambda: waiting.ended < inf, 6, "the write is acknowledged")
    assert not world.cut_off


def test_a_replica_stays_in_the_set_while_it_applies_a_slow_write(seed):
    world = patient_pair(seed)
    world.ask("n0", 0, 1, slow=1.5)
    world.freeze("n1", 3)
    world.wait(2.9)
    assert members(world) == {"n0", "n1"}


# A spare replica ----------------------------------------------------------------------------------------------------


def with_an_orphan(seed, prepare=lambda world: None, **settings):
    """``n0`` has the replicas ``n2`` and ``n4``, and ``n1`` has lost both of its own."""
    world = DurableWorld(6, seed, syncs=True, node_timeout=NODE_TIMEOUT, **settings)
    world.form_shards(2, 2)
    give_voters(world, "n0", "n1", "n2")
    until_in_sync(world, 3)
    write(world, 3)
    prepare(world)
    world.crash("n3", "n5")
    world.wait(ORPHANED + 4 * NODE_TIMEOUT)
    return world


def migrants(world):
    return [name for name in ("n2", "n4") if world.view(name).me.primary == world.id("n1")]


def first_in_line(world):
    return min("n2", "n4", key=world.id)


def second_in_line(world):
    return max("n2", "n4", key=world.id)


@pytest.mark.parametrize("min_replicas", [0, 1])
def test_a_member_migrates_if_another_replica_stays_in_the_set(seed, min_replicas):
    world = with_an_orphan(seed, min_replicas=min_replicas)
    assert migrants(world) == [first_in_line(world)]
    assert members(world) == {"n0", second_in_line(world)}
    assert members(world, "n1") == {"n1", first_in_line(world)}


def test_the_last_replica_of_the_set_stays_and_the_other_migrates(seed):
    world = with_an_orphan(seed, lambda world: setattr(world.stores[second_in_line(world)], "logged_at", inf))
    assert migrants(world) == [second_in_line(world)]
    assert members(world) == {"n0", first_in_line(world)}


def test_the_only_replica_that_may_be_elected_does_not_migrate(seed):
    world = with_an_orphan(seed, lambda world: world.reconfigure(second_in_line(world), no_failover=True))
    assert migrants(world) == [second_in_line(world)]


def test_no_replica_migrates_that_min_replicas_needs(seed):
    assert not migrants(with_an_orphan(seed, min_replicas=2))


# A primary without a majority ---------------------------------------------------------------------------------------


def until_it_refuses(world, name="n0"):
    world.until(lambda: world.stores[name].quorum_acks.order.refuses_all, 4 * NODE_TIMEOUT, "it refuses")
    return world.stores[name].quorum_acks


def test_a_primary_without_a_majority_can_spare_the_reads_that_reveal_no_write_in_doubt(seed):
    world = three_hosts(seed)
    world.ask("n0", 1, 1)
    world.wait(0.3)
    world.partition(["n0"], ["n1", "n2"])
    write(world)
    acks = until_it_refuses(world)
    assert acks.allows_stale_read([b"1"])
    assert not acks.allows_stale_read([b"0"])
    assert not acks.allows_stale_read(None)


def test_a_restarted_primary_without_a_majority_spares_no_read(seed):
    """It cannot tell which of the writes in its files were acknowledged, nor whether it has them all."""
    world = three_hosts(seed)
    write(world)
    world.crash(*NODES)
    world.restart("n0")
    assert not until_it_refuses(world).allows_stale_read([b"0"])


def test_a_new_primary_without_a_set_spares_no_read(seed):
    world = three_hosts(seed)
    world.drops = lambda sender, receiver, message: isinstance(message, SyncRequest) and message.term > 0
    assert world.order("n1", Failover()) == OK
    world.until(lambda: world.serving(0) == ["n1"], 1, "it takes over", 0.01)
    write(world, name="n1")
    assert not until_it_refuses(world, "n1").allows_stale_read([b"0"])


def test_a_forced_successor_that_must_await_the_old_lease_refuses_after_a_second(seed):
    world = patient_pair(seed)
    world.freeze("n0", DEFAULT_TIMEOUT)
    assert world.order("n1", Failover(force=True)) == OK
    world.until(lambda: world.view("n1").me.is_primary, 5, "it is elected", 0.01)
    world.until(lambda: world.stores["n1"].quorum_acks.order.refusal, 1.2, "it refuses", 0.01)


def test_a_planned_failover_refuses_no_request_on_slow_disks(seed):
    world = patient_pair(seed)
    assert world.order("n1", Failover()) == OK
    world.until(lambda: world.view("n1").me.is_primary, 5, "it is elected", 0.0001)
    for host in world.hosts.values():
        host.disk_seconds = 0.4
    acks = world.stores["n1"].quorum_acks
    world.until(lambda: acks.order.refusal or acks.order.copies is not None, 10, "it has its first set", 0.01)
    assert not acks.order.refusal


# A restart without one replica --------------------------------------------------------------------------------------


def stopped_pair(seed, **settings):
    """The primary ``n0``, its replica ``n1`` and a witness have acknowledged three writes, and are all down."""
    world = three_hosts(seed, replicas=1, **settings)
    write(world, 3)
    world.crash(*NODES)
    return world


def waits_and_loses_nothing(world):
    world.wait(5 * NODE_TIMEOUT)
    assert not world.serving(0)
    nothing_is_lost(world)


@pytest.mark.parametrize("starts", [1, 2])
def test_a_primary_whose_aof_is_whole_waits_one_node_timeout_for_its_replica(seed, starts):
    world = stopped_pair(seed)
    for _ in range(starts - 1):
        world.restart("n0")
        world.wait(1)
        world.crash("n0")
    world.restart("n0", "n2")
    took = world.until(lambda: world.machine("n0").copies_in_sync == 1, 2 * NODE_TIMEOUT, "it serves")
    assert took >= NODE_TIMEOUT - 0.1
    write(world)
    assert len(world.final(0)) == 4
    nothing_is_lost(world)


def test_a_primary_whose_aof_may_lack_writes_waits_for_its_replica(seed):
    world = stopped_pair(seed)
    world.cut_aof("n0", len(world.stores["n0"].log) - 1)
    world.restart("n0", "n2")
    waits_and_loses_nothing(world)


def test_a_whole_aof_of_a_copy_that_is_no_longer_in_the_set_does_not_count(seed):
    world = three_hosts(seed, replicas=1)
    write(world)
    world.crash("n0")
    world.until(lambda: world.serving(0) == ["n1"] and world.machine("n1").copies_in_sync, 10, "n1 takes over")
    write(world, name="n1")
    world.crash("n1")
    world.restart("n0")
    waits_and_loses_nothing(world)


def a_sponsor_restarts(seed):
    """``n0`` has lost a write, and has led its shard only to admit ``n2``, which has it. Then both fail."""
    world = three_hosts(seed)
    write(world, 3)
    world.crash("n2")
    until_in_sync(world, 2)
    world.crash("n0", "n1")
    for name in ("n0", "n1"):
        world.cut_aof(name, len(world.stores[name].log) - 1)
    world.drops = lambda sender, receiver, message: isinstance(message, StepAside)
    world.restart(*NODES)
    world.until(lambda: members(world) == {"n0", "n2"}, 10, "n2 is admitted")
    world.wait(0.5)
    world.save("n0")
    world.crash("n0", "n2")
    world.restart("n0")
    world.wait(5 * NODE_TIMEOUT)
    return world


def test_a_primary_that_has_led_only_to_admit_a_better_copy_waits_for_it_after_a_restart(seed, monkeypatch):
    waits_and_loses_nothing(a_sponsor_restarts(seed))
    monkeypatch.setattr(durability, "_has_term_of", lambda *_: True)
    assert len(a_sponsor_restarts(seed).final(0)) == 2


# FORCE on a restarted replica ---------------------------------------------------------------------------------------


def refuses_force(world):
    reply = world.order("n1", Failover(force=True))
    return isinstance(reply, ReplyError) and "TAKEOVER" in reply.text


def test_force_promotes_a_restarted_replica_whose_aof_is_whole(seed):
    world = stopped_pair(seed)
    world.restart("n1", "n2")
    world.wait(3 * NODE_TIMEOUT)
    assert not world.serving(0)
    assert world.order("n1", Failover(force=True)) == OK
    world.until(lambda: world.machine("n1").copies_in_sync == 1 and world.serving(0), NODE_TIMEOUT, "it serves")
    write(world, name="n1")
    assert len(world.final(0)) == 4
    nothing_is_lost(world)


def test_force_is_refused_by_a_restarted_replica_whose_aof_may_lack_writes(seed):
    world = stopped_pair(seed)
    world.cut_aof("n1", len(world.stores["n1"].log) - 1)
    world.restart("n1", "n2")
    world.wait(3 * NODE_TIMEOUT)
    assert refuses_force(world)
    waits_and_loses_nothing(world)


def test_force_is_refused_by_a_restarted_replica_that_had_left_the_set(seed):
    world = three_hosts(seed, replicas=1)
    write(world)
    world.crash("n1")
    until_in_sync(world, 1)
    write(world)
    world.crash("n0")
    world.restart("n1")
    world.wait(3 * NODE_TIMEOUT)
    assert refuses_force(world)
    waits_and_loses_nothing(world)


def test_force_is_refused_by_a_restarted_replica_that_has_heard_of_more_data(seed):
    """As a primary it would wait for that copy, and would no longer accept TAKEOVER."""
    world = three_hosts(seed, replicas=1, min_replicas=1)
    write(world)
    world.crash("n1")
    world.append("n0", 0, 0)
    world.hosts["n1"].disk_is_full = True  # It cannot follow the stream.
    world.restart("n1")
    world.wait(0.5)
    world.crash("n0")
    world.hosts["n1"].disk_is_full = False
    world.wait(3 * NODE_TIMEOUT)
    assert refuses_force(world)
