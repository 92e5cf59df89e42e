"""Requests that a client sends while it is blocked, as libraries for Node.js do."""

from collections.abc import Iterator

import pytest

from tests.support.processes import Node, wait_for
from tests.support.replication import digests_agree, link_to
from tests.support.wire import Client, request

pytestmark = pytest.mark.wire


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node(repl_diskless_sync_delay=0, enable_debug_command="yes", busy_reply_threshold=50) as node:
        yield node


@pytest.fixture
def other(node: Node) -> Iterator[Client]:
    with node.client() as client:
        client.must("FLUSHALL")
        yield client


def send_while_blocked(worker: Client, other: Client, key: str, data: bytes) -> None:
    """Block the worker on a list, send more, and wait until the node has read it."""
    worker.must("PING")
    worker.send("BLPOP", key, 0)
    wait_for(lambda: b"flags=b" in other.must("CLIENT", "LIST"), 10)
    worker.send_bytes(data)
    other.must("PING")  # this round may come before the one that reads the data
    other.must("PING")


@pytest.mark.parametrize("count", [1, 4, 16, 17, 300])
def test_further_blocking_commands_are_served_in_order(node: Node, other: Client, count: int) -> None:
    with node.client() as worker:
        send_while_blocked(worker, other, "jobs", request("BRPOPLPUSH", "jobs", "active", 0) * count)
        other.must("LPUSH", "jobs", "first")
        assert worker.reply() == [b"jobs", b"first"]
        for number in range(count):
            other.must("LPUSH", "jobs", number)
            assert worker.reply() == b"%d" % number
        assert worker("LLEN", "active") == count


def test_transactions_scripts_and_errors_wait_for_their_turn(node: Node, other: Client) -> None:
    texts = (
        "SELECT 1",
        "MULTI",
        "INCR n",
        "EVAL return(redis.call('incr','n')) 0",
        "EXEC",
        "NOPE",
        "CLIENT REPLY SKIP",
    )
    with node.client() as worker:
        send_while_blocked(worker, other, "jobs", b"".join(request(*text.split()) for text in texts) + b"INCR n\r\n")
        assert other.pipeline([("SELECT", 1), ("GET", "n"), ("SELECT", 0), ("LPUSH", "jobs", 1)])[1] is None
        assert [worker.reply() for _ in range(6)] == [[b"jobs", b"1"], "OK", "OK", "QUEUED", "QUEUED", [1, 2]]
        assert worker.reply().text.startswith("ERR unknown command")
        assert worker("GET", "n") == b"3"


def test_an_incomplete_request_follows_the_complete_ones(node: Node, other: Client) -> None:
    data = request("INCR", "n") + request("ECHO", "last")
    with node.client() as worker:
        send_while_blocked(worker, other, "jobs", data[:-4])
        other.must("LPUSH", "jobs", 1)
        assert [worker.reply(), worker.reply()] == [[b"jobs", b"1"], 1]
        worker.send_bytes(data[-4:])
        assert worker.reply() == b"last"


def test_a_resumed_write_unblocks_the_next_client_and_reaches_the_replica(node: Node, other: Client) -> None:
    with (
        Node(enable_debug_command="yes") as replica,
        replica.client() as copy,
        node.client() as one,
        node.client() as two,
    ):
        link_to(node, copy)
        send_while_blocked(one, other, "a", request("RPUSH", "b", "second", "left"))
        two.send_bytes(request("BLPOP", "b", 0) + request("INCR", "n"))
        wait_for(lambda: other.must("CLIENT", "LIST").count(b"flags=b") == 2, 10)
        other.must("RPUSH", "a", "first")
        assert [one.reply(), one.reply(), two.reply(), two.reply()] == [[b"a", b"first"], 2, [b"b", b"second"], 1]
        wait_for(lambda: copy("GET", "n") == b"1", 10)
        assert digests_agree(other, copy)


def test_a_resumed_script_can_be_killed(node: Node, other: Client) -> None:
    with node.client() as worker:
        send_while_blocked(worker, other, "jobs", request("EVAL", "while true do end", 0) + request("ECHO", "after"))
        assert other("LPUSH", "jobs", 1) == 1
        wait_for(lambda: other("SCRIPT", "KILL") == "OK", 10)
        assert worker.reply() == [b"jobs", b"1"]
        assert "killed" in worker.reply().text
        assert worker.reply() == b"after"


def test_the_requests_of_a_client_that_leaves_while_blocked_do_not_run(node: Node, other: Client) -> None:
    with node.client() as worker:
        send_while_blocked(worker, other, "jobs", request("SET", "ran", 1))
    wait_for(lambda: b"flags=b" not in other.must("CLIENT", "LIST"), 10)
    assert other.pipeline([("LPUSH", "jobs", 1), ("LLEN", "jobs"), ("GET", "ran")]) == [1, 1, None]


def test_the_query_buffer_limit_applies() -> None:
    with Node(client_query_buffer_limit="1mb") as node, node.client() as worker, node.client() as other:
        send_while_blocked(worker, other, "jobs", request("PING") * 9000)
        assert worker.hung_up()
        assert b"client_query_buffer_limit_disconnections:1" in other.must("INFO", "stats")
