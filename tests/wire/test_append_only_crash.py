"""A node with an AOF is killed under load and restarts with all the writes that it guaranteed."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest

from tests.support.crashing import crash_once
from tests.support.processes import Node, wait_for
from tests.support.wire import request

pytestmark = pytest.mark.wire


@pytest.mark.parametrize("policy", ["always", "everysec", "no"])
def test_a_killed_node_comes_back_with_what_it_promised(tmp_path: Path, policy: str, seed: int) -> None:
    crash_once(tmp_path, policy, Random(f"{seed}/{policy}"), rewrites=True)


def test_writes_after_swapdb_are_replayed_into_the_same_database() -> None:
    with Node(save="", appendonly="yes") as node:
        with node.client() as client:
            client.pipeline([("SET", "key", "old"), ("SWAPDB", 0, 1), ("SET", "key", "new")])
        node.kill()
        with node.start().client() as client:
            assert client.pipeline([("GET", "key"), ("SELECT", 1), ("GET", "key")]) == [b"new", "OK", b"old"]


def test_a_request_that_arrives_in_parts_is_in_the_aof_before_its_reply() -> None:
    """The parser collects it, and its client is back on the fast path when the reply is sent."""
    data = request("SET", "key", "x" * 100_000)
    with Node(save="", appendonly="yes", appendfsync="always") as node, node.client() as client, node.client() as other:
        (log,) = node.directory.glob("appendonlydir/*.incr.aof")
        for count in range(1, 21):
            client.socket.sendall(data[:50_000])
            wait_for(lambda: b" qbuf=0 " not in other.must("CLIENT", "LIST").splitlines()[0])
            client.socket.sendall(data[50_000:])
            assert client.reply() == "OK"
            assert log.stat().st_size >= count * len(data)
