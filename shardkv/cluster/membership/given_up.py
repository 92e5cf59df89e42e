"""Keeps out the nodes without which an operator has let the cluster continue (CLUSTER GIVEUP).

Such nodes may return with later epochs and a majority of their own, and would then overwrite all that was written
since. So every node stores their IDs for good, and believes nothing that they say. It answers their pings with
``GivenUp``. A node that finds its own ID there stops serving and keeps its files, until it gets a new ID.

Each header has a checksum of the IDs. A node that sees another checksum sends its IDs, so new members learn them too.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from shardkv.errors import ReplyError
from shardkv.resp.replies import OK, Reply

from ..bus.codec import ITEMS_MAX
from ..bus.messages import GivenUp, Header, Meet, Ping, Pong
from ..bus.validation import valid_id
from ..events import Received
from ..topology.nodes import HANDSHAKE, NodeId

if TYPE_CHECKING:
    from ..core import Core
    from ..orders import GiveUpNode


def give_up(core: Core, order: GiveUpNode) -> Reply:
    """CLUSTER GIVEUP. Raises ``ReplyError``."""
    view = core.view
    if order.node == view.myself:
        raise ReplyError("ERR A node cannot give itself up")
    if order.node not in view.nodes and order.node not in view.given_up:
        raise ReplyError(f"ERR Unknown node {order.node}")
    if len(view.given_up | {order.node}) > ITEMS_MAX:
        raise ReplyError(f"ERR A cluster can give up at most {ITEMS_MAX} nodes")
    record_given_up(core, [order.node])
    return OK


def record_given_up(core: Core, nodes: Iterable[NodeId]) -> None:
    """Add IDs to those that stay out."""
    view = core.view
    if not (new := frozenset(filter(valid_id, nodes)) - view.given_up) or len(view.given_up | new) > ITEMS_MAX:
        return
    core.set_view(view.but(given_up=view.given_up | new))
    core.log("notice", f"These nodes are given up, and cannot join again: {', '.join(sorted(new))}")
    if view.myself in new:
        core.log(
            "warning",
            "The cluster has continued without this node, which therefore stops serving. It keeps its files. To use it "
            "again, stop it, move its directory away, and add it as a new node.",
        )
        core.health.assess_at(core.now)


def keep_out(core: Core, event: Received) -> bool:
    """Return whether a message must be ignored, because its sender or this node is given up."""
    view, message = core.view, event.message
    if not view.is_given_up and message.header.sender not in view.given_up:
        return False
    if isinstance(message, Ping | Meet | Pong):
        _send_ids(core, event.link)
    dialled = view.nodes.get(core.bus.links.get(event.link, ""))
    if dialled is not None and dialled.flags & HANDSHAKE:
        core.log("warning", f"CLUSTER MEET with {dialled.address} has failed, because one of the two is given up.")
        core.remove_nodes([dialled.id])
    return True


def compare_given_up(core: Core, header: Header, link: int) -> None:
    """Tell a member of the given-up nodes, unless it knows the same ones or its version knows none."""
    if core.view.given_up and header.given_up != core.header.given_up:
        _send_ids(core, link)


def receive_given_up(core: Core, message: GivenUp, link: int) -> None:
    """Believe a member, or the node that this one has tried to meet if it says that this one is given up."""
    if message.header.sender in core.peers or (link in core.bus.links and core.view.myself in message.nodes):
        record_given_up(core, message.nodes)


def _send_ids(core: Core, link: int) -> None:
    core.send(link, GivenUp(core.header, tuple(sorted(core.view.given_up))))
