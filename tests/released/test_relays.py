"""The endpoint port during a rolling upgrade."""

from contextlib import ExitStack

import pytest

from tests.released.released import LAST
from tests.support.endpoints import wait_for_replicas
from tests.support.forks import run_admin
from tests.support.ports import free_ports
from tests.support.processes import Node, wait_for
from tests.support.wire import Client

pytestmark = [pytest.mark.wire, pytest.mark.long]


def test_a_node_of_the_last_release_is_the_front_and_then_a_relay() -> None:
    options = {"cluster_enabled": "yes", "repl_diskless_sync_delay": 0}
    old_port, new_port = free_ports(2)
    with ExitStack() as stack:
        old = stack.enter_context(LAST(**options, endpoint_port=old_port))
        new = stack.enter_context(Node(**options, endpoint_port=new_port))
        places = [f"{node.host}:{node.port}" for node in (old, new, stack.enter_context(Node(**options)))]
        done = run_admin("create-cluster", "--yes", "--replicas", 1, *places[:2], "--witness", places[2])
        assert done.returncode == 0, done.stderr
        wait_for_replicas([new])
        with Client(new.host, new_port) as relayed, Client(new.host, new_port + 10_000) as reader:
            assert relayed.pipeline([("MSET", "a", 1, "b", 2), ("WAIT", 1, 20_000)]) == ["OK", 1]
            assert reader("MGET", "a", "b") == [b"1", b"2"]
        operator = stack.enter_context(new.client())
        operator.must("CLUSTER", "FAILOVER")
        wait_for(lambda: operator("ROLE")[0] == b"master")
        wait_for_replicas([old])
        with Client(old.host, old_port) as relayed:
            assert relayed("INCR", "a") == 2
        wait_for(lambda: len(operator("SENTINEL", "REPLICAS", "mymaster")) == 1)
