"""Busy hints, by which a node that is computing keeps its peers from taking it for dead.

While a node's main thread is inside one slow request, a second thread sends a hint to the bus port of each peer,
several times per node timeout. The peer counts the node's silence from the last hint, until the node has sent nothing
else for ``cluster-busy-timeout``. A hint never extends a lease, so no guarantee depends on it.

That thread cannot use the links of the bus, and cannot sign anything. So the node prepares a chain of values, each of
which is the hash of the next. It announces the first in its headers, which the bus authenticates, and each hint reveals
one more. Nobody else can compute the next value, and a value that is sent again does not count.
"""

from hashlib import sha256
from typing import TYPE_CHECKING, Final

from .events import Hinted
from .timing import SILENCE

if TYPE_CHECKING:
    from .core import Core
    from .peers import Peer

MAGIC: Final = b"B"
"""The first byte of a hint. The node's ID and a value of its chain follow."""
VALUE_SIZE: Final = 16
HINT_SIZE: Final = len(MAGIC) + 40 + VALUE_SIZE
_MOST_MISSED: Final = 32
"""A hint still counts if this many before it were lost."""


def make_chain(secret: bytes, length: int) -> list[bytes]:
    """Return the value to announce, followed by those to send as hints."""
    chain = [_hash(secret)]
    for _ in range(length):
        chain.append(_hash(chain[-1]))
    return chain[::-1]


def _hash(value: bytes) -> bytes:
    return sha256(value).digest()[:VALUE_SIZE]


def read_hint(data: bytes) -> Hinted:
    """Return the event for the ``HINT_SIZE`` bytes of a hint."""
    return Hinted(data[len(MAGIC) : -VALUE_SIZE].decode("latin-1"), data[-VALUE_SIZE:])


def learn_chain(peer: Peer, announced: bytes) -> None:
    """Record the value in a peer's header, if it is a new one. The next hint may still follow the last one instead,
    because a header that is sent during a slow request has the value from before that request."""
    hints = peer.hints
    if announced != hints.announced:
        hints.announced, hints.predecessors = announced, (*hints.predecessors[:1], announced)


def receive_hint(core: Core, event: Hinted) -> None:
    """Count a hint if it continues its sender's chain, and the sender has not been busy for too long."""
    peer = core.peers.get(event.node)
    if peer is None or core.now >= _missed_since(core, peer) + core.settings.busy_timeout:
        return
    if not set(peer.hints.predecessors).isdisjoint(make_chain(event.hint, _MOST_MISSED)):
        peer.hints.predecessors, peer.hints.received = (event.hint,), core.now
        if not core.view.voter_list.ids or peer.id in core.view.voter_list.ids:
            core.replies.record_delay(core.now)


def _missed_since(core: Core, peer: Peer) -> float:
    """A peer that is not pinged may be silent for good. So its silence counts from a node timeout before the first
    unanswered ping at the earliest, which is no later than the last message of a peer that is pinged regularly."""
    return max(peer.arrivals.last, (peer.pings.unanswered_since or core.now) - core.settings.node_timeout)


def is_busy(core: Core, node: str, now: float = 0.0) -> bool:
    """Whether a peer is inside a slow request, or has finished one so recently that its answers may still be due."""
    peer = core.peers.get(node)
    return peer is not None and max(now, core.now) < peer.hints.received + core.settings.node_timeout * SILENCE
