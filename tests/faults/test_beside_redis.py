"""The same drawn outages strike shardkv and Redis 8.8. shardkv must serve each shard that Redis serves.

The manual names two exceptions. A shard whose only running copy is behind is excused here. The other cannot occur,
because the clusters get time to settle after each step.
"""

import signal
import time
from contextlib import ExitStack, suppress
from functools import partial
from itertools import count
from random import Random

import pytest

from shardkv.keyspace.slots import key_slot
from tests.support.any_cluster import SLOTS, any_cluster, ask
from tests.support.oracle import Redis88
from tests.support.processes import Node, wait_for

pytestmark = [pytest.mark.wire, pytest.mark.long]

NODE_TIMEOUT = 2
OPTIONS = {
    "cluster_node_timeout": 1000 * NODE_TIMEOUT,
    "cluster_require_full_coverage": "no",
    "save": "3600 1",  # With this default of both servers, a node is no cache.
}


class Side:
    """One cluster. Node n begins in shard n modulo the number of shards."""

    def __init__(self, cluster, shards):
        self.nodes, self.shards, self.down = cluster.nodes, shards, {}

    def take(self, step, numbers):
        for number in numbers:
            node = self.nodes[number]
            if step == "return":
                how = self.down.pop(number)
                node.start() if how == "kill" else node.process.send_signal(signal.SIGCONT)
            elif step == "failover":
                with node.client() as client:
                    client("CLUSTER", "FAILOVER")  # A primary refuses, and so does the replica of a failed one.
            else:
                self.down[number] = step
                node.kill() if step == "kill" else node.process.send_signal(signal.SIGSTOP)

    def running(self, shard):
        return [node for n, node in enumerate(self.nodes) if n % self.shards == shard and n not in self.down]

    def serves(self, shard):
        key = next(str(n) for n in count() if key_slot(b"%d" % n) == (2 * shard + 1) * SLOTS // (2 * self.shards))
        for node in self.running(shard):
            with suppress(OSError, EOFError), node.client() as client:
                if client("SET", key, 1) == "OK":
                    return True
        return False

    def is_in_sync(self):
        return all(b"durability_in_sync:1" in ask(node, "INFO", "replication") for node in self.nodes[self.shards :])

    def has_only_copies_that_are_behind(self, shard):
        return all(b"durability_in_sync:0" in ask(node, "INFO", "replication") for node in self.running(shard))


def draw_step(dice, size, down):
    up = [number for number in range(size) if number not in down]
    step = dice.choice(["kill", "kill", "freeze", "failover"] * bool(up) + ["return"] * 2 * bool(down))
    among = sorted(down) if step == "return" else up
    return step, dice.sample(among, dice.randint(1, max(1, len(among) // 2)))


@pytest.mark.parametrize("seed", range(20))
def test_shardkv_serves_wherever_redis_does(seed):
    dice = Random(seed)
    shards, replicas = dice.choice([(1, 1), (2, 1), (3, 1), (3, 1), (3, 1), (3, 2), (5, 1)])
    with ExitStack() as stack:
        clusters = [stack.enter_context(any_cluster(kind, shards, replicas, **OPTIONS)) for kind in (Node, Redis88)]
        ours, theirs = (Side(cluster, shards) for cluster in clusters)
        wait_for(ours.is_in_sync, 60)
        for side in (ours, theirs):
            stack.callback(lambda side=side: side.take("return", [n for n, how in side.down.items() if how != "kill"]))
        for _ in range(4):
            step, numbers = draw_step(dice, len(ours.nodes), ours.down)
            for side in (ours, theirs):
                side.take(step, numbers)
            time.sleep(4 * NODE_TIMEOUT)  # Nothing announces that Redis will not recover.
            served = list(filter(theirs.serves, range(shards)))
            excused = list(filter(ours.has_only_copies_that_are_behind, served))
            print(f"{step} {numbers}: Redis serves {served} of {shards}, and shardkv may wait in {excused}")
            for shard in set(served) - set(excused):
                wait_for(partial(ours.serves, shard), 4 * NODE_TIMEOUT)
