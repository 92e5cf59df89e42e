"""Nodes of the released version do not search, but are found by those that do."""

from __future__ import annotations

import pytest

from tests.released.released import V0_1
from tests.support.ports import free_port
from tests.support.processes import Node
from tests.wire.cluster.moving_nodes import OPTIONS, cluster_of, start_anew

pytestmark = pytest.mark.wire


@pytest.mark.extended
def test_a_primary_and_a_replica_of_that_version_are_found_at_their_new_ports() -> None:
    kinds = [V0_1, Node, Node, Node, V0_1, Node]  # the last three are the replicas of the first
    nodes = [kind(**OPTIONS) for kind in kinds]
    with cluster_of(nodes):
        for node in nodes:
            node.kill()
        for node in nodes:
            node.port = free_port()
            node.options["port"] = node.port
        for node in nodes:
            if type(node) is Node:
                node.options["cluster-seeds"] = [f"127.0.0.1:{other.port}" for other in nodes]
        start_anew(nodes)
