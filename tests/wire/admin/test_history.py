"""The history of real nodes: ``backup --at``, ``history``, and ``restore --at`` across a rewrite."""

import json
import time
from itertools import count
from random import Random

import pytest
from shardkv_cli.files.backup_manifest import saved_slots
from shardkv_testing.cluster import Cluster

from shardkv.config import Config
from shardkv.keyspace.slots import key_slot
from shardkv.persist.rdb.reader import RdbReader
from tests.support.any_cluster import place
from tests.support.backup_clusters import admin
from tests.support.processes import wait_for
from tests.support.replication import replication
from tests.support.wire import Client
from tests.support.wire_replies import Refusal

pytestmark = [pytest.mark.wire, pytest.mark.extended]

TIMED = {"appendonly": "yes", "aof_timestamp_enabled": "yes", "appendfsync": "no", "cluster_node_timeout": 15_000}
#: Hash tags of the first, second and third shard.
TAGS = "b", "c", "a"


def ask(node, *words):
    with Client(node.host, node.port, timeout=60) as client:
        return client.must(*words)


def info(node, section="persistence"):
    with Client(node.host, node.port, timeout=60) as client:
        return replication(client, section)


def ended_second():
    """The present second, once it is over."""
    second = int(time.time())
    wait_for(lambda: time.time() > second + 1.01)
    return second


def rewrite(*nodes):
    def is_idle(node):
        return {info(node)[name] for name in ("aof_rewrite_in_progress", "aof_rewrite_scheduled")} == {"0"}

    for node in nodes:
        with Client(node.host, node.port, timeout=60) as client:
            wait_for(lambda: not isinstance(client("BGREWRITEAOF"), Refusal), 60)
    wait_for(lambda: all(map(is_idle, nodes)), 60)


def backup_at(node, second, folder):
    """The strings of a backup by key, and its warnings."""
    done = admin("backup", place(node), folder, "--at", second, "--json")
    assert done.exit_code == 0, done.output
    assert admin("check-backup", folder).exit_code == 0
    found = {}
    for name, slots in saved_slots(folder).items():
        keys = (event for event in RdbReader(Config()).feed((folder / name).read_bytes()) if isinstance(event, tuple))
        found |= {key.decode(): int(value) for key, value, *_ in keys if key_slot(key) in slots}
    return found, json.loads(done.stdout)["warnings"]


def listed(node, pattern):
    done = admin("history", place(node), pattern, "--json")
    assert done.exit_code == 0, done.output
    return [(write["command"], write["key"]) for write in json.loads(done.stdout)["writes"]]


def test_a_backup_equals_the_model_at_each_drawn_second(tmp_path, seed):
    """The model has a second only if no write was under way at its end."""
    rng, model, models, numbers = Random(seed), {}, {}, count()

    def write():
        tag = rng.choice(TAGS)
        key, primary = f"{{{tag}}}{rng.randrange(12)}", cluster.primary_of(tag)
        words = rng.choice([("DEL", key), ("INCR", key), ("SET", key, next(numbers))])
        before, began = dict(model), time.time()
        with Client(primary.host, primary.port, timeout=60) as client:
            reply = client.must(*words)
            assert client("WAIT", 1, 60_000) == 1
        model.pop(key, None)
        model.update({} if words[0] == "DEL" else {key: reply if words[0] == "INCR" else words[2]})
        models.update(dict.fromkeys(range(int(quiet_since[0]), int(began - 0.02)), before))
        quiet_since[0] = time.time() + 0.02

    def move(tag):
        other = rng.choice([each for each in cluster.nodes if each.is_primary and each is not cluster.primary_of(tag)])
        cluster.reshard(tag, other)
        cluster.wait_until_ok()

    def resync(tag):
        (replica,) = cluster.replicas_of(cluster.primary_of(tag))
        syncs = info(cluster.primary_of(tag), "stats")["sync_full"]
        ask(replica, "CLUSTER", "RESYNC")
        wait_for(lambda: info(cluster.primary_of(tag), "stats")["sync_full"] != syncs, 60)
        cluster.wait_until_ok()

    events = ["failover", "move", "rewrite", "resync"] * 3
    rng.shuffle(events)
    with Cluster(shards=3, replicas=1, **TIMED) as cluster:
        quiet_since = [ended_second() + 1]
        steps = {"failover": cluster.failover, "move": move, "resync": resync}
        while events or len(models) < 20:
            for _ in range(8):
                write()
            if events:
                steps.get(events.pop(), lambda _: rewrite(*rng.sample(cluster.nodes, 4)))(rng.choice(TAGS))
            ended_second()
        for second in rng.sample(sorted(models), 20):
            assert backup_at(cluster.nodes[0], second, tmp_path / str(second))[0] == models[second], second


def test_a_write_that_a_failover_has_discarded_is_in_no_backup_and_no_list(tmp_path):
    with Cluster(shards=1, replicas=1, **TIMED) as cluster:
        old, new = cluster.nodes
        ask(old, "SET", "kept", 1)
        assert ask(old, "WAIT", 1, 60_000) == 1
        rewrite(new)
        before = ended_second()
        new.terminate()
        ask(old, "SET", "discarded", 1)
        rewrite(old)
        during = ended_second()
        old.kill()
        new.start()
        wait_for(lambda: ask(new, "CLUSTER", "FAILOVER", "TAKEOVER") and new.is_primary, 60)
        wait_for(cluster.is_ok, 60)
        wait_for(lambda: new.facts().get("durability_state", "agreed") == "agreed", 60)
        ask(new, "SET", "later", 1)
        old.start()
        cluster.wait_until_ok()
        for restarts in range(2):
            for second in (before, during):
                assert backup_at(new, second, tmp_path / f"{second}-{restarts}")[0] == {"kept": 1}
            assert listed(new, "*") == [("SET", "kept"), ("SET", "later")]
            old.restart()
            cluster.wait_until_ok()


@pytest.mark.parametrize("sync", ["partial", "full"])
def test_a_primary_has_no_history_of_the_time_in_which_another_one_has_served(tmp_path, sync):
    with Cluster(shards=1, replicas=1, **TIMED) as cluster:
        old, new = cluster.nodes
        ask(old, "SET", "a", 1)
        assert ask(old, "WAIT", 1, 60_000) == 1
        before = ended_second()
        old.kill()
        wait_for(lambda: ask(new, "CLUSTER", "FAILOVER", "TAKEOVER") and new.is_primary, 60)
        wait_for(cluster.is_ok, 60)
        wait_for(lambda: new.facts().get("durability_state", "agreed") == "agreed", 60)
        ask(new, "CONFIG", "SET", "repl-backlog-size", "16kb" if sync == "full" else "10mb")
        for _ in range(10):
            ask(new, "SET", "large", "1" * 100_000)
        ask(new, "DEL", "large")
        ask(new, "SET", "b", 2)
        during = ended_second()
        old.start()
        cluster.wait_until_ok()
        wait_for(lambda: ask(old, "DBSIZE") == 2, 60)
        assert backup_at(new, during, tmp_path / "whole")[0] == {"a": 1, "b": 2}
        ended_second()
        ask(new, "CONFIG", "SET", "aof-history-ttl", 0)
        rewrite(new)
        wait_for(lambda: not list(new.folder.glob("*.history/*")))
        assert backup_at(new, before, tmp_path / "before")[0] == {"a": 1}
        refused = admin("backup", place(new), tmp_path / "none", "--at", during)
        assert "The earliest time after that" in refused.output
        assert json.loads(admin("history", place(new), "*", "--json").stdout)["since"] > during


def test_a_backup_with_a_transaction_across_shards_that_had_not_ended_warns(tmp_path):
    script = """
        redis.call('SET', KEYS[1], 1)
        redis.call('SET', KEYS[2], 1)
        local began = os.clock()
        while os.clock() < began + 1.2 do end
        redis.call('DEL', KEYS[1])
    """
    with Cluster(shards=2, replicas=0, cluster_proxy="yes", cluster_proxy_cross_slot="yes", **TIMED) as cluster:
        node = cluster.primary_of("b")
        before = ended_second()
        ask(node, "EVAL", script, 2, "b", "a")
        ask(node, "MGET", "b", "a")
        (write,) = json.loads(admin("history", place(node), "a", "--json").stdout)["writes"]
        seconds = before, write["time"], ended_second()
        warnings = ["".join(backup_at(node, second, tmp_path / str(second))[1]) for second in seconds]
        assert ["half of a transaction" in each for each in warnings] == [False, True, False]


def test_the_history_outlasts_a_time_without_an_aof_or_timestamps(tmp_path):
    with Cluster(shards=1, replicas=0, **TIMED) as cluster:
        (node,), seconds = cluster.nodes, []
        for option in ("aof-timestamp-enabled", "appendonly"):
            ask(node, "INCR", "a")
            seconds.append(ended_second())
            ask(node, "CONFIG", "SET", option, "no")
            ask(node, "INCR", "a")
            gap = ended_second()
            ask(node, "CONFIG", "SET", option, "yes")
            wait_for(lambda: info(node)["aof_rewrite_in_progress"] == "0", 60)
            assert admin("backup", place(node), tmp_path / "none", "--at", gap).exit_code == 1
        assert [backup_at(node, second, tmp_path / str(second))[0] for second in seconds] == [{"a": 1}, {"a": 3}]
        assert json.loads(admin("history", place(node), "*", "--json").stdout)["since"] > gap


@pytest.mark.parametrize("is_rewritten", [True, False])
def test_after_going_back_too_far_a_later_second_is_reached_or_refused(start_node, is_rewritten):
    node, seconds = start_node(appendonly="yes", aof_timestamp_enabled="yes"), []
    for _ in range(3):
        ask(node, "INCR", "a")
        seconds.append(ended_second())
    rewrite(*[node] * is_rewritten)
    node.terminate()
    for _ in range(2):
        assert admin("restore", "--at", seconds[0], node.folder, "--yes").exit_code == 0
    again = admin("restore", "--at", seconds[1], node.folder, "--yes")
    assert (again.exit_code, "was taken back before" in again.output) == ((0, False) if is_rewritten else (1, True))
    assert ask(node.start(), "GET", "a") == (b"2" if is_rewritten else b"1")
    assert listed(node, "a") == [("INCR", "a")] * (3 if is_rewritten else 1)
    rewrite(node)
    later = ended_second()
    ask(node, "DEL", "a")
    node.terminate()
    assert admin("restore", "--at", seconds[1], node.folder, "--dry-run").exit_code == again.exit_code
    assert admin("restore", "--at", later, node.folder, "--yes").exit_code == 0


def test_the_backups_of_a_run_that_went_too_far_can_be_copied_back(start_node):
    node, seconds = start_node(appendonly="yes", aof_timestamp_enabled="yes"), []
    for _ in range(2):
        ask(node, "INCR", "a")
        ended_second()
        rewrite(node)
        ended_second()
        seconds.append(ended_second())
    ask(node, "DEL", "a")
    node.terminate()
    assert admin("restore", "--at", seconds[0], node.folder, "--yes").exit_code == 0
    assert "was taken back before" in admin("restore", "--at", seconds[1], node.folder, "--yes").output
    for backup in node.folder.glob("appendonlydir/*.backup"):
        backup.copy(backup.with_suffix(""))
    assert admin("restore", "--at", seconds[1], node.folder, "--yes").exit_code == 0
    assert ask(node.start(), "GET", "a") == b"2"


def test_bad_input_and_damage_get_clear_answers_and_change_nothing(tmp_path):
    def refusal(*words):
        done = admin("backup", place(primary), tmp_path / "none", *words)
        assert (done.exit_code != 0, (tmp_path / "none").exists()) == (True, False)
        return done.output

    def damage(node):
        for path in node.folder.glob("*.history/*/*.incr.aof"):
            if b"1234567" in (data := path.read_bytes()):
                path.write_bytes(data.replace(b"1234567", b"1234568"))

    with Cluster(shards=1, replicas=1, **TIMED) as cluster:
        primary, replica = cluster.nodes
        rewrite(replica)
        for words in (("SET", "a", 1), ("SET", "a", 1234567), ("SET", "b", 1), ("SET", "b", 2)):
            ask(primary, *words)
            wait_for(lambda: ask(replica, "DEBUG", "DIGEST") == ask(primary, "DEBUG", "DIGEST"))
        second = ended_second()
        rewrite(primary, replica)
        ask(primary, "FLUSHALL")
        assert listed(primary, "a") == [("SET", "a"), ("SET", "a"), ("FLUSHALL", None)]
        assert "history since" in admin("status", place(primary)).output

        assert "neither Unix seconds" in refusal("--at", "yesterday")
        assert "in the future" in refusal("--at", second + 3600)
        earliest = int(refusal("--at", second - 3600).rpartition("(")[2].partition(")")[0])
        (left_by_killed_run := tmp_path / "earliest" / "history.part" / "file").parent.mkdir(parents=True)
        left_by_killed_run.touch()
        backup_at(primary, earliest, tmp_path / "earliest")
        assert not left_by_killed_run.parent.exists()
        assert "another folder" in admin("backup", place(primary), tmp_path / "earliest", "--at", second).output

        damage(primary)
        found, warnings = backup_at(primary, second, tmp_path / "of-replica")
        assert (found, "is damaged" in warnings[0], "was a replica" in warnings[1]) == (
            {"a": 1234567, "b": 2},
            True,
            True,
        )
        damage(replica)
        assert "is damaged" in refusal("--at", second)
        assert admin("history", place(primary), "a").exit_code == 3
        replica.terminate()
        assert "is damaged" in admin("restore", "--at", second, replica.folder, "--yes").output
        replica.start()
        cluster.wait_until_ok()

        assert admin("history", place(primary), "--erase", "--yes").exit_code == 0
        assert [path for node in cluster.nodes for path in node.folder.glob("*.history/*")] == []
        assert int(info(primary)["shardkv_history_since"]) > second


@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_a_stopped_node_goes_back_past_rewrites_and_only_an_administrator_reads_its_history(start_node, preamble):
    node = start_node(appendonly="yes", aof_timestamp_enabled="yes", aof_use_rdb_preamble=preamble)
    ask(node, "SET", "a", 1)
    rewrite(node)
    ask(node, "INCR", "a")
    second = ended_second()
    ask(node, "DEL", "a")
    for _ in range(2):
        rewrite(node)
    assert int(info(node.restart())["shardkv_history_since"]) <= second
    assert listed(node, "a") == [("SET", "a"), ("INCR", "a"), ("DEL", "a")]
    with node.client() as client:
        client.must("ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all", "-@admin", "+sync")
        client.must("AUTH", "app", "any")
        assert [client("AOFHISTORY", verb).code for verb in ("LIST", "ERASE")] == ["NOPERM"] * 2
    node.terminate()
    assert admin("restore", "--at", second, node.folder, "--yes").exit_code == 0
    assert ask(node.start(), "INCR", "a") == 3
    assert ask(node.restart(), "GET", "a") == b"3"
    ask(node, "CONFIG", "SET", "aof-history-ttl", 0)
    wait_for(lambda: not list(node.folder.glob("*.history/*")))
    assert [line for line in node.log.splitlines() if " # " in line and "history" in line] == []
