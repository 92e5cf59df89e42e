"""A primary that gets SIGTERM while it writes its initial AOF finishes that file, and then stops."""

import os
import re
import signal

import pytest

from tests.support.processes import wait_for
from tests.support.replication import link_to, replication

pytestmark = pytest.mark.wire

WAITS = "Waiting for the initial AOF before shutting down."
#: With these options, a child that saves a key takes ten minutes.
SLOW = {"save": "", "rdb_key_save_delay": 600_000_000}


def signal_child(node, number):
    os.kill(int(re.findall(r"started by pid (\d+)", node.log)[-1]), number)


def let_finish(node):
    """Abort the slow child. The node starts another one, which is quick."""
    with node.client() as client:
        client.must("CONFIG", "SET", "rdb-key-save-delay", 0)
    signal_child(node, signal.SIGUSR1)


def terminate(node):
    node.signal(signal.SIGTERM)
    wait_for(lambda: WAITS in node.log)


@pytest.fixture
def waiting(start_node):
    """A node that has got SIGTERM during its initial AOF."""
    node = start_node(**SLOW)
    with node.client() as client:
        client.must("SET", "key", 1)
        client.must("CONFIG", "SET", "appendonly", "yes")
    terminate(node)
    return node


def test_a_replica_that_was_promoted_right_after_a_full_sync_stops_with_all_its_keys(start_node):
    primary, node = start_node(repl_diskless_sync_delay=0), start_node(**SLOW, appendonly="yes")
    with primary.client() as writer, node.client() as client:
        writer.must("SET", "copied", 1)
        link_to(primary, client)
        wait_for(lambda: "rewriting started by pid" in node.log)
        client.must("REPLICAOF", "NO", "ONE")
        terminate(node)
        client.must("SET", "written meanwhile", 2)
    let_finish(node)
    assert node.process.wait(20) == 0
    with node.start().client() as client:
        assert client.must("MGET", "copied", "written meanwhile") == [b"1", b"2"]


def test_the_node_also_waits_for_an_initial_aof_that_is_scheduled_behind_a_snapshot(start_node):
    node = start_node(**SLOW)
    with node.client() as client:
        client.must("SET", "key", 1)
        client.must("BGSAVE")
        client.must("CONFIG", "SET", "appendonly", "yes")
    terminate(node)
    let_finish(node)
    assert node.process.wait(20) == 0
    assert "Background AOF rewrite finished successfully" in node.log


@pytest.mark.parametrize("words", ["SHUTDOWN FORCE", "CONFIG SET appendonly no"])
def test_a_command_that_gives_up_the_aof_ends_the_wait(waiting, words):
    with waiting.client() as client:
        client.send(*words.split())
        assert waiting.process.wait(20) == 0


def test_sigint_ends_the_wait(waiting):
    waiting.signal(signal.SIGINT)
    waiting.process.wait(20)
    assert "You insist" in waiting.log


def test_shutdown_abort_keeps_the_node_running(waiting):
    with waiting.client() as client:
        client.must("SHUTDOWN", "ABORT")
        let_finish(waiting)
        wait_for(lambda: "rewrite finished successfully" in waiting.log)
        assert "shutdown_in_milliseconds" not in replication(client, "server")


def test_the_node_keeps_running_if_the_aof_fails(waiting):
    signal_child(waiting, signal.SIGKILL)
    wait_for(lambda: "The initial AOF could not be written, can't exit." in waiting.log)
    with waiting.client() as client:
        assert "shutdown_in_milliseconds" not in replication(client, "server")
        assert client.must("GET", "key") == b"1"
        assert client("INCR", "key").code == "MISCONF"
    waiting.kill()
