"""What one client does in a round affects the other clients of that round as if each had a round of its own."""

from collections.abc import Iterator

import pytest

from tests.support.processes import Node
from tests.support.wire import Client, request

pytestmark = pytest.mark.wire


def send_together(node: Node, *pipelines: tuple[Client, str]) -> None:
    """Let the node read these pipelines in one round, in this order. Requests are separated by semicolons."""
    for client, _ in pipelines:
        client.must("PING")
    node.pause()
    for client, text in pipelines:
        client.send_bytes(b"".join(request(*words.split()) for words in text.split(";")))
    node.resume()


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    """A node whose scripts count as busy after a millisecond."""
    with Node(save="", busy_reply_threshold=1) as node:
        yield node


@pytest.mark.parametrize("text", ["BLPOP list 0", "SUBSCRIBE news", "PING;" * 70 + "BLPOP list 0"], ids=len)
def test_a_killed_client_does_not_block_or_subscribe(node: Node, text: str) -> None:
    with node.client() as killer, node.client() as killed:
        send_together(node, (killer, f"CLIENT KILL ID {killed('CLIENT', 'ID')!r}"), (killed, text))
        assert killer.reply() == 1
        killer.must("RPUSH", "list", "a")
        assert killer.pipeline([("LPOP", "list"), ("PUBLISH", "news", "b")]) == [b"a", 0]


def test_a_busy_script_keeps_the_replies_of_others_in_order(node: Node) -> None:
    with node.client() as blocked, node.client() as pusher, node.client() as runner:
        sha = runner("SCRIPT", "LOAD", "for i = 1, 5e6 do end")
        assert isinstance(sha, bytes)
        script = f"EVALSHA {sha.decode()} 0"
        send_together(node, (blocked, "ECHO first;BLPOP list 0"), (pusher, "RPUSH list a"), (runner, script))
        assert [blocked.reply(), blocked.reply(), runner.reply()] == [b"first", [b"list", b"a"], None]


def test_woken_clients_wait_for_a_transaction_that_saves_the_cluster_state() -> None:
    node = Node(save="", cluster_enabled="yes")
    with node, node.client() as blocked, node.client() as waker, node.client() as runner:
        send_together(
            node,
            (blocked, "ECHO first;WAIT 1 0;CONFIG SET timeout 99"),
            (waker, f"CLIENT UNBLOCK {blocked('CLIENT', 'ID')!r}"),
            (runner, "MULTI;CONFIG GET timeout;CLUSTER ADDSLOTS 0;CONFIG GET timeout;EXEC"),
        )
        results = [runner.reply() for _ in range(5)][-1]
        assert isinstance(results, list)
        assert results[0] == results[-1]
        assert [blocked.reply() for _ in range(3)] == [b"first", 0, "OK"]


def test_no_write_is_acknowledged_after_the_final_snapshot() -> None:
    with Node(save="") as node, node.client() as early, node.client() as stopper, node.client() as late:
        send_together(node, (early, "SET early 1"), (stopper, "SHUTDOWN SAVE"), (late, "SET late 1"))
        assert early.reply() == "OK"
        with pytest.raises(ConnectionError):
            late.reply()
