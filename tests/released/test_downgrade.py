"""An AOF that this version and 783d850f write in turns."""

import pytest

from tests.released.released import V0_5_EARLY
from tests.support.processes import Node, wait_for
from tests.support.replication import replication

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def run_and_write(node: Node) -> dict[str, str]:
    """Start the node, write and stop it. Returns what it has said of its history."""
    with node.start().client() as client:
        wait_for(lambda: isinstance(client("INCR", "n"), int), 30)
        history = replication(client)
    node.terminate()
    return history


def test_what_a_release_without_positions_has_appended_belongs_to_no_history() -> None:
    with Node(cluster_enabled="yes", appendonly="yes", repl_diskless_sync_delay=0) as node:
        with node.client() as client, node.client() as replica:
            client.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            replica.must("PSYNC", "?", -1)  # offsets count from the first replica on
            wait_for(lambda: client("INCR", "n") == 1, 30)
            first = replication(client)
        node.terminate()
        second = run_and_write(node)
        assert second["master_replid2"] == first["master_replid"]

        with V0_5_EARLY() as released:
            node.program = released.program
        downgraded = run_and_write(node)
        assert int(downgraded["master_repl_offset"]) > int(second["master_repl_offset"])

        node.program = Node.program
        upgraded = run_and_write(node)
        assert upgraded["master_replid2"] == "0" * 40
        assert int(upgraded["master_repl_offset"]) > int(downgraded["master_repl_offset"])
