"""``restore --match`` and ``--db`` bring back only their keys, and the dry run says what would happen to each."""

import json
from pathlib import Path
from typing import Any

import pytest

from shardkv.config import Config
from shardkv.persist.rdb.writer import Snapshot
from tests.support.any_cluster import ask, place
from tests.support.backup_clusters import admin, cluster, everything, library
from tests.support.engine_client import BEGIN, EngineClient
from tests.support.processes import Node

__all__ = ["cluster"]  # a fixture

pytestmark = pytest.mark.wire


@pytest.fixture(scope="module")
def saved(cluster: Node, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("saved")
    with cluster.client() as client:
        client.must("FUNCTION", "LOAD", library("a"))
        client.must("FT.CREATE", "index", "SCHEMA", "name", "TEXT")
        client.pipeline([("SET", key, "old") for key in ("user:1", "user:2", b"user:\xff", *range(30))])
        client.pipeline([("SELECT", 1), ("SET", "user:1", "old")])
    assert admin("backup", place(cluster), folder).exit_code == 0
    return folder


@pytest.fixture(autouse=True)
def after_a_mistake(cluster: Node, saved: Path) -> None:
    with cluster.client() as client:
        client.pipeline([("FT.DROPINDEX", "index"), ("FLUSHALL",), ("FUNCTION", "FLUSH"), ("SET", "user:2", "new")])


def state_of(node: Node) -> Any:
    with node.client() as client:
        return everything(client), client.must("FT._LIST")


def planned(node: Node, folder: Path, *options: str) -> list[tuple[str, int, str]]:
    plan = json.loads(admin("restore", place(node), folder, "--dry-run", "--json", *options).stdout)
    return sorted((row["outcome"], row["db"], row["key"] or row["key_base64"]) for row in plan["listed"])


def test_a_filter_restores_its_keys_and_no_function_or_index(cluster: Node, saved: Path) -> None:
    words = "restore", place(cluster), saved, "--yes", "--json"
    done = json.loads(admin(*words, "--match", "user:[12]", "--db", "0").stdout)
    assert (done["restored"], done["kept"], done["counted"], ask(cluster, "GET", "user:2")) == (1, 1, 2, b"new")
    assert admin(*words, "--db", "1").exit_code == admin(*words, "--match", "*:2", "--replace").exit_code == 0
    (keys, functions), indexes = state_of(cluster)
    assert (sorted(keys), functions, indexes) == ([(0, b"user:1"), (0, b"user:2"), (1, b"user:1")], [], [])
    assert ask(cluster, "GET", "user:2") == b"old"


def test_the_dry_run_lists_the_keys_and_changes_nothing(cluster: Node, saved: Path) -> None:
    before = state_of(cluster)
    created = [("created", 0, "dXNlcjr/"), ("created", 0, "user:1"), ("created", 1, "user:1")]
    assert planned(cluster, saved, "--match", "user:*") == [*created, ("kept", 0, "user:2")]
    assert planned(cluster, saved, "--match", "user:*", "--replace") == [*created, ("replaced", 0, "user:2")]
    assert (len(planned(cluster, saved)), len(planned(cluster, saved, "--match", "*"))) == (21, 34)
    text = admin("restore", place(cluster), saved, "--dry-run").output
    for part in ("kept     db 0  user:2\n", "33 key(s) would be created, 0 replaced, and 1 kept", "1 function library"):
        assert part in text
    assert state_of(cluster) == before


def test_the_dry_run_knows_which_keys_have_expired(cluster: Node, tmp_path: Path) -> None:
    long_ago = EngineClient()
    for line in ("SET s 1 EX 9", "SET user:2 1 EX 9", "HSETEX h EX 9 FIELDS 1 f 1", "SET later 1 EXAT 9999999999"):
        long_ago(*line.split())
    (tmp_path / "dump.rdb").write_bytes(b"".join(Snapshot(long_ago.engine.keys.databases, Config(), BEGIN, [], [])))
    others = [("skipped", 0, "h"), ("skipped", 0, "s")]
    assert planned(cluster, tmp_path, "--replace") == [("created", 0, "later"), ("deleted", 0, "user:2"), *others]
    done = json.loads(admin("restore", place(cluster), tmp_path, "--yes", "--replace", "--json").stdout)
    assert (done["counted"] + done["expired"], ask(cluster, "GET", "user:2"), ask(cluster, "GET", "later")) == (
        4,
        None,
        b"1",
    )


@pytest.mark.parametrize(
    "options", [("--match", "user"), ("--match", ""), ("--db", "7"), ("--db", "1", "--match", "7")]
)
def test_a_filter_that_no_key_passes_changes_nothing(cluster: Node, saved: Path, options: tuple[str, ...]) -> None:
    before = state_of(cluster)
    refused = admin("restore", place(cluster), saved, "--yes", *options)
    assert (refused.exit_code, "none of the backup's 34 key(s)" in refused.output) == (1, True)
    assert state_of(cluster) == before
    assert admin("restore", "--at", "1", saved, *options).exit_code == 2
