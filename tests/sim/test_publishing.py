"""PUBLISH between nodes: small messages in one piece, large ones in parts, whole or not at all."""

from typing import Any

import pytest
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.bus.messages import PublishPart
from shardkv.cluster.bus.wire import encode
from shardkv.cluster.clients.publishing import MOST_WAITING, PART
from shardkv.cluster.effects import Deliver
from shardkv.cluster.orders import SendPublish, SendPublishBatch
from shardkv.resp.replies import OK

LARGE = bytes(range(256)) * (5 * PART // 512) + b"end"


def test_every_node_gets_messages_of_any_size_in_order(cluster: Cluster) -> None:
    told = [b"first", LARGE, b"", LARGE[1:], b"last"]
    for payload in told:
        assert cluster.order("n0", SendPublish(b"channel", payload, sharded=False)) == OK
    cluster.wait(1)
    for name in ("n1", "n2", "n3", "n4"):
        assert cluster.hosts[name].delivered == [Deliver(b"channel", payload, sharded=False) for payload in told]
    assert cluster.hosts["n0"].delivered == []


def test_a_batch_counts_as_its_messages(cluster: Cluster) -> None:
    messages = ((b"a", b"1"), (b"b", b"2"))
    cluster.order("n0", SendPublishBatch(messages))
    cluster.wait(1)
    for name in ("n1", "n2"):
        assert cluster.hosts[name].delivered == [Deliver(*each, sharded=False) for each in messages]
        counts = cluster.machine(name).messages_received()
        assert (counts["publish"], counts["publish-batch"]) == (2, 1)


def test_large_messages_of_a_shard_stay_there(pairs: Cluster) -> None:
    channel = b"c" * (PART + 1)
    assert pairs.order("n0", SendPublish(channel, LARGE, sharded=True)) == OK
    pairs.wait(1)
    got = {name: host.delivered for name, host in pairs.hosts.items() if host.delivered}
    assert got == {"n3": [Deliver(channel, LARGE, sharded=True)]}


@pytest.mark.parametrize("lost", [0, 1, 2])
def test_of_a_message_that_lacks_a_part_nothing_comes(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, lost: int
) -> None:
    """Its link broke in between; the next one is whole again."""
    send, parts = Cluster._send, []

    def lossy(world: Cluster, host: Any, effect: Any) -> None:
        if isinstance(effect.message, PublishPart):
            parts.append(effect.message)
            if effect.message.at == lost * PART and len({part.size for part in parts}) == 1:
                return
        send(world, host, effect)

    monkeypatch.setattr(Cluster, "_send", lossy)
    for payload in (LARGE, LARGE[1:]):
        cluster.order("n0", SendPublish(b"channel", payload, sharded=False))
    cluster.wait(1)
    assert cluster.hosts["n1"].delivered == [Deliver(b"channel", LARGE[1:], sharded=False)]
    assert all(encode(part) for part in parts), "a part fits into a frame"


def test_a_batch_of_a_shard_stays_there(pairs):
    messages = ((b"a", b"1"), (b"b", b"2"))
    pairs.order("n3", SendPublishBatch(messages, sharded=True))
    pairs.wait(1)
    got = {name: host.delivered for name, host in pairs.hosts.items() if host.delivered}
    assert got == {"n0": [Deliver(*each, sharded=True) for each in messages]}
    assert pairs.machine("n0").messages_received()["publishshard"] == 2


def test_messages_wait_in_order_for_links_that_are_being_opened(shards):
    shards.crash("n8")
    shards.restart("n8")
    for number in range(50):
        shards.order("n8", SendPublish(b"news", b"%d" % number, sharded=False))
        shards.wait(0.001)
    shards.wait(1)
    for name in set(shards.hosts) - {"n8"}:
        assert [int(each.payload) for each in shards.hosts[name].delivered] == list(range(50))
    assert shards.machine("n8").dropped_messages == 0


def test_messages_are_dropped_and_counted_when_too_many_wait_or_the_peer_fails(pairs):
    pairs.crash("n3")
    pairs.wait(0.1)
    for _ in range(3):
        pairs.order("n0", SendPublish(b"news", bytes(MOST_WAITING // 2), sharded=True))
    assert pairs.machine("n0").dropped_messages == 1
    pairs.until(lambda: pairs.machine("n0").dropped_messages == 3, 3, "the others are given up")
    pairs.restart("n3")
    pairs.wait(3)
    assert not pairs.hosts["n3"].delivered


def test_a_burst_on_slow_links_costs_no_lease_and_a_broken_link_counts_its_rest(pairs):
    pairs.bandwidth = 2e6
    for _ in range(120):
        pairs.order("n0", SendPublish(b"news", bytes(100_000), sharded=False))
    pairs.wait(1.02)
    pairs.crash("n5")
    for _ in range(60):
        pairs.wait(0.1)
        assert pairs.write("n0")
    assert len(pairs.hosts["n1"].delivered) == 120
    assert 95 < pairs.machine("n0").dropped_messages <= 120 - len(pairs.hosts["n5"].delivered)
