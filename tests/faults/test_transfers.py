"""Transfers between shards keep their sum while coordinators and participants are killed with SIGKILL.

``SEED=n`` chooses the transfers and the victims; the timing is the machine's.
"""

import os
import threading
from collections import Counter
from random import Random

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from shardkv_testing.cluster import Cluster, ClusterServer

from tests.support.processes import wait_for

pytestmark = pytest.mark.wire

SEED = int(os.environ.get("SEED", "1"))
ACCOUNTS = [f"account:{number}" for number in range(12)]
TOTAL = 100 * len(ACCOUNTS)
#: Enough for requests to share transactions.
CLIENTS = 16
#: Its second account is not declared.
SCRIPT = "redis.call('decrby', KEYS[1], 7) redis.call('incrby', ARGV[1], 7) return redis.call('incr', ARGV[2])"
WAYS = {
    "quorum": {"replicas": 1, "durability": "quorum", "appendonly": "yes"},
    "aof": {"replicas": 0, "appendonly": "yes", "appendfsync": "always"},
}


class Bank:
    """Clients that transfer and read through random nodes. Each transfer also counts itself in its client's key."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.sums: Counter[int] = Counter()
        self.errors: Counter[str] = Counter()
        self.acknowledged = [0] * CLIENTS
        self.unknown = [0] * CLIENTS
        self.over = threading.Event()
        self.threads = [threading.Thread(target=self._work, args=(number,)) for number in range(CLIENTS)]

    def _work(self, number: int) -> None:
        dice = Random(f"{SEED}/{number}")
        while not self.over.is_set():
            node = dice.choice(self.cluster.nodes)
            with redis.Redis(node.host, node.port, retry=Retry(NoBackoff(), 0), socket_timeout=60) as client:
                try:
                    for _ in range(20):
                        self.sums[sum(map(int, client.mget(ACCOUNTS)))] += 1
                        self.unknown[number] += 1
                        self._transfer(client, *dice.sample(ACCOUNTS, 2), f"count:{number}", dice.random() < 0.3)
                        self.unknown[number] -= 1
                        self.acknowledged[number] += 1
                except redis.ConnectionError, redis.TimeoutError:
                    self.over.wait(0.05)
                except redis.RedisError as error:
                    self.errors[str(error)] += 1

    @staticmethod
    def _transfer(client: redis.Redis, source: str, target: str, counter: str, by_script: bool) -> None:
        if by_script:
            client.eval(SCRIPT, 1, source, target, counter)
        else:
            client.pipeline().decrby(source, 7).incrby(target, 7).incr(counter).execute()

    def await_progress(self) -> None:
        before = sum(self.acknowledged)
        wait_for(lambda: sum(self.acknowledged) > before + 30, 90, "more transfers")


def fact(node: ClusterServer, name: str) -> int:
    return int(node.request("INFO").partition(f"{name}:")[2].split()[0])


@pytest.mark.parametrize(
    ("way", "kills"),
    [
        pytest.param("quorum", 1, marks=pytest.mark.extended),
        *(pytest.param(way, 10, marks=pytest.mark.long) for way in WAYS),
    ],
)
def test_transfers_keep_their_sum_through_kills(way: str, kills: int) -> None:
    dice, recoveries = Random(SEED), 0
    with Cluster(shards=3, single_endpoint=True, **WAYS[way]) as cluster:
        bank, first = Bank(cluster), cluster.nodes[0]
        first.request("MSET", *(word for name in ACCOUNTS for word in (name, 100)))
        for thread in bank.threads:
            thread.start()
        try:
            for number in range(kills):
                bank.await_progress()
                victim = cluster.primary_of(dice.choice(ACCOUNTS))
                if way == "quorum":  # a replica that is not in sync may not take over
                    wait_for(lambda victim=victim: fact(victim, "durability_copies_in_sync") == 2, 30)
                    bank.await_progress()
                if number % 3 == 2:  # the ledger is then in the AOF's base
                    victim.request("BGREWRITEAOF")
                    wait_for(lambda victim=victim: "aof_rewrite_in_progress:0" in victim.request("INFO", "persistence"))
                recoveries += fact(victim, "cross_shard_recoveries")
                cluster.kill(victim)
                if way == "quorum":
                    cluster.wait_until_ok()
                cluster.restart(victim)
                cluster.wait_until_ok()
            bank.await_progress()
        finally:
            bank.over.set()
            for thread in bank.threads:
                thread.join()
        wait_for(lambda: not any(fact(node, "cross_shard_locked_keys") for node in cluster.nodes), 30, "no lock stays")
        recoveries += sum(fact(node, "cross_shard_recoveries") for node in cluster.nodes)
        grouped = sum(fact(node, "cross_shard_grouped_requests") for node in cluster.nodes)
        print(f"\nseed {SEED}, {way}: {sum(bank.acknowledged)} transfers, {kills} kills, {recoveries} recoveries")
        print(f"{grouped} requests have shared a transaction since the last restarts")
        assert set(bank.sums) == {TOTAL}, f"seed {SEED}"
        assert sum(map(int, first.request("MGET", *ACCOUNTS))) == TOTAL, f"seed {SEED}"
        assert not [text for text in bank.errors if "nothing was changed" not in text], f"seed {SEED}"
        for number, count in enumerate(first.request("MGET", *(f"count:{number}" for number in range(CLIENTS)))):
            assert 0 <= int(count) - bank.acknowledged[number] <= bank.unknown[number], f"seed {SEED}"
        assert "has lost a part" not in cluster.log, f"seed {SEED}"
