"""A password closes the cluster bus, and can be changed while the cluster runs."""

import pytest

import shardkv
from tests.support.processes import wait_for

pytestmark = pytest.mark.wire


def members(node):
    return [line for line in node.request("CLUSTER", "NODES").splitlines() if "handshake" not in line]


def is_linked(node):
    return all(" connected" in line and "fail" not in line for line in members(node))


def test_only_nodes_with_the_password_join_and_members_outlast_a_change():
    def start(**options):
        return shardkv.Server(cluster_enabled=True, **options)

    with start(requirepass="right") as first, start(masterauth="right") as second:
        for options in ({}, {"requirepass": "guess", "masterauth": "guess"}):
            with start(**options) as stranger:
                stranger.request("CLUSTER", "MEET", first.host, first.port)
                first.request("CLUSTER", "MEET", stranger.host, stranger.port)
                wait_for(lambda: f":{stranger.port} cannot join" in first.log and "A node at" in first.log)
                assert len(members(first)) == len(members(stranger)) == 1
        second.request("CLUSTER", "MEET", first.host, first.port)
        wait_for(lambda: len(members(first)) == len(members(second)) == 2)
        wait_for(lambda: "handshake" not in second.request("CLUSTER", "NODES"))
        second.request("CLUSTER", "SAVECONFIG")
        second.options["masterauth"] = "changed"
        second.restart()
        second.request("CLUSTER", "ADDSLOTS", 1)
        first.request("CLUSTER", "ADDSLOTS", 2)
        for node in (first, second):
            wait_for(lambda node=node: is_linked(node) and len(node.request("CLUSTER", "SLOTS")) == 2)
        assert "bus is open" not in first.log
