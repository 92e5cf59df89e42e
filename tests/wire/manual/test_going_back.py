"""An application moves into the cluster of deploying.md, and goes back to its old servers by the manual's commands."""

import json
import shlex
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.any_cluster import any_cluster, ask, place
from tests.support.backup_clusters import library
from tests.support.manual import blocks
from tests.support.oracle import Redis88
from tests.support.processes import Server, wait_for
from tests.support.production import Production
from tests.support.replication import link_is_up
from tests.wire.manual.operators_shell import operators_shell

pytestmark = [pytest.mark.wire, pytest.mark.extended]

PAGE = "docs/migration.md"
PASSWORD = "old-password"


def move_in(cluster: Production, old: Server) -> None:
    """After the cutover, the application changes and deletes keys, and a library. Then the printed commands open the
    old servers again."""
    words = f"redis://{place(old)}", "--to", cluster.primary().place, "--hold", 5, "--yes", "--json"
    done = cluster.run_admin("import", *words)
    assert done.returncode == 0, done.stderr
    with cluster.primary().client() as client:
        for words in (("DEL", "{a}paid"), ("INCR", "{b}visits"), ("SET", "new", 1), ("FUNCTION", "FLUSH")):
            client.must(*words)
    for command in json.loads(done.stdout)["reopen"]:
        subprocess.run(shlex.split(command), check=True)


def go_back(cluster: Production, old: list[Server], heading: str) -> None:
    first = old[0]
    meanings = {"10.0.0.1:7000": cluster.hosts[1].place, "OLD-PASSWORD": PASSWORD}
    meanings |= dict.fromkeys(("OLD-PRIMARY:6379", "REDIS:6379"), place(first))
    meanings["OLD-PRIMARY -p 6379"] = f"{first.host} -p {first.port}"
    lines = blocks(PAGE, "text", "## Going back")[0] + blocks(PAGE, "text", heading)[0]
    with ExitStack() as stack:
        clients = [stack.enter_context(server.client()) for server in old]
        for client in clients:
            client.must("CONFIG", "SET", "requirepass", PASSWORD)
            stack.callback(client.must, "CONFIG", "SET", "requirepass", "")
        with operators_shell(cluster, lines, meanings) as shell:
            said = "".join(shell.communicate(timeout=240))
        assert (shell.returncode, "Nothing is missing" in said, "keeps" in said) == (0, True, False), said
        clients = [client for client in clients if client.must("ROLE")[0] == b"master"]
        found = {key: client.must("GET", key) for client in clients for key in client.must("KEYS", "*")}
        assert found == {b"{b}visits": b"2", b"new": b"1"}
        assert not any(client.must("FUNCTION", "LIST") for client in clients)


def test_back_to_a_server_with_sentinel(tmp_path: Path) -> None:
    with Production() as cluster, Redis88(save="", repl_diskless_sync_delay=0) as old:
        ask(old, "MSET", "{a}paid", 1, "{b}visits", 1)
        ask(old, "FUNCTION", "LOAD", library("a"))
        move_in(cluster, old)
        (tmp_path / "sentinel.conf").write_text(
            f"sentinel monitor shop {old.host} {old.port} 1\nsentinel auth-pass shop {PASSWORD}\n"
        )
        sentinel = Redis88(bind=old.host)
        sentinel.program = (*sentinel.program, str(tmp_path / "sentinel.conf"), "--sentinel")
        with Redis88(save="", replicaof=(old.host, old.port)) as replica, replica.client() as client, sentinel:
            wait_for(lambda: link_is_up(client), 60)
            go_back(cluster, [old], "### To a server with Sentinel")
            wait_for(lambda: set(client.must("KEYS", "*")) == {b"{b}visits", b"new"}, 60)
            assert int(ask(sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop")[1]) == old.port


@pytest.mark.long
def test_back_to_redis_cluster() -> None:
    with Production() as cluster, any_cluster(Redis88, 2, 1) as old:
        old.write([("SET", "{a}paid", 1), ("SET", "{b}visits", 1)])
        for node in old.primaries:
            ask(node, "FUNCTION", "LOAD", library("a"))
        move_in(cluster, old.nodes[0])
        go_back(cluster, old.nodes, "### Leaving for Redis Cluster")
