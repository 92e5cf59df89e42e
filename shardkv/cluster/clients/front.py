"""Chooses the node that serves all connections to the endpoint ports, and defines how other nodes relay them to it.

That node is called the *front*. A node that is not the front connects to the front's bus port, and sends a greeting
with the client's addresses. The front answers with one byte. After ``ACCEPTED`` the connection carries the client's own
bytes, including its TLS.

The greeting is signed with a key that the front creates at its start and sends only over the bus. So only a member of
the cluster can tell the front from which address a client comes.
"""

import hmac
from typing import Final, NamedTuple

import msgpack

from ..bus.codec import Compiler
from ..bus.validation import valid_address
from ..topology.nodes import ALL_SLOTS, Node
from ..topology.view import ClusterView

FRONT_SLOT: Final = 8652
"""The owner of this slot is the front. It is the slot of ``mymaster``, so Sentinel clients are sent to the same
node."""
KEY_SIZE: Final = 16
MAGIC: Final = b"R"
"""A greeting's first byte. Bus frames begin with 0, and TLS with 22."""
HEAD_SIZE: Final = 3
"""The size of a greeting's head, which has the first byte and the length of the rest."""
_SIGNATURE_SIZE: Final = 16

ACCEPTED: Final = b"+"
LATER: Final = b"-"
"""The answer of a node that is not the front now, or does not know the relaying node or its key."""
MISMATCH: Final = b"!"
"""The answer if only one of the two nodes has TLS on its endpoint port."""


def is_cut_off(view: ClusterView) -> bool:
    """Whether this node reaches no majority of the voters, and so cannot know which node is the front."""
    return len(view.reachable_voters()) < view.quorum


def front_of(view: ClusterView, slot: int = FRONT_SLOT) -> Node | None:
    """Return the owner of a slot. While that node has failed, return the owner of the next slot instead. Returns None
    if there is no such primary, or if this node is cut off."""
    if is_cut_off(view):
        return None
    if (owner := view.holder(slot)) is not None and not view.nodes[owner].failing:
        return view.nodes[owner]

    def distance(node: Node) -> int:
        following = node.slots >> slot or node.slots << 16384 - slot
        return (following & -following).bit_length()

    return min((node for node in view.nodes.values() if node.slots and not node.failing), key=distance, default=None)


def has_all_keys(view: ClusterView, node: Node) -> bool:
    """Whether a node is a replica of the only shard, so that it can serve reads as a standalone replica does."""
    primary = view.nodes.get(node.primary or "") if node.is_replica else None
    return primary is not None and primary.slots == ALL_SLOTS and not view.migrating


class Greeting(NamedTuple):
    """Names the relaying node, the client's address, and the address to which the client has connected. ``secure`` says
    that the client is going to speak TLS."""

    relay: str
    client: tuple[str, int]
    local: tuple[str, int]
    secure: bool


_read, _write = Compiler().record(Greeting)


def pack_greeting(greeting: Greeting, key: bytes) -> bytes:
    """The bytes that a relay sends first."""
    body = msgpack.packb(_write(greeting))
    signed: bytes = _signature(body, key) + body
    return MAGIC + len(signed).to_bytes(HEAD_SIZE - len(MAGIC), "big") + signed


def missing_from(received: bytes) -> int:
    """Return the least number of bytes that must still follow these first bytes of a greeting."""
    rest = int.from_bytes(received[len(MAGIC) : HEAD_SIZE], "big") if len(received) >= HEAD_SIZE else 0
    return HEAD_SIZE + rest - len(received)


def read_greeting(rest: bytes, key: bytes) -> Greeting | None:
    """The greeting in the bytes after the head. None if it is not signed with the key, or invalid."""
    signature, body = rest[:_SIGNATURE_SIZE], rest[_SIGNATURE_SIZE:]
    if not hmac.compare_digest(signature, _signature(body, key)):
        return None
    try:
        greeting: Greeting = _read(msgpack.unpackb(body, use_list=False))
    except ValueError:
        return None
    return greeting if all(valid_address(ip, port, 0, 1) for ip, port in (greeting.client, greeting.local)) else None


def _signature(body: bytes, key: bytes) -> bytes:
    return hmac.digest(key, body, "sha256")[:_SIGNATURE_SIZE]
