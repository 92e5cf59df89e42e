"""Recognizes a node of another cluster, so that a mistyped CLUSTER MEET does not merge the two.

Two sides are different clusters if both own the same slots and they have no member in common. After a merge, the epochs
would decide for each slot whose keys are served. The nodes of a cluster that is being created own different slots, a
node that was reset owns none, and one that was only forgotten still names its former peers.
"""

from typing import TYPE_CHECKING

from ..bus.messages import Meet, Ping, Pong
from ..topology.nodes import HANDSHAKE, unpack_bitmap

if TYPE_CHECKING:
    from ..core import Core


def is_of_another_cluster(core: Core, message: Ping | Meet | Pong) -> bool:
    """Whether this message of an unknown node shows that. Only a ``Pong`` shows whether the sender knows this node."""
    return _owns_the_same_slots(core, message) and not _has_common_member(core, message)


def _owns_the_same_slots(core: Core, message: Ping | Meet | Pong) -> bool:
    """A node without slots does not say which its cluster has. If that serves clients, it has them all."""
    header, assigned = message.header, core.view.assigned
    slots = unpack_bitmap(header.slots)
    return bool(slots & assigned if slots else assigned and header.ok and message.gossip)


def _has_common_member(core: Core, message: Ping | Meet | Pong) -> bool:
    header, members = message.header, [node for node in core.view.nodes.values() if not node.flags & HANDSHAKE]
    named = {header.primary, *header.voters.ids, *(entry.id for entry in message.gossip)}
    knows_this_node = isinstance(message, Pong) and message.recognised
    return knows_this_node or any(node.id in named or node.shard_id == header.shard_id for node in members)
