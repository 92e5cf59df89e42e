"""``shardkv.simulate``, the public simulator."""

import pytest

import shardkv


def test_a_failover_in_virtual_time() -> None:
    cluster = shardkv.simulate(seed=7)
    primary = cluster.primary_of("a")
    assert primary is not None
    assert cluster.write("a")
    cluster.wait(1)
    (replica,) = cluster.replicas_of(primary)
    cluster.kill(primary)
    assert not cluster.is_ok
    assert 2 <= cluster.wait_until_ok() <= 5
    assert cluster.primary_of("a") == replica
    assert cluster.failed(primary, seen_by=replica)
    assert cluster.lost_writes == 0
    cluster.restart(primary)
    cluster.wait(3)
    assert cluster.replicas_of(replica) == [primary]
    assert any("election won" in line.text for line in cluster.log)


def test_a_replica_takes_over_in_order_and_a_slot_moves() -> None:
    cluster = shardkv.simulate(nodes=6)
    old = cluster.primary_of("a")
    assert old is not None
    (replica,) = cluster.replicas_of(old)
    cluster.failover(replica)
    cluster.wait(2)
    assert cluster.primary_of("a") == replica
    target = next(name for name in cluster.primaries if name != replica)
    cluster.reshard("a", target)
    cluster.wait_until_ok()
    assert cluster.primary_of("a") == target


@pytest.mark.parametrize("moment", [0.05, 0.1, 0.2, 0.3, 0.5, 1.0])
def test_a_node_that_was_dead_a_moment_ago_keeps_the_place_that_it_is_given(moment: float) -> None:
    """Nodes that still had it marked FAIL must not trigger another failover."""
    cluster = shardkv.simulate(seed=5)
    once = cluster.primary_of("a")
    assert once is not None
    cluster.kill(once)
    cluster.wait_until_ok()
    successor = cluster.primary_of("a")
    assert successor is not None
    cluster.restart(once)
    while once not in cluster.replicas_of(successor):
        cluster.wait(0.001)
    cluster.wait(moment)
    cluster.failover(once)
    cluster.wait(5)
    assert cluster.primary_of("a") == once


def test_a_partition_and_its_end() -> None:
    cluster = shardkv.simulate(seed=3)
    alone = cluster.primary_of("a")
    assert alone is not None
    cluster.partition(alone)
    cluster.wait(10)
    assert cluster.primary_of("a") != alone
    cluster.heal()
    cluster.disturb(loss=0.1, delay=0.01)
    cluster.wait(10)
    cluster.heal()
    cluster.wait_until_ok()
    assert alone not in cluster.primaries


def test_the_same_seed_is_the_same_story() -> None:
    def story() -> list[str]:
        cluster = shardkv.simulate(seed=11, nodes=9, replicas=2)
        cluster.kill(cluster.primaries[0])
        cluster.wait_until_ok()
        return [str(line) for line in cluster.log]

    assert story() == story()


def test_a_cluster_that_cannot_be() -> None:
    with pytest.raises(ValueError, match=r"7 nodes cannot be divided into shards of 1 \+ 1"):
        shardkv.simulate(nodes=7)
