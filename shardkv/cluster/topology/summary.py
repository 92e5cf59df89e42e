"""A short summary of a view, from which two nodes can tell about which nodes they disagree.

The nodes are spread over groups by their IDs. The summary has a checksum of each group's roles, slots and addresses.
"""

from zlib import crc32

from .nodes import FAIL, HANDSHAKE, MASTER, NOFAILOVER, Node, NodeId, pack_bitmap
from .view import ClusterView

_GROUPS = 64
_BITS = 16
_MASK = (1 << _BITS) - 1
SUMMARY_BYTES = _GROUPS * _BITS // 8


def group_of(node: NodeId) -> int:
    """Return the number of a node's group."""
    return crc32(node.encode()) % _GROUPS


def differing_groups(one: bytes, other: bytes) -> set[int]:
    """Return the groups in which two summaries differ. An empty summary differs from none."""
    difference = int.from_bytes(one) ^ int.from_bytes(other) if one and other else 0
    return {group for group in range(_GROUPS if difference else 0) if difference >> group * _BITS & _MASK}


def _checksum(node: Node | None) -> int:
    """A failed node cannot be asked, so only its slots count. IP addresses may differ from one viewer to another."""
    if node is None or node.flags & HANDSHAKE:
        return 0
    role = (node.flags & (MASTER | NOFAILOVER), node.primary, node.shard_id, node.config_epoch)
    names = (node.port, node.tls_port, node.endpoint_port, node.hostname, node.human_nodename, node.zone)
    facts = node.id if node.flags & FAIL else f"{node.id}{role}{names}"
    checksum = crc32(facts.encode(), crc32(pack_bitmap(node.slots)) if node.slots else 0)
    return (checksum & _MASK) << group_of(node.id) * _BITS


class Summary:
    """Keeps the summary of one node's changing view."""

    def __init__(self, view: ClusterView) -> None:
        self._view = view.but(nodes={})
        self._packed = bytes(SUMMARY_BYTES)

    def of(self, view: ClusterView) -> bytes:
        """Return the summary, which is empty in a cluster without a voter list."""
        if not view.voter_list.ids:
            return b""
        if view.nodes is not self._view.nodes:
            checksums = int.from_bytes(self._packed)
            for before, node in view.changes_since(self._view):
                checksums ^= _checksum(before) ^ _checksum(node)
            self._view, self._packed = view, checksums.to_bytes(SUMMARY_BYTES)
        return self._packed
