"""``create-cluster --single-endpoint``."""

from contextlib import ExitStack

import pytest

from tests.support.forks import run_admin
from tests.support.processes import Node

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
