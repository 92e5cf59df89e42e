"""A cutover names an address on which the clients of the old server work."""

import re

import pytest

from tests.support.any_cluster import ask
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.wire import Client
from tests.wire.admin.following import SETTINGS, bring, lone, place

pytestmark = pytest.mark.wire


@pytest.mark.parametrize("has_endpoint", [True, False])
def test_the_clients_of_a_server_are_told_how_to_reach_a_cluster(tmp_path, has_endpoint):
    options = {"cluster_enabled": "yes", "endpoint_port": free_port() if has_endpoint else 0}
    with lone(Node) as old, Node(**SETTINGS | options) as new:
        ask(new, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_for(lambda: b"cluster_state:ok" in ask(new, "CLUSTER", "INFO"))
        ask(old, "SET", "orders", 1)
        done = bring(old, new, tmp_path / "position", "--hold", "120")
        assert done.returncode == 0, done.stderr
        host, port = re.search(r"Switch the clients to (\S+):(\d+) now", done.stdout).groups()
        assert ("They need cluster support" in done.stdout) != has_endpoint
        if has_endpoint:
            assert f"Sentinel clients use {place(new)}" in done.stdout
            with Client(host, int(port)) as client:
                assert (
                    client.pipeline([("MULTI",), ("SET", "order:1", "paid"), ("INCR", "orders"), ("EXEC",)])[-1][1] == 2
                )
        else:
            assert f"{host}:{port}" == place(new)
