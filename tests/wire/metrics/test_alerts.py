"""The Prometheus rules in examples/, evaluated by promtool, and the metrics of real nodes that they rest on."""

import json
import re
import subprocess

import pytest
from shardkv_node.metrics.names import GAUGES

from tests.support.forks import run_admin
from tests.support.ports import free_port
from tests.support.processes import wait_for
from tests.wire.metrics.prometheus import RULES, prometheus_program
from tests.wire.metrics.scraping import ask, families, samples, value

pytestmark = pytest.mark.wire


@pytest.mark.extended
def test_nodes_report_their_votes_copies_and_readiness(cluster_nodes):
    ports = [free_port() for _ in range(3)]
    options = {"durability": "quorum", "cluster_node_timeout": 2000, "repl_diskless_sync_delay": 0}
    nodes = [node for port in ports for node in cluster_nodes(1, metrics_port=port, **options)]
    assert b"has not joined" in ask(ports[0], "/ready")[1]
    places = [f"127.0.0.1:{node.port}" for node in nodes]
    assert run_admin("create-cluster", *places, "--replicas", 2, "--yes").returncode == 0
    wait_for(lambda: all(ask(port, "/ready")[0].status == 200 for port in ports), 20)
    wait_for(lambda: value(families(ports[0]), "redis_durability_copies_in_sync") == 3, 20)
    wait_for(lambda: all(value(families(port), "redis_cluster_copy") == 1 for port in ports), 20)
    assert [value(families(port), "redis_cluster_voter", ip="127.0.0.1") for port in ports] == [1, 1, 1]
    wait_for(lambda: all(value(families(port), "redis_cluster_voters_record_sets") == 1 for port in ports), 20)
    with nodes[0].client() as client:
        assert client("NOSUCHCOMMAND").code == "ERR"  # errors have a metric once there is one
    found = [sample for port in ports for sample in samples(families(port))]
    assert len({labels["shard"] for name, labels, _ in found if name == "redis_cluster_copy"}) == 1
    of_several_shards = f"redis_{GAUGES['cross_shard_oldest_lock_ms']}"
    of_tls = {f"redis_{name}" for name in GAUGES.values() if name.startswith("tls_")}
    absent = set(re.findall(r"\bredis_\w+", RULES.read_text())) - {name for name, _, _ in found}
    assert absent == {of_several_shards, *of_tls, "redis_cluster_failing_node"}

    with nodes[1].client() as client:
        client.must("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    wait_for(lambda: value(families(ports[1]), "redis_cluster_copy") == 0)
    for node in nodes[1:]:
        node.kill()
    wait_for(lambda: value(families(ports[0]), "redis_cluster_failing_nodes") == 2, 20)
    named = [labels for name, labels, _ in samples(families(ports[0])) if name == "redis_cluster_failing_node"]
    assert sorted(labels["address"] for labels in named) == sorted(places[1:])
    wait_for(lambda: ask(ports[0], "/ready")[0].status == 503, 20)


def series(layout, changes):
    """The metrics of a cluster. A node is its host, its shard, and ``*`` if it votes; a shard's primary comes first.
    ``changes`` are values of the last node."""
    nodes, shards = layout.split(), set()
    for number, (ip, shard, *votes) in enumerate(nodes):
        values = {
            "up": 1,
            "redis_cluster_state": 1,
            "redis_cluster_slots_assigned": 16384,
            "redis_cluster_voter": len(votes),
            "redis_cluster_copy": 1,
            "redis_durability_quorum": 1,
            "redis_memory_used_bytes": 50,
            "redis_mem_not_counted_for_eviction_bytes": 2,
            "redis_memory_max_bytes": 100,
        }
        values |= {"redis_slave_info": 1} if shard in shards else {"redis_instance_info": 1}
        values |= changes if number == len(nodes) - 1 else {}
        shards.add(shard)
        more = {"redis_cluster_voter": f',ip="{ip}"', "redis_cluster_copy": f',ip="{ip}",shard="{shard}"'}
        more["redis_errors_total"] = f',err="{values.pop("err", "OOM")}"'
        more["redis_instance_info"] = f',role="{values.pop("role", "master")}"'
        for name, level in values.items():
            labels = f'job="shardkv",instance="{number}"{more.get(name, "")}'
            growth = level if name.endswith("_total") else 0
            yield {"series": f"{name}{{{labels}}}", "values": f"{level}+{growth}x40"}


THREE = "a1* b1* c1*"
ALONE = {"redis_cluster_state": 0, "redis_cluster_slots_assigned": 0, "redis_cluster_known_nodes": 1}
CASES = [
    (THREE, {}, ""),
    ("a1* a2* a3* a1 a2 a3", {}, ""),
    ("a1* b2* c3* b1 c2 a3", {}, ""),
    ("b1* b2* c3* a1 c2 a3", {}, "HostHasMostVotes"),
    ("a1* b1* c1* a1", {}, "HostHasMostNodes"),
    ("a1* b1* c1* a1", {"redis_cluster_voters_record_sets": 0}, "HostHasMostNodes"),
    ("a1* b1* c1* a1", {"redis_cluster_voters_record_sets": 1}, ""),
    ("a1* b2* c3* a1 c2 b3", {}, "ShardOnOneHost"),
    ("a1* b2* c3* b1 c2 a3", {"redis_cluster_copy": 0}, "ReplicaCannotTakeOver ShardOnOneHost"),
    ("a1* a1 a1", {}, "TooFewVoters"),
    (THREE, {"redis_durability_quorum": 0}, "DurabilityDiffers"),
    (THREE, {"up": 0}, "NodeDown"),
    ("a1*", {"up": 0}, "NodeDown AllNodesDown"),
    (THREE, {"redis_errors_total": 1}, "OutOfMemory"),
    (THREE, {"redis_memory_used_bytes": 95}, "MemoryNearlyFull"),
    (THREE, {"redis_memory_used_bytes": 95, "redis_evicted_keys_total": 1}, ""),
    (THREE, {"redis_memory_max_bytes": 0}, ""),
    (THREE, {"redis_aof_last_bgrewrite_status": 0}, "DiskFailing"),
    (THREE, {"redis_refusing": 1}, "RequestsRefused"),
    (THREE, {"redis_errors_total": 1, "err": "MASTERDOWN"}, "ReadsRefused"),
    (
        THREE,
        {"redis_errors_total": 0, "err": "LOADING", "redis_refusing": 0, "redis_rejected_connections_total": 0},
        "",
    ),
    (THREE, {"redis_rejected_connections_total": 1}, "ConnectionsRefused"),
    (THREE, {"redis_cross_shard_oldest_lock_milliseconds": 61_000}, "TransactionStuck KeysLocked"),
    ("a1*", {"role": "slave", "redis_slave_info": 1}, "NoPrimary TooFewVoters"),
    ("", {}, "AllNodesDown"),
    (THREE, {"redis_cluster_slots_fail": 1}, "ClusterDown"),
    (THREE, {"redis_cluster_state": 0}, "ClusterDown"),
    (THREE, {"redis_cluster_slots_assigned": 16383}, "ClusterDown"),
    ("a1* b1* c1* d1", ALONE, ""),
    ("a1*", ALONE, "ClusterDown"),
    (THREE, ALONE | {"redis_cluster_known_nodes": 3}, "ClusterDown"),
    (THREE, {"redis_durability_refusing": 1}, "QuorumNotMet"),
    (THREE, {"redis_aof_last_write_status": 0}, "DiskFailing"),
    (THREE, {"redis_rdb_last_bgsave_status": 0}, "DiskFailing"),
    (THREE, {"redis_cluster_failing_node": 1}, "MemberFailing"),
    (THREE, {"redis_cross_shard_oldest_lock_milliseconds": 9000}, "TransactionStuck"),
    (THREE, {"redis_cluster_open_slots": 1}, "MigrationStuck"),
    (THREE, {"redis_tls_server_cert_expires_in_seconds": 86400}, "CertificateExpiring"),
    (THREE, {"redis_tls_ca_cert_expires_in_seconds": 30 * 86400}, ""),
]


def failing_in_turn(minutes, expectation):
    """Six members fail one after the other, each for so many minutes."""
    inputs = [{"series": 'up{job="shardkv"}', "values": "1x30"}]
    for member in range(6):
        values = " ".join(["_"] * (member * minutes) + ["1"] * minutes + ["stale"])
        inputs.append({"series": f'redis_cluster_failing_node{{job="shardkv",member="{member}"}}', "values": values})
    return {"name": f"in turn {minutes}", "interval": "1m", "input_series": inputs, "promql_expr_test": [expectation]}


def backed_up(first, expectation):
    """For 27 hours, a node reports a backup at this time, and another one has missed it."""
    name = "redis_cluster_last_backup_timestamp_seconds"
    levels = {"up{": 1, f'{name}{{instance="0",': first, f'{name}{{instance="1",': min(first, 1)}
    inputs = [{"series": f'{head}job="shardkv"}}', "values": f"{level}x810"} for head, level in levels.items()]
    return {"name": f"backup at {first}", "interval": "2m", "input_series": inputs, "promql_expr_test": [expectation]}


@pytest.mark.long
def test_each_alert_fires_for_its_cause_and_no_other(tmp_path):
    promtool = prometheus_program("promtool", tmp_path)

    def expecting(time, alerts):
        return {
            "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
            "eval_time": time,
            "exp_samples": [{"labels": f'{{alertname="Shardkv{name}"}}', "value": 1} for name in alerts.split()],
        }

    tested = {"BackupOverdue", *(name for case in CASES for name in case[2].split())}
    assert set(re.findall(r"alert: Shardkv(\w+)", RULES.read_text())) == tested
    tests = [
        {
            "name": f"{layout} {changes}",
            "interval": "1m",
            "input_series": list(series(layout, changes)),
            "promql_expr_test": [expecting("30s", ""), expecting("35m", alerts)],
        }
        for layout, changes, alerts in CASES
    ]
    tests += [failing_in_turn(1, expecting("4m", "")), failing_in_turn(5, expecting("4m", "MemberFailing"))]
    tests += [backed_up(at, expecting("27h", alert)) for at, alert in ((0, ""), (1, "BackupOverdue"), (7200, ""))]
    (tmp_path / "tests.yml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": tests}))
    for words in (["check", "rules", RULES], ["test", "rules", tmp_path / "tests.yml"]):
        done = subprocess.run([promtool, *words], capture_output=True, text=True, check=False, timeout=300)
        assert done.returncode == 0, done.stdout + done.stderr
