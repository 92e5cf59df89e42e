"""One node of a cluster answers as one redis-server does, while slots move and while a primary dies."""

import threading
from collections.abc import Callable, Iterator
from random import Random
from typing import Any

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from shardkv_testing.cluster import Cluster

from tests.support.oracle import SETTINGS, Redis

pytestmark = pytest.mark.wire

KEYS = [f"{kind}{number}" for number in range(20) for kind in ("string", "list", "hash", "zset")]
MOVED = 12  #: slots


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(shards=3, replicas=1, cluster_proxy="yes") as cluster:
        yield cluster


@pytest.fixture(scope="module")
def single() -> Iterator[Redis]:
    with Redis(**SETTINGS) as server:
        yield server


def draw(dice: Random) -> list[str | int]:
    """A request, the same for both."""
    number, value = dice.randrange(20), dice.randrange(100)
    strings = [f"string{dice.randrange(20)}" for _ in range(3)]
    return dice.choice(
        [
            ["SET", f"string{number}", value],
            ["GET", f"string{number}"],
            ["APPEND", f"string{number}", value],
            ["STRLEN", f"string{number}"],
            ["MGET", *strings],
            ["MSET", *(word for name in strings for word in (name, value))],
            ["DEL", *strings],
            ["EXISTS", *strings, "nothing"],
            ["RPUSH", f"list{number}", value],
            ["LPOP", f"list{number}"],
            ["LRANGE", f"list{number}", 0, -1],
            ["BLPOP", f"list{number}", f"list{value % 20}", "0.01"],
            ["HSET", f"hash{number}", value % 5, value],
            ["HMGET", f"hash{number}", 1, 2, 3],
            ["HINCRBY", f"hash{number}", 7, value],
            ["ZADD", f"zset{number}", value, value % 7],
            ["ZRANGE", f"zset{number}", 0, -1, "WITHSCORES"],
            ["EVAL", "return redis.call('TYPE', KEYS[1])", 1, f"hash{number}"],
        ]
    )


class Contest:
    """The same requests to a node of the cluster and to one server."""

    def __init__(self, cluster: Cluster, single: Redis, seed: int) -> None:
        no_retry = Retry(NoBackoff(), 0)
        self.ours = redis.Redis(port=cluster.nodes[0].port, retry=no_retry, socket_timeout=60)
        self.theirs = redis.Redis(port=single.port, retry=no_retry)
        self.dice = Random(seed)
        self.asked = self.unknown = 0

    def ask(self) -> None:
        """One request, or a short pipeline."""
        requests = [draw(self.dice) for _ in range(self.dice.choice([1, 1, 1, 8]))]
        try:
            got = self._answers(self.ours, requests)
        except redis.ConnectionError:
            # The outcome is unknown, so reset these keys on both.
            self.unknown += 1
            self.ours.delete(*KEYS)
            self.theirs.delete(*KEYS)
            return
        assert got == self._answers(self.theirs, requests), f"{requests} after {self.asked}"
        self.asked += len(requests)

    @staticmethod
    def _answers(client: redis.Redis, requests: list[list[str | int]]) -> Any:
        pipeline = client.pipeline(transaction=False)
        for words in requests:
            pipeline.execute_command(*words)  # type: ignore[no-untyped-call]  # redis-py has no types here
        return pipeline.execute(raise_on_error=False)

    def last(self, happens: Callable[[], None], least: int) -> None:
        """Continue while an operation is running, and for a minimum number of requests."""
        until = self.asked + least
        with_it = threading.Thread(target=happens)
        with_it.start()
        while with_it.is_alive() or self.asked < until:
            self.ask()
        with_it.join()

    def close(self) -> None:
        """Close both connections."""
        self.ours.close()
        self.theirs.close()


def test_a_replica_speaks_for_the_primaries_as_well(cluster: Cluster) -> None:
    replica = next(node for node in cluster.nodes if not node.is_primary)
    with redis.Redis(port=replica.port, decode_responses=True) as client:
        values = {name: name for name in ("a", "b", "c", "d", "e", "f")}
        assert client.mset(values)
        assert client.mget(list(values)) == list(values)
        with client.pipeline(transaction=False) as pipeline:
            for name in values:
                pipeline.append(name, "!").get(name)
            assert pipeline.execute() == [answer for name in values for answer in (2, f"{name}!")]
        assert set(client.scan_iter()) == set(values)
        assert client.delete(*values) == len(values)


def test_answers_are_those_of_one_server_while_slots_move_and_a_primary_dies(cluster: Cluster, single: Redis) -> None:
    contest = Contest(cluster, single, seed=1)
    faults: list[BaseException] = []

    def noting(happens: Callable[[], None]) -> Callable[[], None]:
        def happen() -> None:
            try:
                happens()
            except BaseException as fault:
                faults.append(fault)

        return happen

    def reshard() -> None:
        primaries = [node for node in cluster.nodes if node.is_primary]
        for key in KEYS[:MOVED]:
            cluster.reshard(key, Random(key).choice(primaries))

    def lose_a_primary() -> None:
        died = cluster.kill_primary_of(next(key for key in KEYS if cluster.primary_of(key) is not cluster.nodes[0]))
        cluster.wait_until_ok()
        cluster.restart(died)
        cluster.wait_until_ok()

    try:
        contest.last(noting(reshard), 300)
        assert contest.unknown == 0
        contest.last(noting(lose_a_primary), 300)
    finally:
        contest.close()
    assert not faults, faults
    assert contest.unknown <= 2  # the request in flight, and its connection
