"""Time series on real nodes: restarts, replicas, and clusters."""

from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

import shardkv
from tests.support.engine_client import EngineClient
from tests.support.processes import Node, wait_for
from tests.support.wire import Client

pytestmark = pytest.mark.wire

QUERIES = (
    "TS.QUERYINDEX kind=sensor room!=1",
    "TS.MGET WITHLABELS FILTER kind=sensor",
    "TS.MRANGE 3 + SELECTED_LABELS room AGGREGATION twa 4 EMPTY FILTER kind=sensor",
    "TS.MRANGE - + WITHLABELS FILTER kind=sensor GROUPBY room REDUCE std.s",
    "TS.MREVRANGE - + COUNT 2 AGGREGATION avg 5 FILTER room=(0,2) GROUPBY kind REDUCE sum",
    "TS.MRANGE - + FILTER kind=none",
    "TS.MRANGE 0 1 AGGREGATION min,max 2 EXCLUDEEMPTY FILTER kind=sensor",
    "TS.QUERYLABELS VALUES room",
)


def connect(node: shardkv.Server, resp3: bool = False) -> Client:
    return Client("127.0.0.1", node.port, resp3, timeout=60)


def add_rule(client: Client, tag: str) -> None:
    """A rule from ``{tag}s`` to ``{tag}d`` with a sum of 3 in its open bucket."""
    client.must("TS.CREATE", f"{{{tag}}}s")
    client.must("TS.CREATE", f"{{{tag}}}d", "LABELS", "tag", tag)
    client.must("TS.CREATERULE", f"{{{tag}}}s", f"{{{tag}}}d", "AGGREGATION", "sum", 10)
    client.must("TS.ADD", f"{{{tag}}}s", 1, 3)


def compacted(client: Client, tag: str) -> dict[int, float]:
    """The destination of that rule, found by its label."""
    [[_, _, samples]] = client.must("TS.MRANGE", "-", "+", "FILTER", f"tag={tag}")
    return {time: float(value) for time, value in samples}


def sensors() -> Iterator[list[str]]:
    random = Random(1)
    for number in range(20):
        for time in random.sample(range(20), 6):
            yield f"TS.ADD sensor:{number} {time} {random.random()} LABELS kind sensor room {number % 3}".split()


@pytest.fixture(scope="module")
def cluster() -> Iterator[shardkv.Cluster]:
    with shardkv.Cluster(shards=2, replicas=0) as started:
        with started.client() as client:
            for words in sensors():
                client.execute_command(*words)
        yield started


@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_rules_and_labels_survive_a_rewritten_aof(tmp_path: Path, preamble: str) -> None:
    options = {"dir": str(tmp_path), "appendonly": "yes", "aof_use_rdb_preamble": preamble}
    with Node(**options) as node, node.client() as client:
        add_rule(client, "a")
        client.must("BGREWRITEAOF")
        wait_for(lambda: b"aof_rewrite_in_progress:0" in client.raw("INFO", "persistence"))
        client.must("TS.ADD", "{a}s", 2, 4)
        client.must("TS.ADD", "later", 1, 1)
    with Node(**options, ts_retention_policy=5, ts_compaction_policy="max:1s:0") as node, node.client() as client:
        client.must("TS.MADD", "{a}s", 10, 0, "later", 100, 1)
        assert compacted(client, "a") == {0: 7}
        assert (client("DBSIZE"), len(client("TS.RANGE", "later", "-", "+"))) == (3, 2)


def test_a_replica_computes_the_same_compactions() -> None:
    with (
        Node(repl_diskless_sync_delay=0) as primary,
        Node() as replica,
        primary.client() as writer,
        replica.client() as reader,
    ):
        add_rule(writer, "a")
        reader.must("TS.CREATE", "replaced", "LABELS", "tag", "a")
        reader.must("REPLICAOF", primary.host, primary.port)
        wait_for(lambda: reader("EXISTS", "{a}s") == 1, 30)
        writer.must("TS.ADD", "{a}s", 2, 4)
        writer.must("TS.INCRBY", "{a}s", 1)
        assert writer("WAIT", 1, 15_000) == 1
        assert compacted(reader, "a") == {0: 7}
        assert reader("DUMP", "{a}s") == writer("DUMP", "{a}s")


@pytest.mark.parametrize("resp3", [False, True])
def test_every_shard_answers_like_a_single_node(cluster: shardkv.Cluster, resp3: bool) -> None:
    single = EngineClient(resp3=resp3)
    single.pipeline(*sensors())
    for node in cluster.nodes:
        with connect(node, resp3) as client:
            assert len(client("KEYS", "sensor:*")) in range(1, 20)
            for query in QUERIES:
                assert client.raw(*query.split()) == single.raw(*query.split()), query


def test_acl_key_patterns_apply_to_the_series_of_other_shards(cluster: shardkv.Cluster) -> None:
    with connect(cluster.nodes[0]) as client:
        own = [b"~" + key for key in client("KEYS", "sensor:*")]
        client.must("ACL", "SETUSER", "some", "on", "nopass", "+ts.mget", *own)
        client.must("ACL", "SETUSER", "all", "on", "nopass", "+ts.mget", "%R~sensor:*")
        client.must("AUTH", "some", "x")
        assert client.raw("TS.MGET", "FILTER", "kind=sensor").startswith(b"-NOPERM TSDB")
        client.must("AUTH", "all", "x")
        assert len(client.must("TS.MGET", "FILTER", "kind=sensor")) == 20


def test_a_rule_moves_with_its_slot(cluster: shardkv.Cluster) -> None:
    source = cluster.primary_of("whole")
    [target] = set(cluster.nodes) - {source}
    with connect(source) as old, connect(target) as new:
        add_rule(old, "whole")
        cluster.reshard("whole", target)
        new.must("TS.ADD", "{whole}s", 10, 0)
        assert compacted(old, "whole") == compacted(new, "whole") == {0: 3}


def test_a_rule_catches_up_after_its_keys_migrated_one_by_one(cluster: shardkv.Cluster) -> None:
    source = cluster.primary_of("each")
    [target] = set(cluster.nodes) - {source}
    with connect(source) as old, connect(target) as new:
        add_rule(old, "each")
        slot = old("CLUSTER", "KEYSLOT", "each")
        new.must("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
        old.must("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
        old.must("MIGRATE", "127.0.0.1", target.port, "{each}d", 0, 10_000)
        old.must("TS.MADD", "{each}s", 11, 4, "{each}s", 21, 5)
        assert compacted(old, "each") == {}
        old.must("MIGRATE", "127.0.0.1", target.port, "{each}s", 0, 10_000)
        for client in (new, old):
            client.must("CLUSTER", "SETSLOT", slot, "NODE", target.id)
        new.must("TS.ADD", "{each}s", 30, 0)
        assert compacted(old, "each") == {0: 3, 10: 4, 20: 5}


def test_the_compaction_policy_stays_within_the_slot(cluster: shardkv.Cluster) -> None:
    with connect(cluster.primary_of("cpu")) as client:
        client.must("CONFIG", "SET", "ts-compaction-policy", "max:1s:0")
        client.must("TS.ADD", "cpu", 1, 1)
        client.must("TS.ADD", "{cpu}:0", 1, 1)
        client.must("CONFIG", "SET", "ts-compaction-policy", "")
        assert client("TS.QUERYINDEX", "aggregation=MAX") == [b"{cpu}:0_MAX_1000", b"{cpu}_MAX_1000"]


@pytest.mark.parametrize("fault", ["pause", pytest.param("kill", marks=pytest.mark.long)])
def test_a_shard_that_is_down_makes_the_query_fail(fault: str) -> None:
    with shardkv.Cluster(shards=2, replicas=0) as cluster, connect(cluster.nodes[0]) as client:
        getattr(cluster, fault)(cluster.nodes[1])
        assert client.raw("TS.QUERYINDEX", "a=b").startswith(b"-CLUSTERDOWN")
