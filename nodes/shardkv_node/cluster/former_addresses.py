"""Remembers where a node was before another node took its address, so that tools can name a reinstalled host."""

from __future__ import annotations

from shardkv.cluster.clients.routing import client_port
from shardkv.cluster.topology.nodes import NodeId
from shardkv.cluster.topology.view import ClusterView


def former_addresses(
    known: dict[NodeId, str], before: ClusterView, view: ClusterView, *, tls: bool
) -> dict[NodeId, str]:
    """Return the last address of each node that has none in ``view``. ``known`` is the result for ``before``."""
    if view.nodes is before.nodes:
        return known
    lost = [node.id for node in view.nodes.values() if not node.ip]
    earlier = (before.nodes[node] for node in lost if node in before.nodes)
    found = {node.id: f"{node.ip}:{client_port(node, tls)}" for node in earlier if node.ip}
    return {node: known[node] for node in lost if node in known} | found
