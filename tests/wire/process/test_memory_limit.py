"""A node enforces maxmemory and gives memory back, and its replicas and AOF keep the same keys."""

from pathlib import Path

import pytest

from shardkv.extensions import PURE
from tests.support.oracle import SETTINGS, Redis
from tests.support.processes import Node, Server, wait_for
from tests.support.replication import digests_agree, link_to, replication
from tests.support.wire import Client

pytestmark = pytest.mark.wire

VALUE = "x" * 300
LIMIT = 6 * 2**20
LIMITED = {**SETTINGS, "maxmemory": LIMIT, "maxmemory_policy": "allkeys-lru", "repl_diskless_sync_delay": 0}


def write(client: Client, count: int, name: str = "key") -> None:
    """Strings, and a few of each other type among them."""
    for first in range(0, count, 20):
        replies = client.pipeline([
            *(("SET", f"{name}:{number}", VALUE) for number in range(first, first + 20)),
            ("RPUSH", f"list:{name}:{first}", VALUE, "b"),
            ("HSET", f"hash:{name}:{first}", "field", VALUE),
            ("ZADD", f"zset:{name}:{first}", 1, VALUE),
            ("SETEX", f"brief:{name}:{first}", 1000, VALUE),
        ])  # fmt: skip
        assert replies == [*["OK"] * 20, 2, 1, 1, "OK"]


def stats(client: Client) -> dict[str, str]:
    return replication(client, "stats") | replication(client, "memory")


@pytest.mark.parametrize("kind", [Node, pytest.param(Redis, marks=pytest.mark.extended)], ids=["shardkv", "redis"])
def test_a_replica_deletes_what_its_primary_evicts(kind: type[Server]) -> None:
    with Node(**LIMITED) as primary, kind(**LIMITED) as replica, primary.client() as one, replica.client() as two:
        link_to(primary, two)
        write(one, 12_000)
        assert int(stats(one)["evicted_keys"]) > 1000
        wait_for(lambda: digests_agree(one, two), 20)
        assert stats(two)["evicted_keys"] == "0"


def test_the_aof_restores_the_keys_that_were_not_evicted(tmp_path: Path) -> None:
    options = {**LIMITED, "appendonly": "yes", "dir": str(tmp_path)}
    with Node(**options) as node, node.client() as client:
        write(client, 12_000)
        assert int(stats(client)["evicted_keys"]) > 1000
        client.must("CONFIG", "SET", "maxmemory", 0)  # a buffer that grows could evict more
        digest = client.must("DEBUG", "DIGEST")
    with Node(**(options | {"maxmemory": 0})) as node, node.client() as client:
        assert client.must("DEBUG", "DIGEST") == digest


def test_a_lower_limit_is_kept_without_a_request() -> None:
    with Node(**SETTINGS) as node, node.client() as client:
        write(client, 5000)
        before = client.must("DBSIZE")
        client.must("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 2 * 2**20)
        wait_for(lambda: client.must("DBSIZE") < before and int(stats(client)["used_memory"]) <= 2 * 2**20, 10)
        assert client.must("DBSIZE") > 0


def test_out_of_memory_is_reported_and_ends_when_keys_are_deleted() -> None:
    with Node(**(LIMITED | {"maxmemory_policy": "noeviction"})) as node, node.client() as client:
        refusals = 0
        for number in range(20_000):
            reply = client("SET", f"key:{number}", VALUE)
            refusals += reply != "OK"
            if refusals == 10:
                break
        assert refusals == 10
        assert stats(client)["evicted_keys"] == "0"
        client.must("FLUSHALL")
        wait_for(lambda: client("SET", "key", VALUE) == "OK", 10)


def test_a_replica_counts_the_keys_of_its_full_sync() -> None:
    with Node(**LIMITED) as primary, Node(**LIMITED) as replica, primary.client() as one, replica.client() as two:
        write(one, 1000)
        link_to(primary, two)
        here, there = (int(stats(client)["used_memory_dataset"]) for client in (one, two))
        assert 1000 * len(VALUE) < there == here


@pytest.mark.unforked
@pytest.mark.skipif(PURE, reason="it tests the compiled allocator")
def test_the_memory_of_deleted_keys_goes_back_to_the_system_but_not_while_a_child_saves() -> None:
    count, size = 20_000, 2000
    each = "for i = 1, ARGV[1] do if i % 10 > ARGV[2] + 0 then redis.call(ARGV[3], i, unpack(ARGV, 4)) end end"
    with Node(**SETTINGS, rdb_key_save_delay=100_000) as node, node.client() as client:
        client.must("EVAL", each, 0, count, -1, "SET", "v" * size)
        wait_for(lambda: int(stats(client)["used_memory_rss"]) > count * size)
        client.must("BGSAVE")
        client.must("EVAL", each, 0, count, 0, "DEL")
        since = int(replication(client, "server")["server_time_usec"])
        wait_for(lambda: int(replication(client, "server")["server_time_usec"]) > since + 300_000)
        thin = stats(client)
        assert thin["active_defrag_hits"] == "0"
        assert int(thin["allocator_frag_bytes"]) > count * size * 0.8
        client.must("BGSAVE", "CANCEL")
        wait_for(lambda: int(stats(client)["used_memory_rss"]) < int(thin["used_memory_rss"]) - count * size * 0.7)
        assert int(stats(client)["active_defrag_key_hits"]) > count // 20
        assert client.must("GET", 10) == b"v" * size
