"""``create-cluster --single-endpoint``, and a single endpoint during a rolling upgrade."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.released.released import V0_1_THIRD
from tests.support.forks import run_admin
from tests.support.processes import Node
from tests.support.wire_replies import Refusal

pytestmark = pytest.mark.wire


def test_create_cluster_makes_running_nodes_a_single_endpoint() -> None:
    with ExitStack() as stack:
        nodes = [stack.enter_context(Node(cluster_enabled="yes")) for _ in range(3)]
        done = run_admin("create-cluster", "--single-endpoint", "--yes", *(f"127.0.0.1:{node.port}" for node in nodes))
        assert done.returncode == 0, done.stderr
        client = stack.enter_context(nodes[1].client())
        assert client.pipeline([("SELECT", 15), ("MSETNX", "a", 1, "b", 2), ("DBSIZE",)]) == ["OK", 1, 2]
        assert "can only raise it" in client("CONFIG", "SET", "cluster-databases", 4).text
        assert client("CONFIG", "GET", "cluster-databases")[1] == b"16"


@pytest.mark.extended
def test_a_shard_of_an_earlier_release_is_used_as_that_release_uses_it() -> None:
    options = {"cluster_enabled": "yes", "cluster_proxy": "yes", "cluster_proxy_cross_slot": "yes"}
    with ExitStack() as stack:
        old, *new = (stack.enter_context(kind(**options)) for kind in (V0_1_THIRD, Node, Node))
        done = run_admin("create-cluster", "--yes", *(f"127.0.0.1:{node.port}" for node in (old, *new)))
        assert done.returncode == 0, done.stderr
        lines = stack.enter_context(old.client()).raw("CLUSTER", "NODES").splitlines()
        line = next(each for each in lines if b"myself" in each)
        start = int(line.split()[-1].split(b"-")[0])
        there, *here = sorted("bca", key=lambda key: abs({"b": 0, "c": 5461, "a": 10923}[key] - start))
        for node in (*new, old):
            client = stack.enter_context(node.client())
            client.must("FLUSHALL")
            client.must("MSET", there, 1, here[0], 1)
            client.must("WATCH", there, here[0])
            assert client.pipeline([("MULTI",), ("INCR", there), ("INCR", here[0]), ("EXEC",)])[-1] == [2, 2]
            assert client("EVAL", "local key = KEYS[1] return redis.call('get', key)", 1, there) == b"2"
            assert client("EVAL", "local key = KEYS[1] return redis.call('get', key)", 1, here[0]) == b"2"
            assert client("DEL", there, *here) == 2
            client.must("RPUSH", there, 1, 2)
            assert client("BLPOP", here[0], there, 1) == [there.encode(), b"1"]
            assert client("LMOVE", there, here[0], "LEFT", "LEFT") == b"2"
            assert client("DBSIZE") == 1
            assert client("RENAME", here[0], there).code == "CROSSSLOT"
            assert isinstance(client("RENAME", *here), Refusal) == (node is old)
