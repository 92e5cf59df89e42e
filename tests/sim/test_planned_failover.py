"""A manual failover answers the writes that have begun, unless that takes too long."""

import pytest

from shardkv.cluster.bus.messages import AuthRequest
from shardkv.cluster.orders import Failover, SetSlotImporting, SetSlotMigrating, SetSlotNode, SetSlotStable
from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from shardkv.resp.replies import OK
from tests.sim.elected_world import ElectedWorld

#: Each call is a round trip to the shard of the second key.
SCRIPT = b"redis.call('incr', KEYS[1]) for i = 1, 2 do redis.call('incr', KEYS[2]) end return 1"


class TwoReplicas(ElectedWorld):
    replicas = 2


def owner(world, key):
    return world.owner(key_slot(key))


def replicas_of(world, primary):
    return [name for name, member in world.cluster.members.items() if member.view.me.primary == primary.id]


def begin_script(world, *, stalled_for):
    """The owner of b has begun to write, and cannot reach the owner of a. Returns the list that gets the reply."""
    coordinator, replies = owner(world, b"b"), []
    world.connect(coordinator).request([[b"EVAL", SCRIPT, b"2", b"b", b"a"]], replies.append)
    world.run(5000, lambda: coordinator.transactions.host.ledger.records)
    world.isolated[owner(world, b"a")] = world.now + stalled_for
    return replies


def fail_over(world, key):
    world.cluster.order(replicas_of(world, owner(world, key))[0], Failover())


def values(world):
    return world.ask(world.connect(owner(world, b"c")), "INCRBY b 0", "INCRBY a 0")


def test_a_transaction_that_has_begun_is_answered_and_a_later_one_waits_for_the_successor(seed):
    with ElectedWorld(seed) as world:
        old, first, later = owner(world, b"b"), begin_script(world, stalled_for=300), []
        fail_over(world, b"b")
        world.run(1000, lambda: old.bridge.is_pausing)
        world.connect(old).request([[b"MSET", b"{b}2", b"1", b"c", b"1"]], later.append)
        world.run(5000, lambda: world.cluster.promotions)
        assert not later
        world.run(10_000, lambda: first and later)
        assert (first, later, world.cluster.promotions) == ([[b":1\r\n"]], [[b"+OK\r\n"]], 1)
        assert values(world) == [b":1\r\n", b":2\r\n"]


def open_slots(world, primary):
    """The replies of a primary that is told to give the slot of b away, and to take that of a."""
    other, name = owner(world, b"a").id, primary.host.name
    orders = SetSlotMigrating(key_slot(b"{b}"), other), SetSlotImporting(key_slot(b"a"), other)
    return [world.cluster.order(name, order) for order in orders]


def test_the_successor_knows_the_slots_that_were_opened_while_writes_still_ran(seed):
    with ElectedWorld(seed) as world:
        old = owner(world, b"b")
        [replica] = replicas_of(world, old)
        begin_script(world, stalled_for=300)
        fail_over(world, b"b")
        world.run(1000, lambda: old.bridge.is_pausing)
        assert open_slots(world, old) == [OK, OK]
        world.run(5000, lambda: world.cluster.promotions)
        view = world.cluster.view(replica)
        assert (view.me.is_primary, [*view.migrating], [*view.importing]) == (True, [key_slot(b"b")], [key_slot(b"a")])


def test_no_slot_changes_after_the_final_offset(seed):
    """The successor would not know of it, although ASK may have sent a client to the target."""
    with ElectedWorld(seed) as world:
        old, requests = owner(world, b"b"), []
        world.cluster.drops = lambda _, __, message: isinstance(message, AuthRequest) and not requests.append(message)
        fail_over(world, b"b")
        world.run(1000, lambda: requests)
        assert [type(reply) for reply in open_slots(world, old)] == [ReplyError, ReplyError]
        slot, other = key_slot(b"b"), owner(world, b"a").id
        orders = SetSlotStable(slot), SetSlotNode(slot, other, keys=0), SetSlotNode(key_slot(b"a"), other, keys=0)
        replies = [world.cluster.order(old.host.name, order) for order in orders]
        assert [reply == OK for reply in replies] == [False, False, True]
        world.run(15_000, lambda: old.engine.readiness.pausing.until is None)
        assert open_slots(world, old) == [OK, OK]


def test_a_stalled_transaction_is_left_to_the_successor(seed):
    with ElectedWorld(seed) as world:
        replies = begin_script(world, stalled_for=4000)
        fail_over(world, b"b")
        world.run(3000)
        assert world.cluster.promotions == 1
        world.run(3000)
        assert replies == [None]
        assert values(world) == [b":1\r\n", b":2\r\n"]


def test_transactions_resume_when_the_failover_times_out(seed):
    with ElectedWorld(seed) as world:
        old, replies = owner(world, b"b"), begin_script(world, stalled_for=300)
        [replica] = replicas_of(world, old)
        fail_over(world, b"b")
        world.run(1000, lambda: old.bridge.is_pausing)
        world.cluster.freeze(replica, 6)
        assert world.ask(world.connect(old), "MSET {b}2 1 c 1") == [b"+OK\r\n"]
        world.run(1000, lambda: replies)
        assert (replies, world.cluster.promotions) == ([[b":1\r\n"]], 0)


def test_a_write_waits_until_the_last_of_several_failovers_has_timed_out(seed):
    with ElectedWorld(seed) as world:
        old, replies = owner(world, b"b"), []
        world.cluster.drops = lambda sender, receiver, message: isinstance(message, AuthRequest)
        fail_over(world, b"b")
        world.run(500)
        world.connect(old).request([[b"INCR", b"b"]], replies.append)
        for _ in range(3):
            world.run(3500)
            fail_over(world, b"b")
        world.run(5000)
        assert not replies
        world.run(3000, lambda: replies)
        assert (replies, world.cluster.promotions) == ([[b":1\r\n"]], 0)


@pytest.mark.parametrize("seconds", [0.3, 10])
def test_a_reply_that_waits_for_the_other_replica_is_sent(seed, seconds):
    with TwoReplicas(seed) as world:
        old, replies = owner(world, b"b"), []
        world.cluster.freeze(replicas_of(world, old)[1], seconds)
        world.connect(old).request([[b"INCR", b"b"]], replies.append)
        world.run(1000, lambda: old.held)
        fail_over(world, b"b")
        world.run(4000, lambda: replies and world.cluster.promotions)
        assert (replies, world.cluster.promotions) == ([[b":1\r\n"]], 1)
