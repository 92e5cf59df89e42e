"""Published messages between real nodes that are busy, far behind, or of two releases."""

from contextlib import ExitStack

import pytest

from tests.released.released import LAST
from tests.support.any_cluster import OPTIONS, any_cluster, ask
from tests.support.processes import Node, wait_for
from tests.wire.cluster.name_script import SCRIPT

pytestmark = [pytest.mark.wire, pytest.mark.extended]

UNLIMITED = {"client_output_buffer_limit": "pubsub 0 0 0"}


def messages(count, size):
    return [b"%d " % number + bytes(size) for number in range(count)]


def test_a_node_that_is_busy_for_longer_than_a_link_may_be_silent_gets_all_messages():
    with any_cluster(Node, 2, cluster_node_timeout=2000, **UNLIMITED) as cluster:
        busy, other = cluster.owner_of(7629), cluster.owner_of(16383)
        with busy.client() as subscriber, busy.client() as script, other.client() as publisher:
            subscriber.must("SUBSCRIBE", "news")
            script.send("EVAL", SCRIPT.replace("+ 7", "+ 9"), 1, "k")
            sent = []
            while not script.pending(0.05):
                sent.append(b"%d " % len(sent) + bytes(20_000))
                publisher.must("PUBLISH", "news", sent[-1])
            assert [subscriber.read()[2] for _ in sent] == sent


def test_spublish_does_not_wait_for_the_link_to_another_shard():
    """Requests of one pipeline run in one round, in which the link cannot drain, unless one of them waits."""
    flood = ("EVAL", "return redis.call('PUBLISH', 'other', string.rep('0', 2e7))", 0)
    with any_cluster(Node, 2) as cluster, cluster.owner_of(3300).client() as client:
        wait_for(lambda: client("PUBLISH", "news", "x") == 0 and b"publish_sent" in client("CLUSTER", "INFO"), 60)

        def queued_after(command):
            links = client.pipeline([flood, (command, "b", "x"), ("CLUSTER", "LINKS")])[-1]
            return max(link[link.index(b"send-buffer-used") + 1] for link in links)

        assert queued_after("SPUBLISH") > 15_000_000
        wait_for(lambda: queued_after("PUBLISH") < 5_000_000, 60)


def test_a_cluster_with_the_last_release_delivers_every_message_both_ways():
    with ExitStack() as running:
        old, new = nodes = [running.enter_context(kind(**OPTIONS, **UNLIMITED)) for kind in (LAST, Node)]
        ask(old, "CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        ask(new, "CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        ask(new, "CLUSTER", "MEET", old.host, old.port)
        wait_for(lambda: all(b"cluster_state:ok" in ask(node, "CLUSTER", "INFO") for node in nodes), 60)
        sent = [*messages(200, 10), *messages(40, 300_000)]
        for one, other in (nodes, nodes[::-1]):
            with one.client() as publisher, other.client() as subscriber:
                subscriber.must("SUBSCRIBE", "news")
                publisher.pipeline([("PUBLISH", "news", message) for message in sent])
                assert [subscriber.read()[2] for _ in sent] == sent
