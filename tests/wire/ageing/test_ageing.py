"""No kind of event leaves garbage in a node, or makes it grow.

Caches fill during the first batches of events, and something is always under way. A leak, however, shows in every
batch. So the test repeats a batch until each figure has stayed level once.
"""

import json
from collections import Counter
from pathlib import Path

import pytest

from shardkv import Cluster, Server
from tests.support.certificates import Authority
from tests.support.endpoints import info_of
from tests.support.ports import free_ports
from tests.support.processes import wait_for
from tests.support.wire import Client
from tests.wire.ageing.events import EVENTS, LEFT, MANY, RIGHT

pytestmark = [pytest.mark.wire, pytest.mark.extended]

BATCHES = 12
#: A batch may add less than this to all nodes together.
TOO_MUCH = {"garbage": 1, "objects": MANY, "descriptors": 1, "threads": 1}
OPTIONS = {
    "durability": "quorum",
    "appendonly": "yes",
    "cluster_node_timeout": 15_000,
    "cluster_auth_secret": "ageing",
    "repl_diskless_sync_delay": 0,
    "repl_backlog_size": "16kb",
    "slowlog_max_len": 1,
    "cluster_slot_migration_log_max_len": 1,
    "loadmodule": Path(__file__).with_name("census.py"),
}


class World:
    """Two shards with a replica each, and a node outside the cluster."""

    def __init__(self, cluster, spare, tls):
        self.cluster, self.spare, self.tls = cluster, spare, tls

    @property
    def left(self):
        return self.cluster.primary_of(LEFT)

    @property
    def replica(self):
        return self.cluster.replicas_of(self.left)[0]

    def age(self):
        for node in self.cluster.nodes:
            with Client(node.host, node.port) as client:
                client("CENSUS.AGE")  # A loading replica refuses it.

    def settle(self):
        busy = ("rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled", "blocked_clients")
        self.cluster.wait_until_ok()
        wait_for(lambda: all(info[name] == "0" for info in map(info_of, self.cluster.nodes) for name in busy), 30)

    def take_census(self):
        self.settle()
        for node in self.cluster.nodes:
            node.request("CONFIG", "RESETSTAT")  # The histograms of latencies take long to fill.
        answers = [json.loads(node.request("CENSUS.TAKE")) for node in self.cluster.nodes]
        return [sum(map(Counter, column), Counter()) for column in zip(*answers, strict=True)]


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    authority = Authority(tmp_path_factory.mktemp("certificates"))
    cluster = Cluster(2, 1, endpoint=True, **OPTIONS, **authority.options())
    for node in cluster.nodes:
        node.options["tls-port"], node.options["metrics-port"] = free_ports(2)
    with cluster, Server(cluster_enabled=True, **OPTIONS) as spare:
        for key in (LEFT, RIGHT):
            cluster.primary_of(key).request("SET", key, "value")
        yield World(cluster, spare, authority.client())


def find_leaks(world, cause):
    """Return the figures that have grown in every batch, and the types of the last batch's garbage."""
    leaks = {name: [] for name in TOO_MUCH}
    _, before = world.take_census()
    for batch in range(BATCHES):
        cause(world)
        garbage, after = world.take_census()
        growth, before = after - before + Counter(garbage=garbage.total()), after
        if batch:  # The end of the previous test may have hidden growth in the first.
            leaks = {name: [*each, growth[name]] for name, each in leaks.items() if growth[name] >= TOO_MUCH[name]}
        if not leaks:
            break
    return leaks, garbage


def test_a_leak_is_noticed(world):
    leaks, _ = find_leaks(world, lambda world: world.left.request("CENSUS.LEAK"))
    assert leaks.keys() == {"garbage", "objects"}


@pytest.mark.parametrize("cause", EVENTS, ids=lambda cause: cause.__name__)
def test_events_leave_nothing_behind(world, cause):
    leaks, garbage = find_leaks(world, cause)
    assert not leaks, garbage
