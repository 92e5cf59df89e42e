"""``shardkv-admin top`` on a terminal: it shows the cluster, outlives its nodes, and leaves no trace."""

import re
import signal
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

import pytest

from tests.support.oracle import Redis, Valkey
from tests.support.ports import free_port
from tests.support.processes import Node, Server, wait_for
from tests.support.terminal import OnTerminal
from tests.wire.admin.key_reports import admin, told

pytestmark = pytest.mark.wire

Cluster = Callable[..., list[Node]]


def top(node: Node, columns: int = 80, lines: int = 24) -> OnTerminal:
    """Run ``top`` on a terminal."""
    words = ("shardkv_cli.admin", "top", f"127.0.0.1:{node.port}", "--interval", "0.2")
    return OnTerminal(*words, columns=columns, lines=lines)


def left_as_it_was(terminal: OnTerminal) -> bool:
    """Whether the terminal is as before: its screen, its cursor, its keys."""
    return terminal.said.rstrip().endswith("\x1b[?25h\x1b[?1049l") and terminal.settings() == terminal.before


def test_a_cluster_is_seen_while_its_nodes_come_and_go(cluster_nodes: Cluster) -> None:
    options = {"cluster_require_full_coverage": "no", "maxmemory_policy": "allkeys-lfu", "slowlog_log_slower_than": -1}
    nodes = cluster_nodes(3, cluster_node_timeout=1000, **options)
    addresses = [f"127.0.0.1:{node.port}" for node in nodes]
    admin("create-cluster", *addresses, "--yes")
    with nodes[1].client() as client, top(nodes[0]) as terminal:
        terminal.shows("cluster ok  3 shards  3 nodes  all slots served")
        for address in addresses:
            assert address in terminal.screen
        logged = [("CONFIG", "SET", "slowlog-log-slower-than", number) for number in (0, -1)]
        client.pipeline([logged[0], ("EVAL", "for n = 1, 2e7 do end", 0, "\x1b[31m"), logged[1]])
        terminal.shows("EVAL for n = 1, 2e7 do end 0 \\x1b[31m")
        assert all(len(line) <= 80 for line in terminal.screen.splitlines())
        assert len(terminal.screen.splitlines()) <= 24
        nodes[0].kill()  # the one that was asked
        terminal.shows("slots not covered")
        terminal.shows("failed")
        wait_for(lambda: client.must("SET", "{c}used", "x"))  # on a busy machine its lease may have expired
        terminal.press("h")
        terminal.shows("{c}used")
        nodes[0].start()
        terminal.shows("all slots served")
        with top(nodes[0]) as another:
            another.shows("3 nodes  all slots served")
            admin("remove-node", addresses[1], addresses[0], "--yes")
            another.shows("2 nodes  all slots served")
        for node in nodes:
            node.kill()
        terminal.shows("cannot be reached")
        terminal.press("q")
        assert terminal.ended() == 0
        assert left_as_it_was(terminal)


def test_the_window_may_have_any_size(node: Node) -> None:
    with top(node, 200, 50) as terminal:
        terminal.shows("clients")
        for columns, lines in ((40, 10), (20, 5), (120, 30)):
            terminal.resize(columns, lines)
            terminal.process.send_signal(signal.SIGWINCH)
            wait_for(partial(fits, terminal, columns, lines))
        terminal.press("mok")  # sort orders
        terminal.press("\x03")  # Ctrl-C
        assert terminal.ended() == 0
        assert left_as_it_was(terminal)


def fits(terminal: OnTerminal, columns: int, lines: int) -> bool:
    """Whether the last frame is as large as the window: its last line is cut or whole accordingly."""
    shown = terminal.screen.splitlines()
    return len(shown) <= lines and max(map(len, shown)) <= columns and bool(shown)


def test_the_terminal_is_given_back_whatever_ends_it(node: Node) -> None:
    for number in (signal.SIGTERM, signal.SIGHUP):
        with top(node) as terminal:
            terminal.shows("ops/s")
            terminal.signal(number)
            assert terminal.ended() == 0
            assert left_as_it_was(terminal)
    with top(node) as terminal:
        terminal.shows("ops/s")
        terminal.press("\x1a")  # Ctrl-Z
        wait_for(terminal.stopped, 30)
        assert left_as_it_was(terminal)
        terminal.signal(signal.SIGCONT)
        wait_for(lambda: terminal.said.count("\x1b[?1049h") == 2)
        terminal.press("q")
        assert terminal.ended() == 0
        assert left_as_it_was(terminal)


def test_hot_keys_are_measured_on_request() -> None:
    with Node(save="") as node, node.client() as client, top(node) as terminal:
        client.must("SET", "much\x1b", "x")
        client.must("HOTKEYS", "START", "METRICS", 1, "CPU")
        terminal.shows("ops/s")
        terminal.press("h")
        terminal.shows("answered HOTKEYS START with")
        client.must("HOTKEYS", "STOP")
        terminal.press("h")
        wait_for(lambda: client.must("GET", "much\x1b") and re.search(r" ms  \S+  much\\x1b\n", terminal.screen))
        assert "answered" not in terminal.screen
        terminal.press("h")
        wait_for(lambda: "hot keys\n" not in terminal.screen)
        terminal.press("q")
        assert terminal.ended() == 0


def test_scripts_see_redis_once(oracle: Redis) -> None:
    seen_once(oracle)


def test_scripts_see_other_servers_once(valkey: Valkey, node: Node) -> None:
    for server in (valkey, node):
        seen_once(server)


def seen_once(server: Server) -> None:
    """As text and as a document."""
    address = f"127.0.0.1:{server.port}"
    shown = admin("top", address, "--interval", "0.1").stdout
    assert address in shown
    assert "ops/s" in shown
    assert "\x1b" not in shown
    document = told("top", address, "--interval", "0.1")
    assert document["state"] is None
    assert document["shards"][0]["primary"]["state"] == "ok"
    assert document["shards"][0]["primary"]["memory"] > 0
    assert document["commands"] == []  # its own requests are left out


def test_an_unreachable_server_is_reported_in_one_line(node: Node) -> None:
    refused = admin("top", f"127.0.0.1:{node.port + 1 if node.port < 65535 else 1}", code=1)
    assert refused.stderr.startswith("Error: ")


def test_a_cluster_of_redis_is_watched_as_well(redis_kind: type[Redis]) -> None:
    with ExitStack() as running:
        servers = [
            running.enter_context(redis_kind(cluster_enabled="yes", cluster_port=free_port(), save=""))
            for _ in range(3)
        ]
        addresses = [f"127.0.0.1:{server.port}" for server in servers]
        admin("create-cluster", *addresses, "--yes")
        with servers[0].client() as client, servers[1].client() as other:
            client.must("SET", "{b}large", "x" * 10_000)  # slot 3300
            target = other.must("CLUSTER", "MYID")
            assert isinstance(target, bytes)
            client.must("CLUSTER", "SETSLOT", 3300, "MIGRATING", target)
        seen = told("top", addresses[2], "--interval", "0.1")
        assert (seen["state"], seen["slots_served"], len(seen["shards"])) == ("ok", 16384, 3)
        assert seen["moving"] == [f"3300 from {addresses[0]} to {addresses[1]}: opened manually"]
        largest = told("bigkeys", addresses[2])["keys"]
        assert [(key["key"], key["node"]) for key in largest] == [("{b}large", addresses[0])]
