"""Beside released nodes: what they cannot hold is refused, and everything else reaches them."""

from __future__ import annotations

import pytest

from shardkv.persist.rdb.payload import sealed
from tests.released.new_data import OPTIONS
from tests.released.released import BEFORE_MODULES, V0_1_THIRD, V0_8
from tests.support.lines import ask
from tests.support.oracle import SETTINGS
from tests.support.processes import Node, wait_for
from tests.support.replication import digests_agree, link_is_up
from tests.support.slot_changes import status

pytestmark = pytest.mark.wire


@pytest.mark.parametrize("release", BEFORE_MODULES)
def test_a_released_node_hands_its_slots_over_and_stays_a_true_replica(release: type[Node]) -> None:
    with release(**OPTIONS) as released, Node(**OPTIONS) as node, released.client() as old, node.client() as new:
        old.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        bus_port = old.must("CLUSTER", "NODES").split()[1].split(b"@")[1].split(b",")[0]
        new.must("CLUSTER", "MEET", released.host, released.port, bus_port)
        wait_for(lambda: all(b"cluster_state:ok" in side.must("CLUSTER", "INFO") for side in (old, new)), 30)
        old.must("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
        task = new.must("CLUSTER", "MIGRATION", "IMPORT", 0, 16383)
        wait_for(lambda: status(new, task)["state"] == b"completed", 30)
        wait_for(lambda: link_is_up(old), 30)  # it follows the node that took its last slot
        for line in ("ARSET a 0 x", "XADD s IDMP p i * f v", "XNACK s g FAIL IDS 1 1-1", "XCFGSET s IDMP-MAXSIZE 5"):
            assert new(*line.split()).text.endswith("upgrade it first")
        for line in ("JSON.SET j $ 1", "TS.ADD t 1 1", "BF.ADD b x"):
            assert new(*line.split()).text.endswith("upgrade it first")
        for line in ("INCREX n", "RPUSH l 1 2", "LMOVEM l {l}2 LEFT LEFT", "HIMPORT PREPARE f a", "HIMPORT SET h f 1"):
            new.must(*line.split())
        new.must("RESTORE", "r", 0, sealed(b"\0\1x", 14))
        wait_for(lambda: digests_agree(old, new), 20)


@pytest.mark.extended
def test_a_released_replica_loads_an_index_whose_field_is_named_like_an_option():
    with Node(repl_diskless_sync_delay=0) as node, node.client() as new:
        for line in ("FT.CREATE i SCHEMA title TEXT", "FT.ALTER i SCHEMA ADD weight NUMERIC", "HSET anvil weight 50"):
            new.must(*line.split())
        with V0_1_THIRD() as released, released.client() as old:
            old.must("REPLICAOF", node.host, node.port)
            wait_for(lambda: link_is_up(old), 30)
            assert old.must("FT.SEARCH", "i", "@weight:[1 99]", "NOCONTENT") == [1, b"anvil"]


@pytest.mark.extended
def test_the_data_of_redis_8_12_wait_until_the_replica_is_upgraded():
    refused = (
        "SEXPIRE s 9 MEMBERS 1 a; SADDEX s MEMBERS 1 b; BLESS SET s NO-EVICT; SETBIT b 1 1; BITOP NOT b text; "
        "RESTORE r 0 <bitmap>; CMS.INITBYDIM d 9 3 CELL_SIZE 1; CMS.INCRBY c a -1; "
        "FT.CREATE i SCHEMA v VECTOR HNSW 8 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2 COMPRESSION SQ8"
    )
    options = {"bitmap_default_roaring": "yes", "json_auto_create_deep_paths": "yes", "repl_diskless_sync_delay": 0}
    with Node(**SETTINGS, **options) as node, node.client() as new:
        with V0_8(**SETTINGS) as released, released.client() as old:
            old.must("REPLICAOF", node.host, node.port)
            wait_for(lambda: link_is_up(old), 30)
            ask(new.must, "SADD s a; SET text x; CMS.INITBYDIM c 9 3; ZADD z 1 a; ZMOVE z y MIN; MOVE y 1 REPLACE")
            new.must("JSON.SET", "j", "$.a.b", 1)
            assert all(reply.text.endswith("upgrade it first") for reply in ask(new, refused))
            wait_for(lambda: digests_agree(old, new), 20)
            assert b"sync_full:1" in new.must("INFO", "stats")
        wait_for(lambda: b"connected_slaves:0" in new.must("INFO", "replication"), 20)
        ask(new.must, refused)
