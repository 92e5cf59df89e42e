"""A key keeps its idle time or its LFU counter wherever it is loaded."""

import pytest

import shardkv
from tests.support.wire import Client

pytestmark = pytest.mark.wire


@pytest.mark.parametrize(
    ("policy", "measure", "unit"), [("allkeys-lru", "IDLETIME", 10_000), ("allkeys-lfu", "FREQ", 50)]
)
def test_usage_survives_a_migration_a_reload_and_a_restart(policy: str, measure: str, unit: int) -> None:
    keys = [(0, "{k}small", 10, 1), (0, "{k}large", 100_000, 2), (1, "{k}small", 10, 3), (1, "{k}large", 100_000, 4)]

    def check() -> None:
        with Client(target.host, target.port) as client:
            for db, key, _, units in keys:
                client.must("SELECT", db)
                assert round(client.must("OBJECT", measure, key) / unit) == units

    options = {"maxmemory": "100mb", "maxmemory_policy": policy, "cluster_databases": 2, "enable_debug_command": "yes"}
    with shardkv.Cluster(shards=2, replicas=0, appendonly=False, cluster_node_timeout=15_000, **options) as cluster:
        source = cluster.primary_of("k")
        (target,) = (node for node in cluster.nodes if node is not source)
        with Client(source.host, source.port) as client:
            for db, key, size, units in keys:
                client.must("SELECT", db)
                client.must("SET", key, bytes(size))
                client.must("RESTORE", key, 0, client.must("DUMP", key), "REPLACE", measure, units * unit)
        cluster.reshard("k", target)
        check()
        target.request("DEBUG", "RELOAD")
        check()
        cluster.kill(target)
        cluster.restart(target)
        cluster.wait_until_ok()
        check()
