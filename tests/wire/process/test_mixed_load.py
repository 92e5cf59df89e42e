"""All compiled parts of a node at once: paths, I/O threads, snapshots, the AOF, a replica and eviction."""

from random import Random

import pytest

from tests.properties.handler_requests import INDEPENDENT, fill
from tests.support.mixed_writes import mixed_writes
from tests.support.oracle import SETTINGS
from tests.support.processes import Node, wait_for
from tests.support.replication import digests_agree, link_is_up

pytestmark = pytest.mark.wire

EVENTS = (
    ("BGSAVE",),
    ("BGREWRITEAOF",),
    ("CLIENT", "KILL", "TYPE", "normal"),
    ("CLIENT", "KILL", "TYPE", "replica"),
    ("CONFIG", "SET", "maxmemory", "3mb"),
    ("CONFIG", "SET", "maxmemory", "0"),
    ("SET", "large", "x" * 2_000_000),
    ("FLUSHALL", "ASYNC"),
)


@pytest.mark.parametrize("rounds", [16, pytest.param(1000, marks=pytest.mark.long)])
def test_a_node_under_mixed_load_keeps_its_replica_equal(rounds, seed):
    rng = Random(seed)
    options = SETTINGS | {"repl_diskless_sync_delay": 0}
    with (
        Node(**options | {"appendonly": "yes"}, io_threads=2, maxmemory_policy="allkeys-lru") as primary,
        Node(**options, replicaof=("127.0.0.1", primary.port)) as replica,
        primary.client(timeout=120) as client,
        replica.client(timeout=120) as copy,
    ):
        with mixed_writes([primary] * 3, seed) as writers:
            for number in range(rounds):
                fill(client)
                client.pipeline(rng.sample(INDEPENDENT, len(INDEPENDENT)))
                client(*EVENTS[number % len(EVENTS)])
            wait_for(lambda: any(writer.latest for writer in writers))
            fill(client)
        wait_for(lambda: link_is_up(copy) and digests_agree(client, copy), 120)
        assert (replica.terminate(60), primary.terminate(60)) == (0, 0)
