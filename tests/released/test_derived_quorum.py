"""A cluster of the last release with default options gets quorum once all its nodes are upgraded, and can go back."""

from contextlib import ExitStack

import pytest

from tests.released.released import LAST
from tests.support.any_cluster import ask
from tests.support.formed_clusters import addresses, admin
from tests.support.processes import Node, wait_for

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: The last release needs the last of these to hand over.
OPTIONS = {"cluster_enabled": "yes", "cluster_node_timeout": 4000, "repl_diskless_sync_delay": 0}
OPTIONS |= {"shutdown_on_sigterm": "failover"}


def test_quorum_comes_with_the_last_upgraded_node_and_goes_with_the_first_that_returns():
    with ExitStack() as stack:
        nodes = [stack.enter_context(LAST(**OPTIONS)) for _ in range(3)]
        admin("create-cluster", *addresses(nodes), "--replicas", 2, "--yes")
        written = []

        def restart(node, program, durability):
            """Returns what ``check`` says afterwards."""
            assert node.terminate(60) == 0
            node.program = program
            node.start()
            wanted = [[b"durability", durability]] * 3
            wait_for(lambda: [ask(each, "CONFIG", "GET", "durability") for each in nodes] == wanted, 60)
            said = wait_for(lambda: admin("check", addresses(nodes)[0]), 90)
            primary = next(each for each in nodes if ask(each, "ROLE")[0] == b"master")
            written.append(b"%d" % len(written))
            ask(primary, "RPUSH", "restarts", written[-1])
            assert ask(primary, "LRANGE", "restarts", 0, -1) == written
            return " ".join(said.split())

        restart(nodes[2], Node.program, b"local")
        restart(nodes[0], Node.program, b"local")
        assert "so a failover loses none" in restart(nodes[1], Node.program, b"quorum")
        assert f"because {addresses(nodes)[2]} runs an earlier release" in restart(nodes[2], LAST.command(), b"local")
        restart(nodes[0], LAST.command(), b"local")
        restart(nodes[1], LAST.command(), b"local")
