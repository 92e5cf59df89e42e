"""A backup that succeeds is complete, and holds no outdated copies, while slots move or nodes fail over."""

import pytest
import trio
from shardkv_cli.client import Client
from shardkv_cli.commands import backup

import shardkv
from shardkv.keyspace.slots import key_slot
from tests.support.backup_clusters import admin
from tests.support.slot_changes import ask, begin, finish, sides

pytestmark = pytest.mark.wire


@pytest.fixture(scope="module")
def started():
    with shardkv.Cluster(shards=2, replicas=1, cluster_node_timeout=30_000) as cluster:
        yield cluster


@pytest.fixture
def cluster(started):
    flush(started)
    return started


def flush(cluster):
    for node in cluster.nodes:
        if node.is_primary:
            ask(node, "FLUSHALL")


def place(cluster):
    return f"127.0.0.1:{cluster.nodes[0].port}"


def after_snapshots(monkeypatch, *steps):
    """Take one of the steps after each snapshot."""
    snapshot, left = Client.snapshot, list(steps)

    async def followed(client, take):
        size = await snapshot(client, take)
        if left:
            await trio.to_thread.run_sync(left.pop(0))
        return size

    monkeypatch.setattr(Client, "snapshot", followed)


def save(cluster, folder):
    result = admin("backup", place(cluster), folder, "--yes")
    assert result.exit_code == 0, result.output


def restored(cluster, folder, tag):
    flush(cluster)
    result = admin("restore", place(cluster), folder, "--yes")
    assert result.exit_code == 0, result.output
    owner = cluster.primary_of(tag)
    return {key: ask(owner, f"GET {key}") for key in ask(owner, "KEYS *")}


def test_a_slot_that_moves_to_a_saved_primary(cluster, tmp_path, monkeypatch):
    source, target = sides(cluster, "a")  # a high slot, whose owner is saved last
    ask(source, "SET a 1")
    after_snapshots(monkeypatch, lambda: cluster.reshard("a", target))
    save(cluster, tmp_path)
    assert restored(cluster, tmp_path, "a") == {"a": "1"}


def test_a_key_that_migrate_moves_to_a_saved_primary(cluster, tmp_path, monkeypatch):
    (source, target), slot = sides(cluster, "d"), key_slot(b"d")
    ask(target, f"CLUSTER SETSLOT {slot} IMPORTING {source.id}")
    ask(source, f"SET d 1; CLUSTER SETSLOT {slot} MIGRATING {target.id}")
    after_snapshots(monkeypatch, lambda: ask(source, f"MIGRATE 127.0.0.1 {target.port} d 0 10000"))
    save(cluster, tmp_path)
    for node in (target, source):
        ask(node, f"CLUSTER SETSLOT {slot} NODE {target.id}")
    cluster.wait_until_ok()
    assert restored(cluster, tmp_path, "d") == {"d": "1"}


def test_the_copies_of_an_unfinished_import_are_not_restored(cluster, tmp_path):
    source, target = sides(cluster, "e")
    ask(source, "MSET {e}changed old {e}deleted old")
    begin(source, target, "e")
    ask(source, "SET {e}changed new; DEL {e}deleted")
    save(cluster, tmp_path)
    finish(source)
    cluster.wait_until_ok()
    assert restored(cluster, tmp_path, "e") == {"{e}changed": "new"}


def test_a_primary_that_fails_over_is_replaced_in_the_backup(cluster, tmp_path, monkeypatch):
    old = cluster.primary_of("b")
    after_snapshots(monkeypatch, lambda: ask(cluster.failover("b"), "SET b new"))
    save(cluster, tmp_path)
    assert not [path for path in tmp_path.iterdir() if old.id in path.name]
    assert restored(cluster, tmp_path, "b") == {"b": "new"}


def test_a_backup_fails_if_slots_keep_moving(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(backup, "ROUNDS", 1)
    after_snapshots(monkeypatch, lambda: cluster.reshard("f", sides(cluster, "f")[1]))
    result = admin("backup", place(cluster), tmp_path / "new", "--yes")
    assert (result.exit_code, list(tmp_path.iterdir())) == (1, [])
    assert "slots kept moving" in result.output
