"""Forwards PUBLISH and SPUBLISH to the subscribers of other nodes.

Messages wait for a link that is being opened. They are dropped and counted if too many wait, or if the peer is
suspected meanwhile. On an open link, the bus lets all other kinds of messages go first. So a large message is sent as
fragments of the concatenated channel and payload, each with its offset. A fragment that does not continue the sender's
previous one is dropped, because its beginning was lost with an earlier link.

Nothing can overtake the messages that are already in the sockets' buffers, which hold less than a megabyte. When more
are to be sent, the bus moves them to a connection of their own, of which the machine knows nothing.
"""

from typing import TYPE_CHECKING, Final

from ..bus.messages import Publish, PublishBatch, Published, PublishPart, PublishShard, Receipt
from ..effects import Deliver, DeliverBatch
from ..orders import SendPublish, SendPublishBatch
from ..peers import Peer
from ..timing import HINT_INTERVAL
from ..topology.nodes import FAILING, HANDSHAKE

if TYPE_CHECKING:
    from ..core import Core

PART: Final = 128 * 1024
"""Bytes of channel and payload per message. A ping may have to wait for one such message."""
LARGEST: Final = 1024 * 1024 * 1024
"""The size limit of a reassembled message: twice the default limit for a client's string."""
MOST_WAITING: Final = 16 * 1024 * 1024
"""When this many bytes wait for a link, further messages are dropped."""
_BYTES_PER_ENTRY: Final = 200


def send_publish(core: Core, order: SendPublish) -> None:
    """Carry a message to every node, or to those of this shard."""
    send_batch(core, SendPublishBatch(((order.channel, order.payload),), order.sharded))


def send_batch(core: Core, order: SendPublishBatch) -> None:
    """Carry several messages in the same way."""
    view, messages = core.view, _messages(core, order)
    for node in view.shard_mates if order.sharded else view.nodes.values():
        peer = core.peers.get(node.id)
        if peer is None or node.flags & HANDSHAKE:
            continue
        core.watch_peer(peer)  # Pings find a dead link sooner than the bus's probes do.
        if peer.links.is_up and peer.arrivals.answered_on == peer.links.outbound:
            _send(core, peer, messages)
        elif node.flags & FAILING or peer.published.waiting_bytes >= MOST_WAITING:
            count_dropped(core, len(order.messages))
        else:
            peer.published.waiting.append(order)
            peer.published.waiting_bytes += sum(
                len(one) + len(other) + _BYTES_PER_ENTRY for one, other in order.messages
            )


def send_waiting(core: Core, peer: Peer) -> None:
    """A peer has answered on a new link, so send it the messages that have waited."""
    for order in _take_waiting(peer):
        _send(core, peer, _messages(core, order))


def drop_waiting(core: Core, peer: Peer) -> None:
    """Give up the messages that wait for a peer."""
    count_dropped(core, sum(len(order.messages) for order in _take_waiting(peer)))


def count_dropped(core: Core, count: int) -> None:
    """Count messages that a peer will not get."""
    core.bus.dropped_messages += count


def _take_waiting(peer: Peer) -> list[SendPublishBatch]:
    waiting, peer.published.waiting, peer.published.waiting_bytes = peer.published.waiting, [], 0
    return waiting


def _send(core: Core, peer: Peer, messages: list[Published]) -> None:
    assert peer.links.outbound is not None
    for message in messages:
        core.send(peer.links.outbound, message)


def _messages(core: Core, order: SendPublishBatch) -> list[Published]:
    if len(order.messages) != 1:
        return [PublishBatch(core.header, order.messages, order.sharded)]
    [(channel, payload)] = order.messages
    if (size := len(channel) + len(payload)) <= PART:
        return [(PublishShard if order.sharded else Publish)(core.header, channel, payload)]
    header, whole = core.header, channel + payload
    return [
        PublishPart(header, whole[at : at + PART], at, size, len(channel), order.sharded) for at in range(0, size, PART)
    ]


def confirm_receipt(core: Core, peer: Peer, link: int) -> None:
    """Show a sender of messages that its link works. Its pings wait behind those that are in the sockets' buffers."""
    if core.now >= peer.published.receipt_sent + core.settings.node_timeout * HINT_INTERVAL:
        peer.published.receipt_sent = core.now
        core.send(link, Receipt(core.header))


def receive_publish(core: Core, message: Publish | PublishShard | PublishBatch) -> None:
    """Deliver what was published on another node."""
    if isinstance(message, PublishBatch):
        core.out.append(DeliverBatch(message.messages, message.sharded))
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
