"""Clients that I/O threads serve see the same behaviour as clients of the main thread."""

import socket
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from random import Random

import pytest

from tests.support.processes import Node, wait_for
from tests.support.wire import Client, Word, request
from tests.wire.clients.threaded import info, move_to_threads, threaded_clients

pytestmark = pytest.mark.wire


@pytest.fixture(scope="module")
def threaded() -> Iterator[Node]:
    """A node with two I/O threads."""
    with Node(save="", io_threads=3, io_threads_always_active="yes", busy_reply_threshold=20) as node:
        yield node
        assert node.terminate() == 0


@pytest.fixture
def clients(threaded: Node) -> Iterator[list[Client]]:
    """Its clients; it holds no keys."""
    with threaded_clients(threaded) as made:
        made[0].must("FLUSHALL")
        yield made


def test_replies_keep_their_order_while_clients_change_threads(threaded: Node, clients: list[Client]) -> None:
    random = Random(1)
    for _ in range(10):
        expected = []
        for number, client in enumerate(clients):
            requests: list[tuple[Word, ...]] = []
            values = [random.randbytes(random.choice([1, 9, 9, 9, 700, 5000, 20_000, 70_000])) for _ in range(4)]
            for value in values:
                other = random.choice([("PING",), ("NOSUCH",), ("BLPOP", "none", "0.001"), ("CLIENT", "ID")])
                requests += [("SET", number, value), other, ("GET", number)]
            data = b"".join(request(*words) for words in requests)
            while data:
                size = random.choice([3, 50, 4000, 40_000])
                client.send_bytes(data[:size])
                data = data[size:]
            expected.append(values)
        for client, values in zip(clients, expected, strict=True):
            assert [client.reply() for _ in range(12)][2::3] == values
        move_to_threads(threaded, clients)


def test_a_client_that_reads_late_gets_every_reply(clients: list[Client]) -> None:
    slow, other = clients[:2]
    other.must("SET", "value", b"v" * 60_000)
    for count in range(1, 61):
        slow.send_bytes(request("GET", "value") * 3 + request("INCR", "count"))
        wait_for(lambda count=count: other("GET", "count") == b"%d" % count)  # type: ignore[misc]  # a default argument
    for count in range(1, 61):
        assert [slow.reply() for _ in range(4)] == [*[b"v" * 60_000] * 3, count]


def test_the_output_limit_closes_a_client_of_a_thread(clients: list[Client]) -> None:
    slow, other = clients[:2]
    other.must("SET", "value", b"v" * 60_000)
    other.must("CONFIG", "SET", "client-output-buffer-limit", "normal 1mb 0 0")
    slow.send_bytes(request("GET", "value") * 500)
    wait_for(lambda: info(other, "client_output_buffer_limit_disconnections") == 1)
    other.must("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0")


def test_connections_end_in_every_usual_way(clients: list[Client]) -> None:
    killer, killed, quitting, half_closed, blocked, broken = clients
    assert killer("CLIENT", "KILL", "ID", str(killed("CLIENT", "ID"))) == 1
    assert quitting.raw("QUIT") == b"+OK\r\n"
    half_closed.send("ECHO", "last")
    half_closed.socket.shutdown(socket.SHUT_WR)
    assert half_closed.reply() == b"last"
    blocked.send("BLPOP", "list", 0)
    blocked.close()
    broken.send_bytes(b"*1\r\n$x\r\n")
    assert b"Protocol error" in broken.read_raw()
    assert all(client.hung_up() for client in (killed, quitting, half_closed, broken))
    wait_for(lambda: info(killer, "connected_clients") == 1)


def test_blocked_clients_and_subscribers_are_woken(clients: list[Client]) -> None:
    writer, blocked, subscriber = clients[:3]
    blocked.send("BLPOP", "list", 0)
    subscriber("SUBSCRIBE", "news")
    wait_for(lambda: info(writer, "blocked_clients") == 1)
    assert writer.pipeline([("RPUSH", "list", "a"), ("PUBLISH", "news", "b")]) == [1, 1]
    assert blocked.reply() == [b"list", b"a"]
    assert subscriber.reply() == [b"message", b"news", b"b"]


def test_a_busy_script_can_be_killed(clients: list[Client]) -> None:
    runner, other = clients[:2]
    runner.send("EVAL", "while true do end", 0)
    wait_for(lambda: other.raw("GET", "key").startswith(b"-BUSY"))
    runner.send("ECHO", "next")
    other.must("SCRIPT", "KILL")
    assert b"killed" in runner.read_raw()
    assert runner.reply() == b"next"


def test_a_lone_client_returns_to_the_main_thread(clients: list[Client]) -> None:
    assert info(clients[0], "io_threads_active") == 1
    assert info(clients[0], "io_threaded_writes_processed") > 0
    for client in clients:
        for _ in range(100):
            client("PING")
    assert info(clients[0], "io_threads_active") == 0


def threads_that_run(node: Node, action: Callable[[], object]) -> int:
    """How many of a node's two I/O threads use CPU time during an action."""
    tasks = [task for task in Path(f"/proc/{node.pid}/task").iterdir() if "io_thd" in (task / "comm").read_text()]
    assert len(tasks) == 2
    before = [(task / "schedstat").read_text() for task in tasks]
    action()
    return sum((task / "schedstat").read_text() != times for task, times in zip(tasks, before, strict=True))


def test_threads_sleep_while_their_clients_are_idle(threaded: Node, clients: list[Client]) -> None:
    with threaded.client() as other:
        wait_for(lambda: threads_that_run(threaded, lambda: other("BLPOP", "none", "0.1")) == 0)


def test_a_light_load_uses_one_thread_unless_all_are_always_active(threaded: Node, clients: list[Client]) -> None:
    def threads_in_use_are(count: int) -> bool:
        move_to_threads(threaded, clients)  # not measured: its SIGSTOP wakes every thread
        return threads_that_run(threaded, lambda: [client("PING") for client in clients * 3]) == count

    for always, expected in (("no", 1), ("yes", 2), ("no", 1), ("yes", 2)):
        clients[0].must("CONFIG", "SET", "io-threads-always-active", always)
        wait_for(partial(threads_in_use_are, expected))


def test_acknowledged_writes_survive_a_rewrite_and_a_kill() -> None:
    with Node(save="", io_threads=2, appendonly="yes", appendfsync="always") as node:
        with threaded_clients(node) as writers:
            writers[0].must("BGREWRITEAOF")
            for _ in range(20):
                for client in writers:
                    client.send("INCR", "count")
                for client in writers:
                    client.reply()
            node.kill()
        with node.start().client() as client:
            assert client("GET", "count") == b"120"
            with threaded_clients(node) as last:
                last[0].send("SHUTDOWN")
                assert all(each.hung_up() for each in last)
                wait_for(lambda: node.ended)
