"""A server that is slow to start can be told from one that fails."""

import pytest
from shardkv_testing.process import ServerFault, SlowStart, wait_for

import shardkv
from tests.support.oracle import Redis
from tests.support.processes import Node


def is_slow_start(failure: BaseException | None) -> bool:
    return failure is not None and (isinstance(failure, SlowStart) or is_slow_start(failure.__cause__))


def freeze_at_start(server, monkeypatch) -> None:
    begin = server.begin
    monkeypatch.setattr(server, "begin", lambda: (begin(), server.pause()))
    monkeypatch.setattr(server, "answers", lambda: False)  # if its port is open already, a request would wait long


def fails_by_slow_start(server, *arguments) -> bool:
    try:
        with pytest.raises(ServerFault) as failure:
            server.start(*arguments)
    finally:
        server.stop()
    return is_slow_start(failure.value)


@pytest.mark.parametrize("kind", [Node, Redis, shardkv.Server])
def test_a_server_that_does_not_answer_in_time_is_a_slow_start(kind, monkeypatch) -> None:
    server = kind()
    freeze_at_start(server, monkeypatch)
    assert fails_by_slow_start(server, 0)


def test_a_node_that_exits_at_its_start_is_no_slow_start() -> None:
    assert not fails_by_slow_start(Node(maxmemory="much"))


def test_a_cluster_whose_node_does_not_answer_in_time_is_a_slow_start(monkeypatch) -> None:
    cluster = shardkv.Cluster(shards=1, replicas=0)
    monkeypatch.setattr("shardkv_testing.cluster.START_SECONDS", 0)
    freeze_at_start(cluster.nodes[0], monkeypatch)
    assert fails_by_slow_start(cluster)


def test_a_cluster_that_answers_but_does_not_become_healthy_is_no_slow_start(monkeypatch) -> None:
    cluster = shardkv.Cluster(shards=1, replicas=0)
    monkeypatch.setattr(cluster, "is_ok", lambda: False)
    monkeypatch.setattr("shardkv_testing.cluster.wait_for", lambda condition, _, what: wait_for(condition, 0, what))
    assert not fails_by_slow_start(cluster)
