"""A node that restarts with a whole AOF need not wait for the other member of its in-sync set."""

import json
import shutil
from contextlib import suppress

import pytest

from tests.support.any_cluster import ask
from tests.support.forks import run_admin
from tests.support.processes import wait_for
from tests.support.reboots import reboot
from tests.support.voters import admin, place
from tests.wire.quorum.answers import first

pytestmark = [pytest.mark.wire, pytest.mark.extended]

PATIENCE = 60


def note_of(node):
    return node.folder / "appendonlydir" / "appendonly.aof.whole"


def noted_boot(node):
    """The boot to which a node's note is limited, None if it is not limited, or False without a note."""
    with suppress(FileNotFoundError):
        return json.loads(note_of(node).read_text())["boot"]
    return False


@pytest.fixture
def pair(cluster_nodes):
    """A primary and its replica, which have acknowledged a write. A witness is the third voter."""
    options = {"durability": "quorum", "appendonly": "yes", "appendfsync": "everysec", "cluster_node_timeout": 2000}
    primary, replica, _ = nodes = cluster_nodes(3, repl_diskless_sync_delay=0, **options)
    ask(primary, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    for node in nodes[1:]:
        ask(node, "CLUSTER", "MEET", primary.host, primary.port)
    wait_for(lambda: all(b"cluster_known_nodes:3" in ask(node, "CLUSTER", "INFO") for node in nodes), PATIENCE)
    first(replica.client, "CLUSTER", "REPLICATE", ask(primary, "CLUSTER", "MYID"))
    ask(replica, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    voters = [ask(node, "CLUSTER", "MYID") for node in nodes]
    first(primary.client, "CLUSTER", "SETVOTERS", *voters)
    wait_for(lambda: all(b"voters_record_sets:1" in ask(node, "CLUSTER", "INFO") for node in nodes), PATIENCE)
    wait_for(lambda: b"durability_copies_in_sync:2" in ask(primary, "INFO", "replication"), PATIENCE)
    assert first(primary.client, "SET", "k", "acknowledged") == "OK"
    wait_for(lambda: noted_boot(primary) and noted_boot(replica), PATIENCE)
    return primary, replica


def shut_down(node):
    with node.client() as client:
        client.send("SHUTDOWN", "NOW")
        wait_for(lambda: node.ended, PATIENCE)


def sync_each_write(node):
    ask(node, "CONFIG", "SET", "appendfsync", "always")
    wait_for(lambda: noted_boot(node) is None, PATIENCE)


def is_killed(node):
    node.kill()


def is_stopped_for_a_reboot(node):
    shut_down(node)
    reboot(node.folder)


def loses_power_and_has_synced_each_write(node):
    sync_each_write(node)
    loses_power(node)


def loses_power(node):
    node.kill()
    reboot(node.folder)


def loses_power_and_has_ceased_to_sync(node):
    sync_each_write(node)
    ask(node, "CONFIG", "SET", "appendfsync", "everysec")
    assert noted_boot(node) is not None
    wait_for(lambda: noted_boot(node), PATIENCE)
    loses_power(node)


def has_turned_its_aof_off(node):
    ask(node, "CONFIG", "SET", "appendonly", "no")
    node.kill()


def gets_a_copy_of_its_folder(node):
    node.kill()
    folder = note_of(node).parent
    shutil.copytree(folder.rename(folder.with_name("original")), folder)


def has_its_aof_cut_after_a_stop(node):
    aof = max(node.folder.glob("appendonlydir/*.incr.aof"))
    earlier = aof.read_bytes()
    ask(node, "SET", "later", 1)
    shut_down(node)
    aof.write_bytes(earlier)


def restart_without_the_replica(primary, replica, fate):
    """Until its restart, the primary keeps the replica in the set, however slow that is."""
    ask(primary, "CONFIG", "SET", "min-replicas-to-write", 1)
    fate(primary)
    replica.kill()
    primary.start()


@pytest.mark.parametrize("fate", [is_killed, is_stopped_for_a_reboot, loses_power_and_has_synced_each_write])
def test_a_primary_serves_without_its_replica_if_it(pair, fate):
    primary, replica = pair
    restart_without_the_replica(primary, replica, fate)
    assert first(primary.client, "GET", "k") == b"acknowledged"
    assert first(primary.client, "SET", "k", "alone") == "OK"
    replica.start()
    wait_for(lambda: b"durability_copies_in_sync:2" in ask(primary, "INFO", "replication"), PATIENCE)


@pytest.mark.parametrize(
    "fate",
    [
        loses_power,
        loses_power_and_has_ceased_to_sync,
        has_turned_its_aof_off,
        gets_a_copy_of_its_folder,
        has_its_aof_cut_after_a_stop,
    ],
)
def test_a_primary_waits_for_its_replica_if_it(pair, fate):
    primary, replica = pair
    restart_without_the_replica(primary, replica, fate)
    wait_for(lambda: primary.log.count("Not serving yet: waiting for a copy"), PATIENCE)
    assert b"shardkv_not_ready_code:awaiting-copies" in ask(primary, "INFO", "server")


def test_a_restarted_replica_can_be_forced_to_replace_its_primary(pair):
    primary, replica = pair
    primary.kill()
    shut_down(replica)
    replica.start()
    wait_for(lambda: b"durability_may_be_forced:1" in ask(replica, "INFO", "replication"), PATIENCE)
    wait_for(lambda: f"{place(replica)} --force" in run_admin("check", place(replica)).stdout, PATIENCE)
    admin("failover", place(replica), "--force", "--yes")
    assert first(replica.client, "GET", "k") == b"acknowledged"
