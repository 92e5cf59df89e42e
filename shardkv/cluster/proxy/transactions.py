"""Transactions for one slot, carried out where that is, with what was watched before.

A watch is kept by the node that has the key, on a connection that is the client's own. When that ends or the slot
moves, the watch can't be trusted any more, and the transaction does not run: clients know that from keys that were
changed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from ...keyspace.slots import key_slot
from ..nodes import NodeId
from .division import Words
from .plans import Views
from .remote_requests import Pause, Plan, RemoteRequest, is_refusal

_AGAIN_SECONDS: Final = 0.02
_OK: Final = b"+OK\r\n"


def whole(requests: Sequence[Words]) -> Sequence[Words]:
    """The requests of a transaction."""
    return ((b"MULTI",), *requests, (b"EXEC",))


def transaction(requests: Sequence[Words], slot: int) -> Plan:
    """A transaction whose keys have one slot."""
    (reply,) = yield (RemoteRequest(whole(requests), slot),)
    return reply


def watch(keys: Sequence[bytes], views: Views, watched: Callable[[NodeId], None]) -> Plan:
    """Watch each key at its owner; ``watched`` is told who that is."""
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
            watched(owner)
            left.remove(key)
        if left:
            yield Pause(_AGAIN_SECONDS)
    return _OK


def watched_transaction(requests: Sequence[Words], node: NodeId, broken: bytes) -> Plan:
    """One that runs only if nothing has changed at the node where the client watches; ``broken`` if it has."""
    (reply,) = yield (RemoteRequest(whole(requests), node=node, private=True),)
    return broken if is_refusal(reply) else reply
