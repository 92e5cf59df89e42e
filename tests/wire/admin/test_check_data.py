"""``shardkv-admin check`` compares every replica with its primary, and ``resync`` repairs one that differs."""

import json
import re
from contextlib import contextmanager

import pytest

import shardkv
from shardkv.keyspace.slots import key_slot
from tests.support import copies
from tests.support.forks import run_admin
from tests.support.lines import requests_in
from tests.support.processes import Node, wait_for
from tests.support.replication import link_to, replication
from tests.support.wire import Client
from tests.support.writers import Writer

pytestmark = pytest.mark.wire

LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return %d end)"
FAR = 4_000_000_000_000
#: By key: the requests that create it, and one that changes a single detail of it.
CASES = {
    "string": ("SET $ text", "SETRANGE $ 1 E"),
    "number": ("SET $ 1", "INCR $"),
    "ttl": (f"SET $ a PXAT {FAR}", f"PEXPIREAT $ {FAR + 1}"),
    "missing": ("SET $ a", "RENAME $ {missing}other"),
    "list": ("RPUSH $ a b c", "LMOVE $ $ LEFT RIGHT"),
    "set": ("SADD $ 1 2 3", "SADD $ 4"),
    "hash": ("HSET $ a 1 b 2", "HSET $ a 2 b 1"),
    "field-ttl": (f"HSETEX $ PXAT {FAR} FIELDS 1 a 1", f"HPEXPIREAT $ {FAR + 1} FIELDS 1 a"),
    "member-ttl": (f"SADDEX $ PXAT {FAR} MEMBERS 1 a", f"SPEXPIREAT $ {FAR + 1} MEMBERS 1 a"),
    "bitmap": ("RESTORE $ 0 <bitmap>", "SETBIT $ 2 1"),
    "bitmap-length": ("RESTORE $ 0 <bitmap>", "SETBIT $ 99 0"),
    "blessing": ("SET $ a; BLESS SET $ NO-EVICT", "BLESS CLEAR $ NO-EVICT"),
    "cell-size": ("CMS.INITBYDIM $ 9 3 CELL_SIZE 2", "CMS.INCRBY $ a 1"),
    "zset": ("ZADD $ 1 a 2 b", "ZADD $ 2.000001 b"),
    "array": ("ARSET $ 5 a", "ARSET $ 5 b"),
    "hyperloglog": ("PFADD $ a", "PFADD $ b"),
    "stream": ("XADD $ 1-1 a 1; XADD $ 2-1 a 2", "XDEL $ 1-1"),
    "group": ("XADD $ 1-1 a 1; XGROUP CREATE $ g 0", "XGROUP SETID $ g 1-1"),
    "consumer": ("XGROUP CREATE $ g 0 MKSTREAM", "XGROUP CREATECONSUMER $ g ann"),
    "pending": ("XADD $ 1-1 a 1; XGROUP CREATE $ g 0; XREADGROUP GROUP g ann STREAMS $ >", "XACK $ g 1-1"),
    "json": ('JSON.SET $ . {"a":[1,2]}', "JSON.SET $ .a[1] 3"),
    "series": ("TS.ADD $ 1 1", "TS.ADD $ 1 2 ON_DUPLICATE LAST"),
    "bloom": ("BF.ADD $ a", "BF.ADD $ b"),
    "cuckoo": ("CF.ADD $ a", "CF.ADD $ b"),
    "count-min": ("CMS.INITBYDIM $ 9 3", "CMS.INCRBY $ a 1"),
    "top-k": ("TOPK.RESERVE $ 3", "TOPK.ADD $ a"),
    "t-digest": ("TDIGEST.CREATE $", "TDIGEST.ADD $ 1"),
    "vectors": ("VADD $ VALUES 2 1 2 a", "VADD $ VALUES 2 2 1 a"),
    "suggestions": ("FT.SUGADD $ word 1", "FT.SUGADD $ word 2"),
}


@pytest.fixture(scope="module")
def cluster():
    options = {"durability": "quorum", "cluster_databases": 4, "cluster_node_timeout": 4000}
    with shardkv.Cluster(shards=1, replicas=2, endpoint=True, **options) as running:
        yield running


def roles(cluster):
    return sorted(cluster.nodes, key=lambda node: not node.is_primary)


def address(node):
    return f"{node.host}:{node.port}"


def check(node, *words):
    return json.loads(run_admin("check", address(node), "--json", *words).stdout)


def requests(text, key):
    return [[key if word == "$" else word for word in words] for words in requests_in(text)]


def change_alone(replica, *changes):
    """Write on a replica without its primary's knowledge, as a fault would."""
    replica.request("CONFIG", "SET", "replica-read-only", "no")
    with Client(replica.host, int(replica.config["endpoint-port"]) + 10000) as client:
        for words in changes:
            client.must(*words)
    replica.request("CONFIG", "SET", "replica-read-only", "yes")


def resync(cluster, replica):
    primary = roles(cluster)[0]

    def full_syncs():
        with Client(primary.host, primary.port) as client:
            return int(replication(client, "stats")["sync_full"])

    before = full_syncs()
    assert run_admin("resync", address(replica), "--yes").returncode == 0
    wait_for(lambda: full_syncs() == before + 1 and check(primary, "--data")["ok"], 30)


@contextmanager
def steady_writes(primary):
    """Writes to many slots, of which half expire at once."""

    def write(client, numbers):
        client.pipeline([("SET", f"busy{n % 5000}", n, "PX", 3 if n % 2 else 60_000) for n in numbers])
        return numbers

    with Writer(lambda: Client(primary.host, primary.port), write, batch=20, pause=0.002) as writer:
        wait_for(lambda: writer.acknowledged)
        yield
    assert not writer.failures


def test_one_changed_detail_of_each_type_is_found_under_writes(cluster):
    primary, replica, _ = roles(cluster)
    with Client(primary.host, primary.port) as client:
        for key, (creating, _) in CASES.items():
            for words in requests(creating, key):
                client.must(*words)
    with steady_writes(primary):
        assert check(primary, "--data")["problems"] == []
        change_alone(replica, *(requests(change, key)[0] for key, (_, change) in CASES.items()))
        assert check(primary)["problems"] == []  # the number of keys is the same
        (problem,) = check(primary, "--data")["problems"]
        assert (problem["kind"], problem["nodes"]) == ("data", [address(replica)])
        assert f"{len(CASES)} slot(s) differ: {min(map(key_slot, map(str.encode, CASES)))}," in problem["text"]
        named = re.findall(r"'(.*?)'", problem["text"])
        assert len(named) == 10
        assert set(named) <= {*CASES, "{missing}other"}
        assert problem["remedy"].endswith(f"shardkv-admin resync {address(replica)}")
        resync(cluster, replica)


def test_plain_check_finds_another_number_of_keys_in_any_database(cluster):
    primary, _, replica = roles(cluster)
    change_alone(replica, ["SELECT", 3], ["SET", "extra\n", 1])
    done = run_admin("check", address(primary))
    assert done.returncode == 1
    assert "it has 1 keys in database 3 instead of 0" in done.stdout
    done = run_admin("check", address(primary), "--data")
    assert r"differing keys include 'extra\n' in database 3" in done.stdout
    assert "1 of 2 replica(s) have their primary's data." in done.stdout
    assert f"Keys of {address(primary)} compared: " in done.stderr
    resync(cluster, replica)


def test_functions_and_indexes_are_compared(cluster):
    primary, replica, _ = roles(cluster)
    primary.request("FUNCTION", "LOAD", LIBRARY % 1)
    primary.request("FT.CREATE", "index", "PREFIX", 1, "doc:", "SCHEMA", "a", "TEXT")
    assert check(primary, "--data")["ok"]
    change_alone(
        replica, ["FUNCTION", "LOAD", "REPLACE", LIBRARY % 2], *requests("FT.ALTER $ SCHEMA ADD b TAG", "index")
    )
    (problem,) = check(primary, "--data")["problems"]
    assert "these definitions differ: 'function library lib', 'index index'" in problem["text"]
    resync(cluster, replica)


def test_a_replica_with_many_more_keys_is_compared_to_the_end(cluster):
    """It stops each step early, so that it does not delay its clients. One slot is large on both nodes."""
    primary, replica, _ = roles(cluster)
    primary.request("FLUSHALL")
    primary.request("MSET", *(word for n in range(6000) for word in (f"{{large}}{n}", n)))
    assert check(primary, "--data")["ok"]
    tags = ["b", "c", "a"]
    extra = [["MSET", *(word for n in range(2500) for word in (f"{{{tag}}}{n}", n))] for tag in tags]
    change_alone(replica, *extra, ["SET", "{large}77", "other"])
    (problem,) = check(primary, "--data")["problems"]
    slots = sorted(key_slot(tag.encode()) for tag in [*tags, "large"])
    assert f"4 slot(s) differ: {', '.join(map(str, slots))};" in problem["text"]
    resync(cluster, replica)


def test_a_key_that_would_take_too_long_is_compared_by_its_size(start_node):
    primary, replica = start_node(cluster_node_timeout=2, repl_diskless_sync_delay=0), start_node()
    with primary.client() as writing, replica.client() as following:
        link_to(primary, following)
        writing.must("RPUSH", "long", *range(2001))
        writing.must("RPUSH", "short", *range(2000))
    (result,) = copies.compare_copies([replica])
    assert (result.too_large, result.differs, result.failure) == ([b"long"], False, "")


def test_only_a_connected_replica_can_be_given_a_full_sync(cluster):
    primary = roles(cluster)[0]
    done = run_admin("resync", address(primary), "--yes")
    assert (done.returncode, "is a primary" in done.stderr) == (1, True)
    with Client(primary.host, primary.port) as client:
        assert "not a replica that is connected" in client("CLUSTER", "RESYNC").text


def test_the_tests_compare_their_servers_by_themselves():
    primary, replica = Node(save="", repl_diskless_sync_delay=0), Node(save="", replica_read_only="no")
    with primary, replica, replica.client() as client:
        link_to(primary, client)
        client.must("SET", "only here", 1)
    (found,) = copies.differences
    copies.differences.clear()
    assert "'only here'" in found
