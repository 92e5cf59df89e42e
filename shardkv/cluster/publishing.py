"""Forwards PUBLISH and SPUBLISH to the subscribers of other nodes.

A message larger than a bus frame is sent as fragments of the concatenated channel and payload, each with its offset.
Links preserve order, so a fragment that does not continue the sender's previous one is dropped: its beginning was lost
with an earlier link.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from .bus.messages import Publish, PublishBatch, PublishPart, PublishShard, Receipt
from .effects import Deliver, DeliverBatch
from .orders import SendPublish, SendPublishBatch
from .peers import Peer

if TYPE_CHECKING:
    from .core import Core

PART: Final = 512 * 1024
"""Bytes of channel and payload per message: half the frame limit, which leaves room for the header."""

LARGEST: Final = 1024 * 1024 * 1024
"""The size limit of a reassembled message: twice the default limit for a client's string."""


def send_publish(core: Core, order: SendPublish) -> None:
    """Carry a message to every node, or to those of this shard."""
    shard = core.view.me.primary or core.view.myself
    for message in _messages(core, order):
        if not order.sharded:
            core.broadcast(message)
            continue
        for node in core.view.nodes.values():
            peer = core.peers.get(node.id)
            if (
                peer is not None
                and peer.links.outbound is not None
                and peer.links.is_up
                and shard in (node.id, node.primary)
            ):
                core.send(peer.links.outbound, message)


def send_batch(core: Core, order: SendPublishBatch) -> None:
    """Carry several messages to every node."""
    batch = PublishBatch(core.header, order.messages)
    for peer in core.peers.values():
        if peer.announced.is_since_0_8:
            core.send_to(peer.id, batch)
        elif peer.links.is_up:
            for channel, payload in order.messages:
                core.send_to(peer.id, Publish(batch.header, channel, payload))


def _messages(core: Core, order: SendPublish) -> list[Publish | PublishShard | PublishPart]:
    size = len(order.channel) + len(order.payload)
    if size <= PART:
        kind = PublishShard if order.sharded else Publish
        return [kind(core.header, order.channel, order.payload)]
    whole = order.channel + order.payload
    return [
        PublishPart(core.header, whole[at : at + PART], at, size, len(order.channel), order.sharded)
        for at in range(0, size, PART)
    ]


def confirm_receipt(core: Core, peer: Peer, link: int) -> None:
    """Show a sender of messages that its link works. It would otherwise close a link whose pings wait behind them."""
    if core.now >= peer.published.receipt_sent + core.settings.node_timeout / 8:
        peer.published.receipt_sent = core.now
        core.send(link, Receipt(core.header))


def receive_publish(core: Core, message: Publish | PublishShard | PublishBatch) -> None:
    """Deliver what was published on another node."""
    if isinstance(message, PublishBatch):
        core.out.append(DeliverBatch(message.messages))
    else:
        core.out.append(Deliver(message.channel, message.payload, isinstance(message, PublishShard)))


def receive_publish_part(core: Core, peer: Peer, part: PublishPart) -> None:
    """Collect a fragment, and deliver the message once it is complete."""
    if part.at == 0:
        peer.published.parts, peer.published.gathered = [], 0
    end = part.at + len(part.piece)
    if part.at != peer.published.gathered or not part.piece or not end <= part.size <= LARGEST:
        peer.published.parts, peer.published.gathered = [], 0
        return
    peer.published.parts.append(part.piece)
    peer.published.gathered = end
    if end == part.size:
        whole = b"".join(peer.published.parts)
        peer.published.parts, peer.published.gathered = [], 0
        split = min(max(part.channel, 0), end)
        core.out.append(Deliver(whole[:split], whole[split:], part.sharded))
