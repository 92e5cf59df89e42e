"""PUBLISH between nodes: small messages in one piece, large ones in parts, whole or not at all."""

from __future__ import annotations

from typing import Any

import pytest
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.bus.messages import PublishPart
from shardkv.cluster.bus.wire import encode
from shardkv.cluster.effects import Deliver
from shardkv.cluster.orders import SendPublish, SendPublishBatch
from shardkv.cluster.publishing import PART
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


def test_a_batch_counts_as_its_messages_and_reaches_a_node_before_0_8_one_by_one(cluster: Cluster) -> None:
    messages = ((b"a", b"1"), (b"b", b"2"))
    cluster.machine("n0")._core.peers[cluster.id("n1")].announced.is_since_0_8 = False
    cluster.order("n0", SendPublishBatch(messages))
    cluster.wait(1)
    for name, batches in (("n1", 0), ("n2", 1)):
        assert cluster.hosts[name].delivered == [Deliver(*each, sharded=False) for each in messages]
        counts = cluster.machine(name).messages_received()
        assert (counts["publish"], counts["publish-batch"]) == (2, batches)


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
