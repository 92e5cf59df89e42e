"""The pages of a sorted or scored result hold each row once, whichever node of a cluster is asked for each."""

from random import Random

import pytest
from shardkv_testing.cluster import Cluster

import shardkv
from tests.types.search.shop import ask, pairs

pytestmark = pytest.mark.wire

SIZE = 60
CREATE = "FT.CREATE i SCHEMA t TEXT n NUMERIC SORTABLE m NUMERIC c TAG SORTABLE d TAG"


def document(rng):
    """Few distinct values, and some missing."""
    fields = {"n": rng.randrange(3), "m": rng.randrange(3), "c": rng.choice("ab"), "d": rng.choice("xyz")}
    return {"t": " ".join(rng.choices(["red", "blue"], k=2)), **dict(rng.sample(sorted(fields.items()), 3))}


def search(rng):
    """A request without LIMIT, and how to read pairs of identity and sort value from its reply."""
    query, order = rng.choice(["*", "red", "red|blue", "'@n:[1 2]'"]), rng.choice(["ASC", "DESC"])
    ranking = rng.choice(["WITHSCORES", *(f"WITHSORTKEYS SORTBY {name} {order}" for name in "nmcd")])
    return f"FT.SEARCH i {query} NOCONTENT {ranking}", lambda reply: list(zip(reply[1::2], reply[2::2], strict=True))


def aggregation(rng):
    names = rng.sample("nmcd", rng.randint(1, 2))
    keys = " ".join(f"@{name} {rng.choice(['ASC', 'DESC'])}" for name in names)
    steps = rng.choice(["LOAD 5 @__key @n @m @c @d", "GROUPBY 4 @n @m @c @d"])

    def rows(reply):
        return [(repr(sorted(row.items())), [row.get(n.encode()) for n in names]) for row in map(pairs, reply[1:])]

    return f"FT.AGGREGATE i * {steps} SORTBY {2 * len(names)} {keys}", rows


def test_pages_from_any_nodes_add_up_to_the_result_of_a_single_node(seed):
    rng, single = Random(seed), shardkv.InProcess(search_timeout=0).client(protocol=2)
    with Cluster(3, 0, search_timeout=0, cluster_proxy=True, cluster_node_timeout=15_000) as cluster:
        clients = [node.client(protocol=2) for node in cluster.nodes]
        documents = [document(rng) for _ in range(SIZE)]
        for client in (single, clients[0]):
            ask(client, CREATE)
            for number, fields in enumerate(documents):
                client.hset(f"doc:{number}", mapping=fields)
        for _ in range(30):
            (line, rows), count = rng.choice([search, aggregation])(rng), rng.randint(4, 20)
            whole = rows(ask(single, f"{line} LIMIT 0 {SIZE}"))
            for asked in ([single], clients):
                pages = (ask(rng.choice(asked), f"{line} LIMIT {start} {count}") for start in range(0, SIZE, count))
                paged = [row for page in pages for row in rows(page)]
                assert [value for _, value in paged] == [value for _, value in whole], line
                assert sorted(identity for identity, _ in paged) == sorted(identity for identity, _ in whole), line
        for client in clients:
            client.close()


def test_the_replica_of_an_only_shard_orders_ties_as_its_primary_does() -> None:
    """It answers by itself in a transaction, after READONLY, and if the primary refuses."""
    requests = ["FT.SEARCH i * NOCONTENT SORTBY n LIMIT 5 20", "FT.AGGREGATE i * LOAD 1 @__key SORTBY 1 @n LIMIT 5 20"]
    with Cluster(shards=1, replicas=1, enable_debug_command="yes") as cluster:
        primary = cluster.primary_of("a")
        [replica] = [node for node in cluster.nodes if node is not primary]
        with primary.client(protocol=2) as first, replica.client(protocol=2) as second:
            ask(first, CREATE)
            for number in range(SIZE):
                first.hset(f"doc:{number}", "n", 1)
            assert first.wait(1, 30_000) == 1
            ask(second, "DEBUG RELOAD")  # it indexes the keys again, in the order of their slots
            expected = [ask(first, line) for line in requests]
            assert [ask(second, line) for line in requests] == expected
            own = second.pipeline().execute_command(*requests[0].split()).execute()[0]
            assert own[0] == SIZE
            assert own != expected[0]
            with replica.client(protocol=2, single_connection_client=True) as reader:
                ask(reader, "READONLY")
                ask(first, "CONFIG RESETSTAT")
                pages = [ask(reader, f"FT.SEARCH i * NOCONTENT SORTBY n LIMIT {at} 20") for at in range(0, SIZE, 20)]
                assert sorted(key for page in pages for key in page[1:]) == sorted(b"doc:%d" % n for n in range(SIZE))
                assert ask(reader, requests[0]) == own
                assert ask(reader, requests[1]) != expected[1]
                assert not [name for name in first.info("commandstats") if "ft." in name.lower()]
                ask(reader, "READWRITE")
                assert ask(reader, requests[0]) == expected[0]
            ask(first, "ACL SETUSER default -ft.search")
            assert ask(second, requests[0]) == own
