"""A backup has the cluster's options and users, and the cluster knows when it was made."""

import json
import shlex
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest
from shardkv_cli.commands import backup
from shardkv_cli.files import backup_folder

from tests.support.any_cluster import AnyCluster, any_cluster, ask, place
from tests.support.backup_clusters import admin, lone_cluster
from tests.support.manual import blocks
from tests.support.ports import free_port
from tests.support.processes import Node, Server, wait_for
from tests.wire.metrics.scraping import families, value

pytestmark = pytest.mark.wire

FILE = "shared-config.json"
AS_THE_JOB = "--user", "backup", "--password", "backup-password"


@pytest.fixture(scope="module")
def cluster() -> Iterator[AnyCluster]:
    """Two shards with transactions across them, and the user that the manual gives the nightly job."""
    with any_cluster(Node, 2, cluster_proxy="yes", cluster_proxy_cross_slot="yes") as cluster:
        job = shlex.split(blocks("docs/deploying.md", "text", "## The nightly backup")[0])[3:]
        for words in (
            job,
            ["set", "maxmemory", "1gb", "cluster-databases", "2", "cluster-replicas", "1"],
            ["setuser", "app", "on", ">secret", "~app:*", "+get", "(~other +set)"],
            ["deluser", "former"],
        ):
            assert admin("config", place(cluster.nodes[0]), *words).exit_code == 0
        cluster.write([("SELECT", 1), ("SET", "a", 1)])
        agreed_digest(cluster)
        yield cluster


def agreed_digest(cluster: AnyCluster) -> bytes:
    wait_for(lambda: len({ask(node, "CLUSTER", "SHARED")[1] for node in cluster.nodes}) == 1)
    return ask(cluster.nodes[0], "CLUSTER", "SHARED")[1]


def last_backup(node: Server) -> int:
    fields = ask(node, "CLUSTER", "SHARED")
    return fields[fields.index(b"last-backup") + 1]


def test_the_job_of_the_manual_saves_all_at_one_moment_and_is_recorded(
    cluster: AnyCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    first, moments, save = cluster.nodes[0], [], backup.save_at_one_moment

    async def noted(*arguments) -> bool:
        moments.append(await save(*arguments))
        return moments[-1]

    monkeypatch.setattr(backup, "save_at_one_moment", noted)
    before = int(ask(first, "TIME")[0])
    done = admin("backup", place(first), tmp_path, "--json", *AS_THE_JOB)
    assert (json.loads(done.stdout)["warnings"], bool(moments)) == ([], True)
    wait_for(lambda: all(last_backup(node) >= before for node in cluster.nodes))
    saved = json.loads((tmp_path / FILE).read_text())
    assert saved["options"] == {"cluster-databases": "2", "maxmemory": str(1 << 30)}
    assert (sorted(saved["users"]), saved["deleted_users"]) == (["app", "backup"], ["former"])
    assert stat.S_IMODE((tmp_path / FILE).stat().st_mode) == 0o600
    with first.client() as client:
        client.must("AUTH", "backup", "backup-password")
        assert client("_FREEZE", "OFF") == 0
        assert [client(*words).code for words in (("CONFIG", "GET", "requirepass"), ("FLUSHALL",))] == ["NOPERM"] * 2


def test_options_and_users_come_back_only_when_asked(cluster: AnyCluster, tmp_path: Path) -> None:
    assert admin("backup", place(cluster.nodes[0]), tmp_path).exit_code == 0
    with lone_cluster(databases=1) as new:
        words = "restore", place(new), tmp_path, "--yes"
        for name in ("former", "own"):
            ask(new, "ACL", "SETUSER", name, "on")
        ask(new, "ACL", "SETUSER", "app", "on", ">other", "~*", "+@all")
        users = ask(new, "ACL", "LIST")
        assert "has no such database" in admin(*words).output
        assert "delete user former" in admin(*words, "--config", "--dry-run").output
        intact = (tmp_path / FILE).read_text()
        (tmp_path / FILE).write_text(intact.replace("app:", "all:"))
        for refused in (admin(*words, "--config"), admin("check-backup", tmp_path)):
            assert (refused.exit_code, f"{FILE} does not have the checksum" in refused.output) == (1, True)
        ask(new, "CONFIG", "SET", "cluster-databases", 3)
        assert admin(*words).exit_code == 0
        assert (ask(new, "ACL", "LIST"), ask(new, "CONFIG", "GET", "maxmemory")[1]) == (users, b"0")
        (tmp_path / FILE).write_text(intact)
        done = admin(*words, "--config", "--user", "app", "--password", "other")  # This user loses its own rights.
        assert done.exit_code == 0, done.output
        new.restart()
        assert ask(new, "ACL", "LIST") == ask(cluster.nodes[0], "ACL", "LIST")
        assert ask(new, "CONFIG", "GET", "maxmemory")[1] == b"%d" % 2**30
        assert last_backup(new) == 0


def test_a_user_with_fewer_rights_gets_a_backup_and_warnings(cluster: AnyCluster, tmp_path: Path) -> None:
    first = cluster.nodes[0]
    assert admin("backup", place(first), tmp_path).exit_code == 0
    digest = agreed_digest(cluster)
    for denied, lack in (("-acl|list", "lacks the users app, backup"), ("-cluster|shared", "has no users and options")):
        cluster.write([("ACL", "SETUSER", "few", "on", ">few", "~*", "+@all", "-cluster|mark-backup", denied)])
        done = admin("backup", place(first), tmp_path, "--yes", "--user", "few", "--password", "few")
        assert (done.exit_code, lack in done.output, "has not recorded" in done.output) == (0, True, True)
        assert admin("check-backup", tmp_path).exit_code == 0
    cluster.write([("ACL", "DELUSER", "few")])
    assert not (tmp_path / FILE).exists()
    assert "has no options and users" in admin("restore", place(first), tmp_path, "--yes", "--config").output
    assert admin("backup", place(first), tmp_path / "nodes.json" / "x").exit_code == 1
    assert agreed_digest(cluster) == digest


def test_nodes_that_cannot_log_in_to_each_other_record_nothing(cluster: AnyCluster, tmp_path: Path) -> None:
    first = cluster.nodes[0]
    with first.client() as client:
        client.must("CONFIG", "SET", "masterauth", "wrong", "masteruser", "app")
        done = admin("backup", place(first), tmp_path, "--json")
        assert "cannot log in to each other" in client("CLUSTER", "MARK-BACKUP").text
        client.must("CONFIG", "SET", "masterauth", "", "masteruser", "")
    assert json.loads(done.stdout)["warnings"] == []  # The other node has recorded it.


def test_the_file_stays_with_its_backup_and_the_record_with_its_cluster(
    cluster: AnyCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(backup_folder, "finish_replacing", lambda folder: None)  # as if the tool were killed
        assert admin("backup", place(cluster.nodes[0]), tmp_path).exit_code == 0
    assert f"{FILE}: 2 option(s), 2 user(s)" in admin("check-backup", tmp_path).output
    with Node(cluster_enabled="yes", save="", metrics_port=(port := free_port())) as other:
        ask(other, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        assert value(families(port), "redis_cluster_last_backup_timestamp_seconds") == 0
        assert admin("backup", place(other), tmp_path, "--yes").exit_code == 0
        recorded = last_backup(other)
        other.restart()
        wait_for(lambda: value(families(port), "redis_cluster_last_backup_timestamp_seconds") == recorded > 0)
    [kept] = tmp_path.glob(f"**/{FILE}")
    assert (kept.parent.name[:5], stat.S_IMODE(kept.stat().st_mode)) == ("kept-", 0o600)
    assert admin("check-backup", kept.parent).exit_code == 0
