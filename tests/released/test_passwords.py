"""Nodes before 0.5.0 cannot prove a password on the bus. They stay members, and only an operator adds one."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.released.released import RELEASES, V0_5_EARLY, is_since
from tests.support.formed_clusters import addresses, admin
from tests.support.processes import Node, wait_for

pytestmark = [pytest.mark.wire, pytest.mark.long]

OPEN = {"cluster_enabled": "yes", "save": ""}
GUARDED = OPEN | {"requirepass": "right", "masterauth": "right"}


def ask(node, *words):
    with node.client() as client:
        client("AUTH", "right")
        return client.must(*words)


@pytest.mark.parametrize("release", [each for each in RELEASES if not is_since(V0_5_EARLY, each)])
def test_a_cluster_with_a_password_is_upgraded_and_admits_no_stranger(release):
    with ExitStack() as running:
        nodes = [running.enter_context(kind(**GUARDED)) for kind in (Node, release, release)]
        admin("create-cluster", *addresses(nodes), "--replicas", 0, "--password", "right", "--yes")
        stranger = running.enter_context(release(**OPEN))
        ask(stranger, "CLUSTER", "MEET", nodes[0].host, nodes[0].port)
        for node in nodes[1:]:
            node.program = Node.program
            node.restart()
            wait_for(lambda: all(b"cluster_state:ok" in ask(other, "CLUSTER", "INFO") for other in nodes), 30)
        nodes.append(running.enter_context(release(**GUARDED)))
        admin("add-node", addresses(nodes)[-1], addresses(nodes)[0], "--password", "right", "--yes")
        admin("check", addresses(nodes)[0], "--password", "right")
        assert b":%d@" % stranger.port not in ask(nodes[0], "CLUSTER", "NODES")
        assert b"cluster_slots_assigned:0" in ask(stranger, "CLUSTER", "INFO")
