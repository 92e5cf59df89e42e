"""Definitions, dictionaries and suggestions in snapshots, the AOF, replicas, backups and imports."""

import shutil
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner
from shardkv_cli.admin import main
from shardkv_testing.cluster import Cluster
from shardkv_testing.server import Server

from shardkv.testing import check_module
from tests.support.processes import wait_for
from tests.types.search.shop import NEAR, ask, at, pairs

#: ``redis-stack-7.4.snapshot`` is what Redis Stack 7.4.1 saved after these requests.
SETUP = [
    "FT.CREATE pets PREFIX 2 pet: cat: FILTER @age<20 LANGUAGE german SCORE 0.5 STOPWORDS 1 und SCHEMA "
    "name AS n TEXT WEIGHT 2 SORTABLE kind TAG SEPARATOR ; CASESENSITIVE home GEO range GEOSHAPE FLAT "
    "v VECTOR HNSW 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 M 5",
    "FT.ALTER pets SCHEMA ADD age NUMERIC INDEXMISSING",
    "FT.CREATE docs ON JSON NOFREQS SCHEMA $.t AS t TAG $.v AS v VECTOR FLAT 6 TYPE FLOAT64 DIM 1 DISTANCE_METRIC IP",
    "FT.SYNUPDATE pets 1 mieze kater",
    "FT.ALIASADD animals pets",
    "FT.DICTADD words one two",
    "FT.SUGADD names Felix 2 PAYLOAD cat",
    "HSET pet:1 name 'Kater und Katzen' kind Cat;a,b age 3 home 1,2 range 'POINT(1 1)' v AAAAAAAA",
    "HSET pet:2 name Kater age 30",
    """JSON.SET doc $ '{"t": "a,b", "v": [1]}'""",
]
REPLIES = {
    "FT.SEARCH animals '@n:mieze und @kind:{Cat} @age:[3 3] @home:[1 2 1 km]' NOCONTENT DIALECT 2": [1, b"pet:1"],
    "FT.SEARCH pets kater SCORER DOCSCORE WITHSCORES NOCONTENT": [1, b"pet:1", b"0.5"],
    "FT.SEARCH pets '@range:[WITHIN $s]' PARAMS 2 s 'POLYGON((0 0, 0 9, 9 0))' NOCONTENT DIALECT 2": [1, b"pet:1"],
    f"FT.SEARCH pets '*=>[KNN 1 @v $q EF_RUNTIME 5]' NOCONTENT {NEAR} DIALECT 2": [1, b"pet:1"],
    f"FT.SEARCH docs '*=>[KNN 1 @v $q]' NOCONTENT {NEAR} DIALECT 2": [1, b"doc"],
    "FT.TAGVALS docs t": [b"a,b"],
    "FT.DICTDUMP words": [b"one", b"two"],
    "FT.SUGGET names fe WITHPAYLOADS": [b"Felix", b"cat"],
}
NEWER = (
    "FT.CREATE newer PREFIX 1 n: INDEXALL ENABLE SCHEMA "
    "v VECTOR SVS-VAMANA 10 TYPE FLOAT16 DIM 2 DISTANCE_METRIC L2 COMPRESSION LVQ8 EPSILON 0.5"
)
#: One client reaches all keys.
CLUSTER: dict[str, Any] = {"replicas": 0, "cluster_proxy": True, "cluster_node_timeout": 15_000, "search_timeout": 0}


def set_up(node: Server) -> None:
    with node.client() as client:
        for line in SETUP:
            ask(client, line)


def replies(node: Server) -> dict[str, Any]:
    wait_for(lambda: not any(pairs(at(node, f"FT.INFO {name}"))[b"indexing"] for name in ("pets", "docs")), 60)
    return {line: at(node, line) for line in REPLIES}


def admin(*words: object) -> None:
    result = CliRunner().invoke(main, list(map(str, words)))
    assert result.exit_code == 0, result.output


def test_the_module_checks_pass_for_suggestions_and_dictionaries() -> None:
    changes = ["FT.SUGADD s one 1", "FT.SUGADD s only 2 INCR PAYLOAD p", "FT.DICTADD d a b", "FT.DICTDEL d a"]
    check_module("search", [*changes, "FT.SUGGET s on FUZZY MAX 1", "FT.DICTDUMP d", "FT.SUGDEL s one", "FT.SUGLEN s"])


@pytest.mark.wire
def test_a_snapshot_of_redis_stack_brings_its_indexes(tmp_path: Path) -> None:
    shutil.copy(Path(__file__).with_name("redis-stack-7.4.snapshot"), tmp_path / "dump.rdb")
    with Server(dir=str(tmp_path), search_timeout=0) as node:
        assert replies(node) == REPLIES


@pytest.mark.wire
def test_definitions_survive_every_form_of_the_aof_and_reach_a_replica() -> None:
    with Server(appendonly=True, appendfsync="always", repl_diskless_sync_delay=0, search_timeout=0) as node:
        set_up(node)
        at(node, NEWER)
        definitions = at(node, "_FT.DEFINITIONS")
        for preamble in (None, "no", "yes"):
            if preamble:
                node.config["aof-use-rdb-preamble"] = preamble
                with node.client() as client:
                    client.bgrewriteaof()
                    wait_for(lambda: not client.info("persistence")["aof_rewrite_in_progress"], 60)
            node.kill()
            node.restart()
            assert replies(node) == REPLIES
            assert at(node, "_FT.DEFINITIONS") == definitions
        with Server(replicaof=f"127.0.0.1 {node.port}", search_timeout=0) as replica, replica.client() as client:
            wait_for(lambda: client.info("replication")["master_link_status"] == "up", 60)
            assert replies(replica) == REPLIES


@pytest.mark.wire
def test_import_and_backup_carry_definitions_into_a_cluster(tmp_path: Path) -> None:
    with Server(repl_diskless_sync_delay=0) as source, Cluster(2, repl_diskless_sync_delay=0, **CLUSTER) as cluster:
        node = cluster.nodes[0]
        address = f"127.0.0.1:{node.port}"
        importing = ("import", source.url, "--to", address, "--position", tmp_path / "position", "--yes")
        set_up(source)
        at(source, "FT.CREATE old PREFIX 1 old: SCHEMA t TEXT")
        admin(*importing, "--wait")
        for line in ("FT.DROPINDEX old", NEWER, "FT.ALTER newer SCHEMA ADD t TEXT", "FT.SYNUPDATE newer 1 a b"):
            at(source, line)
        admin(*importing, "--hold", 30)
        definitions = {at(source, "_FT.DEFINITIONS")}
        assert {at(each, "_FT.DEFINITIONS") for each in cluster.nodes} == definitions
        assert replies(node) == REPLIES

        admin("backup", address, tmp_path / "backup")
        at(node, "FLUSHALL")
        at(node, "FT.CREATE pets SCHEMA other TEXT")
        admin("restore", address, tmp_path / "backup", "--yes", "--replace")
        assert {at(each, "_FT.DEFINITIONS") for each in cluster.nodes} == definitions
        assert replies(node) == REPLIES


@pytest.mark.wire
@pytest.mark.parametrize("denied", ["", "-_FT.DEFINITIONS"], ids=["by command", "by snapshot"])
def test_an_import_key_by_key_carries_definitions(denied: str) -> None:
    with Server(repl_diskless_sync_delay=0) as source, Cluster(2, **CLUSTER) as cluster:
        set_up(source)
        at(source, f"ACL SETUSER default {denied}")
        admin("import", f"127.0.0.1:{cluster.nodes[0].port}", "--from", f"127.0.0.1:{source.port}", "--yes")
        assert replies(cluster.nodes[0]) == REPLIES
