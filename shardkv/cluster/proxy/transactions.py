"""Single-slot transactions and WATCH, executed on the slot's owner.

The key's owner keeps the watch, on a connection dedicated to the client. If that closes or the slot moves, the
transaction is aborted as if a watched key had changed.
"""

from collections.abc import Callable, Sequence
from typing import Final

from ...keyspace.slots import key_slot
from ..topology.nodes import NodeId
from .division import Words
from .plans import Views
from .remote_requests import Pause, Plan, RemoteRequest, is_refusal, whole

_AGAIN_SECONDS: Final = 0.02
_OK: Final = b"+OK\r\n"


def transaction(requests: Sequence[Words], slot: int) -> Plan:
    """A transaction whose keys have one slot."""
    (reply,) = yield (RemoteRequest(whole(requests), slot),)
    return reply


def watch(keys: Sequence[bytes], views: Views, watched: Callable[[NodeId, bytes], None]) -> Plan:
    """Watch each key on its owner, and call ``watched`` with that node and the key."""
    left = list(keys)
    while left:
        view = views()
        owners = [view.owners[key_slot(key)] for key in left]
        served = [(key, owner) for key, owner in zip(left, owners, strict=True) if owner is not None]
        replies = yield [
            RemoteRequest(((b"WATCH", key),), node=owner, repeatable=True, private=True) for key, owner in served
        ]
        for (key, owner), reply in zip(served, replies, strict=True):
            if is_refusal(reply):
                continue
            if reply != _OK:
                return reply
            watched(owner, key)
            left.remove(key)
        if left:
            yield Pause(_AGAIN_SECONDS)
    return _OK


def watched_transaction(requests: Sequence[Words], node: NodeId, broken: bytes) -> Plan:
    """Run a transaction on the node that holds the client's watches. Returns ``broken`` if they were invalidated."""
    (reply,) = yield (RemoteRequest(whole(requests), node=node, private=True),)
    return broken if is_refusal(reply) else reply
