"""Whom a node waits for, for how long, and what ends each wait."""

from math import inf

import pytest

from shardkv.cluster import busy
from shardkv.cluster.bus.messages import Ping, StepAside
from shardkv.cluster.events import Hinted
from shardkv.cluster.orders import Failover, SendPublish
from shardkv.cluster.quorum.leading import granted_by_acceptors_until, has_leadership
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.durable_world import DurableWorld
from tests.sim.outages.world import HOSTS, OutageWorld
from tests.sim.three_hosts import members, nothing_is_lost, three_hosts, until_in_sync, write
from tests.sim.voter_world import give_voters, one_shard


def elections(world):
    return sum("election won" in line for host in world.hosts.values() for line in host.logs)


def test_a_primary_does_not_blame_its_replicas_for_its_own_stall(seed):
    world = three_hosts(seed)
    world.cut(["n1", "n2"], ["n0"])
    write(world)
    world.freeze("n0", 0.6 * NODE_TIMEOUT)
    world.wait(0.6 * NODE_TIMEOUT + 0.05)
    assert members(world) == set(HOSTS)


def test_a_node_that_has_stood_still_reads_the_answers_before_it_suspects(seed):
    world = three_hosts(seed)
    world.freeze("n0", 2 * NODE_TIMEOUT + 0.05)
    world.wait(0.25 * NODE_TIMEOUT)
    for name in ("n1", "n2"):
        world.freeze(name, 1.75 * NODE_TIMEOUT)
    world.wait(3 * NODE_TIMEOUT)
    assert not any("possibly failing" in line for host in world.hosts.values() for line in host.logs)


def test_a_primary_that_stalls_and_is_then_cut_off_gives_up_its_clients(seed):
    world = OutageWorld(seed, quorum=True)
    world.partition(*([name] for name in HOSTS))
    world.freeze("n0", NODE_TIMEOUT)
    world.wait(1.1 * NODE_TIMEOUT)
    assert not world.cut_off
    world.wait(0.7 * NODE_TIMEOUT)
    assert world.cut_off
    assert not world.serving(0)


def test_a_stall_as_a_replica_gives_a_new_primary_no_time_to_ask_for_its_lease(seed):
    world = OutageWorld(seed, quorum=False)
    world.freeze("n1", 0.35 * NODE_TIMEOUT)
    world.wait(0.36 * NODE_TIMEOUT)
    world.crash("n0")
    world.order("n1", Failover(force=True))
    world.until(lambda: world.view("n1").me.slots, 1, "it is elected", 0.01)
    assert world.view("n1").state == "fail"
    world.until(lambda: world.serving(0) == ["n1"], 2 * NODE_TIMEOUT, "the old lease has ended")


def test_clients_wait_for_two_busy_replicas(seed):
    world = OutageWorld(seed, quorum=True)
    for name in ("n1", "n2"):
        world.compute(name, 3 * NODE_TIMEOUT)
    world.wait(3.5 * NODE_TIMEOUT)
    assert world.has_written_since(world.now - 0.2)
    assert (world.refusals, world.cut_off, elections(world)) == (0, 0, 0)


def test_the_hints_of_a_node_count_although_it_has_long_had_nothing_to_say(seed):
    world = OutageWorld(seed, quorum=False, shards=3)
    world.keys, keys = [], world.keys
    for name in world.hosts:
        world.reconfigure(name, busy_timeout=3 * NODE_TIMEOUT)
    world.wait(6 * NODE_TIMEOUT)
    assert world.machine("n7").silence_of(world.id("n3")) > 3 * NODE_TIMEOUT
    world.keys = keys
    world.compute("n3", 2 * NODE_TIMEOUT)
    for _ in range(10):
        world.order("n7", SendPublish(b"news", b"text", sharded=False))
        world.wait(0.2 * NODE_TIMEOUT)
    world.wait(NODE_TIMEOUT)
    assert len(world.hosts["n3"].delivered) == 10


def test_a_hint_that_is_sent_again_does_not_count(seed):
    world, chain = three_hosts(seed), busy.make_chain(b"secret", 5)
    world.reconfigure("n0", last_hint=chain[0])
    world.wait(1)
    world.freeze("n0", inf)
    for _ in range(15):
        for name in ("n1", "n2"):
            world._handle(world.hosts[name], Hinted(world.id("n0"), chain[3]))
        world.wait(0.1 * NODE_TIMEOUT)
    assert world.failed("n0", "n1")


def test_a_header_in_the_middle_of_a_slow_request_does_not_end_its_hints(seed):
    """PUBLISH sends one. Its value is news to the peer, but many hints have followed it."""
    world, chain = three_hosts(seed), busy.make_chain(b"secret", 100)
    world.reconfigure("n0", last_hint=chain[0])
    world.wait(1)
    world.freeze("n0", inf)
    for number, hint in enumerate(chain[1:]):
        for name in ("n1", "n2"):
            if number == 50:
                busy.learn_chain(world.machine(name)._core.peers[world.id("n0")], chain[5])
            world._handle(world.hosts[name], Hinted(world.id("n0"), hint))
        world.wait(0.04 * NODE_TIMEOUT)
    assert not world.failed("n0", "n1")


def test_the_last_data_host_serves_reads_and_keeps_its_predecessor_in_the_set(seed):
    world = three_hosts(seed, replicas=1, min_replicas=1)
    write(world)
    world.crash("n0")
    world.wait(1.5 * NODE_TIMEOUT)
    write(world, name="n1")
    world.ask("n1", 0)
    world.wait(0.1)
    written, read = world.operations
    assert (read.value, read.ended < inf) == (written.value, True)
    assert members(world, "n1") == {"n0", "n1"}
    nothing_is_lost(world)


def test_a_shard_in_which_nobody_can_replicate_fails_over_less_and_less_often(seed):
    world = OutageWorld(seed, quorum=True)
    world.full_sync_seconds = 0.0
    world.without_data_port.update(HOSTS)
    world.wait(15 * NODE_TIMEOUT)
    assert 0 < elections(world) <= 10
    world.without_data_port.clear()
    world.until(lambda: world.has_written_since(world.now - 0.2), 3 * NODE_TIMEOUT, "writes succeed")


def test_a_candidate_keeps_its_own_promise_to_the_former_leader(seed):
    """Only n1 renews the leader's lease, so n2 would accept another leader at once."""
    world = three_hosts(seed)
    world.drops = lambda sender, receiver, message: (sender, receiver) == ("n0", "n2")
    world.wait(1.5 * NODE_TIMEOUT)
    world.partition(["n0"], ["n1", "n2"])
    world.order("n1", Failover(force=True))
    world.until(lambda: world.machine("n1").copies_in_sync, 2 * NODE_TIMEOUT, "n1 leads", 0.01)
    assert world.now + world.hosts["n0"].skew >= world.stores["n0"].quorum_acks.order.until


def test_late_answers_cause_no_further_lease_requests(seed):
    world = three_hosts(seed)
    world.delay, before = 0.1 * NODE_TIMEOUT, world.machine("n0").messages_sent()["lease-req"]
    world.wait(5 * NODE_TIMEOUT)
    assert world.machine("n0").messages_sent()["lease-req"] - before <= 2 * 21
    assert world.serving(0) == ["n0"]


def test_a_link_whose_pings_wait_behind_published_messages_stays(unlisted):
    cluster = unlisted
    link = cluster.machine("n0")._core.peers[cluster.id("n1")].links.outbound
    cluster.drops = lambda sender, receiver, message: (sender, receiver) == ("n0", "n1") and isinstance(message, Ping)
    for _ in range(50):
        cluster.order("n0", SendPublish(b"channel", b"message", sharded=False))
        cluster.wait(0.1 * NODE_TIMEOUT)
    assert link in cluster.hosts["n0"].links
    cluster.until(lambda: link not in cluster.hosts["n0"].links, 5 * NODE_TIMEOUT, "the silent link is replaced")


def test_a_former_primary_follows_its_dead_successor(pairs):
    pairs.crash("n0")
    pairs.until(lambda: pairs.view("n1").owners[0] == pairs.id("n3"), 3 * NODE_TIMEOUT, "n3 takes over")
    pairs.crash("n3")
    pairs.restart("n0")
    pairs.until(lambda: pairs.view("n0").me.primary == pairs.id("n3"), 3 * NODE_TIMEOUT, "n0 follows")


def test_no_write_is_refused_when_the_node_timeout_changes(seed):
    world = OutageWorld(seed, quorum=True)
    for timeout in (30 * NODE_TIMEOUT, NODE_TIMEOUT / 2):
        for name in HOSTS:
            world.reconfigure(name, node_timeout=timeout)
        for _ in range(40):
            world.wait(0.1)
            assert has_leadership(world.machine("n0")._core)
    assert (world.refusals, world.cut_off, elections(world)) == (0, 0, 0)


def test_a_longer_node_timeout_does_not_extend_a_lease_that_was_granted_before(seed):
    world = OutageWorld(seed, quorum=True)
    world.partition(*([name] for name in HOSTS))
    world.reconfigure("n0", node_timeout=10 * NODE_TIMEOUT)
    core = world.machine("n0")._core
    assert core.now < granted_by_acceptors_until(core) < core.now + NODE_TIMEOUT


def test_a_lone_primary_that_meets_a_node_which_cannot_reach_it_refuses_after_one_node_timeout(seed):
    cluster = DurableWorld(2, seed, syncs=True, node_timeout=NODE_TIMEOUT)
    cluster.flow()
    cluster.introduce(["n0"])
    cluster.reconfigure("n0", announce_bus_port=1)
    cluster.wait(5)
    replies = cluster.machine("n0")._core.replies
    cluster.meet("n0", "n1")
    cluster.wait(0.5 * NODE_TIMEOUT)
    assert (replies.order.gathering, replies.order.refusal) == (True, "")
    cluster.wait(0.75 * NODE_TIMEOUT)
    assert "no majority" in replies.order.refusal
    cluster.reconfigure("n0", announce_bus_port=0)
    cluster.meet("n1", "n0")
    cluster.until(lambda: not replies.order.refusal, 5, "it serves again")


@pytest.mark.parametrize(("is_write", "waits"), [(False, False), (True, True)])
def test_a_busy_replica_that_is_not_needed_is_awaited_only_for_a_slow_write(seed, is_write, waits):
    world = OutageWorld(seed, quorum=True)
    world.reconfigure("n0", min_replicas=0)
    world.without_data_port.add("n2")
    world.wait(NODE_TIMEOUT)
    if is_write:
        world.compute("n0", NODE_TIMEOUT)
        world.wait(NODE_TIMEOUT)
    world.compute("n1", 4 * NODE_TIMEOUT)
    world.wait(NODE_TIMEOUT)
    assert world.has_written_since(world.now - 0.2) != waits


@pytest.mark.parametrize("is_replaced", [False, True])
def test_without_voters_a_primary_serves_at_once_after_a_stall_unless_it_was_replaced(seed, is_replaced):
    world = DurableWorld(6, seed, syncs=True, quorum=False, node_timeout=NODE_TIMEOUT)
    world.form_shards(3, 1)
    world.ask("n0", 0, 1, slow=2 * NODE_TIMEOUT)
    world.wait(0)
    for name in () if is_replaced else world.hosts:
        world.freeze(name, 2 * NODE_TIMEOUT)
    world.partition(["n0"], ["n3"])
    world.wait(2 * NODE_TIMEOUT + 0.1)
    assert (world.serving(0), world.cut_off) == ((["n3"], 1) if is_replaced else (["n0"], 0))
    assert (world.operations[0].ended > world.now) == is_replaced


def test_the_voters_change_however_slow_the_disks_are(seed):
    world = one_shard(seed, replicas=3, node_timeout=15.0)
    for host in world.hosts.values():
        host.disk_seconds = 1.5
    assert give_voters(world, "n1", "n2", "n3", limit=90) > 3


def test_a_replica_is_elected_although_every_vote_comes_after_a_second(seed):
    world = one_shard(seed, node_timeout=15.0)
    world._wire = lambda: world.now + 0.7
    world.crash("n0")
    world.until(world.writer, 45, "a replica serves")


def test_a_node_whose_host_has_accepted_the_link_gets_half_a_minute_for_its_handshake(strangers):
    strangers.drops = lambda *_: True
    strangers.meet("n0", "n1")
    assert strangers.until(lambda: len(strangers.view("n0").nodes) == 1, 31, "it gives up") > 29


def test_a_restarted_primary_asks_each_member_that_it_cannot_reach_in_turn(seed):
    world = DurableWorld(5, seed, syncs=True, node_timeout=NODE_TIMEOUT)
    world.form_shards(1, 4)
    give_voters(world, "n0", "n1", "n2")
    until_in_sync(world, 5)
    asked = set()

    def drops(sender, receiver, message):
        if isinstance(message, StepAside) and message.between:
            asked.add(message.between[1])
        return isinstance(message, StepAside) or {sender, receiver} in ({"n0", "n3"}, {"n0", "n4"})

    world.drops = drops
    world.crash("n0", "n1", "n2")
    world.restart("n0", "n1", "n2")
    world.until(lambda: len(asked) == 1, NODE_TIMEOUT, "one member is asked")
    world.until(lambda: asked == {world.id("n3"), world.id("n4")}, 2 * NODE_TIMEOUT, "the other is asked too")
