"""A bug in a task that is not vital leaves no client waiting, and the node then serves that task's feature again."""

import ast
import re
from contextlib import ExitStack, suppress
from functools import partial
from urllib.request import ProxyHandler, build_opener

import pytest

from shardkv.cluster.clients.front import FRONT_SLOT
from tests.released.released import V0_11
from tests.repository.sources import modules
from tests.support.any_cluster import ask
from tests.support.name_server import NameServer
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.wire import Client
from tests.support.wire_replies import NULL_ARRAY

pytestmark = [pytest.mark.wire, pytest.mark.extended]

OPTIONS = {"cluster_enabled": "yes", "save": "", "cluster_announce_ip": "kv.test", "cluster_proxy": "yes"}
#: The first node owns the slot of "b", and the second that of "a".
SLOT_OF_B = 3300


def side_tasks():
    """The names of all tasks that the source starts without declaring them vital."""
    names = set()
    for _, tree in modules("nodes"):
        for call in (each for each in ast.walk(tree) if isinstance(each, ast.Call)):
            position = {"start_task": 1, "side_task": 0}.get(getattr(call.func, "id", None))
            if position is not None and not any(keyword.arg == "vital" for keyword in call.keywords):
                names.add(call.args[position].value)
    return names


def soon(work):
    """Repeat until it is true. A connection may be closed, but a client that keeps waiting raises TimeoutError."""

    def attempt():
        with suppress(ConnectionError):
            return work()

    return wait_for(attempt, 60)


def use_metrics(node):
    with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{node.options['metrics-port']}/metrics") as page:
        return b"redis_up 1" in page.read()


def use_endpoint(node):
    with Client(node.host, node.options["endpoint-port"]) as client:
        return client("PING") == "PONG"


def change_front(old, new):
    """Move the front while the other node relays a client, whose connection it must then finish."""
    soon(partial(use_endpoint, new))
    with Client(new.host, new.options["endpoint-port"]) as client:
        client.must("PING")
        soon(lambda: ask(new, "CLUSTER", "MIGRATION", "IMPORT", FRONT_SLOT, FRONT_SLOT))  # once the last one has ended
        with pytest.raises(ConnectionError):
            client.read()
    soon(lambda: b"endpoint_front:1" not in ask(old, "INFO", "cluster"))


def meet_outdated_nodes(node):
    """Each of them is refused once."""
    for _ in range(2):
        with V0_11(cluster_enabled="yes", save="") as old:
            ask(old, "CLUSTER", "MEET", node.host, node.port)
            soon(lambda old=old: f"(bus port {old.port + 10000})" in node.log)
    soon(lambda: "Running again: Refusing an outdated node" in node.log)


def use_debugger(node):
    with node.client() as client:
        client.must("SCRIPT", "DEBUG", "YES")
        client.must("EVAL", "return 1", 0)
        return "endsession" in str(client("continue"))


def use_messages(one, two):
    """A burst is sent in batches, and a large message makes its publisher wait."""
    with two.client() as subscriber, one.client() as client:
        subscriber.must("SUBSCRIBE", "news")
        ask(one, "PUBLISH", "other", bytes(1_000_000))  # The first writing task takes its link with it.
        soon(lambda: "Writing to a bus link failed" in one.log)
        soon(lambda: ask(one, "PUBLISH", "news", "again") == 0 and subscriber.pending(0.1))
        client.must("PUBLISH", "news", "end")
        while subscriber.read()[2] != b"end":
            pass
        client.pipeline(
            [*(("PUBLISH", "news", number) for number in range(100)), ("PUBLISH", "news", bytes(12_000_000))]
        )
        assert [subscriber.read()[2][:2] for _ in range(101)] == [*(b"%d" % number for number in range(100)), bytes(2)]


def use_migrate(source, target):
    ask(source, "SET", "b", "moved")
    soon(lambda: ask(source, "MIGRATE", "kv.test", target.port, "b", 0, 10_000, "COPY", "REPLACE") == "OK")
    assert ask(target, "GET", "b") == b"moved"


def abandon_import(source, target):
    ask(target, "CLUSTER", "SETSLOT", SLOT_OF_B, "IMPORTING", ask(source, "CLUSTER", "MYID"))
    if not ask(target, "CLUSTER", "COUNTKEYSINSLOT", SLOT_OF_B) and "Checking an abandoned import" not in target.log:
        ask(source, "MIGRATE", target.host, target.port, "b", 0, 10_000, "COPY", "REPLACE")
    ask(target, "CLUSTER", "SETSLOT", SLOT_OF_B, "STABLE")
    return not ask(target, "CLUSTER", "COUNTKEYSINSLOT", SLOT_OF_B)


def use_periodic_jobs(node):
    with node.client() as client, node.client() as listener:
        client.must("CONFIG", "SET", "notify-keyspace-events", "Ex")
        listener.must("SUBSCRIBE", "__keyevent@0__:expired")
        client.must("SET", "{b}brief", 1, "PX", 1)
        assert listener.read()[2] == b"{b}brief"
        assert client("BLPOP", "{b}list", 0.01) is NULL_ARRAY
        soon(lambda: b"instantaneous_ops_per_sec:0" not in client("INFO", "stats"))
        client.must("CONFIG", "SET", "save", "1 1")
        soon(lambda: b"rdb_saves:0" not in client("INFO", "persistence"))


@pytest.mark.parametrize("is_pure", [False, True])
def test_each_side_task_fails_and_its_feature_works_again(tmp_path, monkeypatch, start_node, is_pure):
    monkeypatch.setenv("SHARDKV_PURE", "1" * is_pure)
    names, standalone = NameServer(tmp_path), start_node()
    names.set(kv=["::1", "127.0.0.1"])
    with ExitStack() as running:
        one, two = nodes = [
            Node(**OPTIONS, endpoint_port=free_port(), metrics_port=free_port(), cluster_seeds="seed.test:1")
            for _ in range(2)
        ]
        for node in nodes:
            node.program = names.program("from tests.support import task_bugs", "task_bugs.install()")
            running.enter_context(node)
        ask(one, "CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        ask(two, "CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        ask(one, "CLUSTER", "MEET", two.host, two.port)
        soon(lambda: all(b"cluster_state:ok" in ask(node, "CLUSTER", "INFO") for node in nodes))

        # A node connects anew when it learns the other's name, and messages on the old link would be lost.
        soon(lambda: b"kv.test:%d@" % two.port in ask(one, "CLUSTER", "NODES"))
        soon(lambda: ask(one, "SET", "a", "forwarded"))
        soon(lambda: use_metrics(one))
        for node in 3 * nodes:
            soon(partial(use_endpoint, node))
        soon(lambda: use_debugger(one) and "Running again: Waiting for a debugger" in one.log)
        meet_outdated_nodes(one)
        use_messages(one, two)
        use_migrate(one, standalone)
        use_periodic_jobs(one)
        for number in (17, 18, 19):
            with Client(one.host, one.options["endpoint-port"]) as client:
                client("CONFIG", "SET", "maxmemory-samples", number)
            soon(lambda number=number: ask(two, "CONFIG", "GET", "maxmemory-samples")[1] == b"%d" % number)
            soon(lambda: "Running again: Repeating options" in one.log + two.log)
        soon(partial(abandon_import, one, two))
        ask(two, "CLUSTER", "MIGRATION", "IMPORT", SLOT_OF_B, SLOT_OF_B)
        soon(lambda: ask(two, "CLUSTER", "COUNTKEYSINSLOT", SLOT_OF_B))
        soon(lambda: ask(one, "GET", "b") and not ask(one, "CLUSTER", "COUNTKEYSINSLOT", SLOT_OF_B))
        for old, new in 3 * [(two, one), (one, two)]:
            change_front(old, new)
        two.terminate()
        assert two.process.returncode == 0
        soon(lambda: "No address for seed.test" in one.log and "Running again: Looking up a seed" in one.log)

        log = one.log + two.log
        expected = side_tasks()
        assert set(re.findall(r"# (.*) failed:\n", log)) == set(re.findall(r"Running again: (.*)\.", log)) == expected
        assert not one.ended
