"""Recognizes the events that say nothing new, so that they cost little.

After an event, the machine normally asks each of its rules whether it has a step to take. On a node at rest the rules
wait only for their deadlines, for a change of the view, and for ``Progress``. So they need not be asked after a ping, a
published message, or another node's renewal of its lease, unless that has changed the view.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .bus.messages import DISCOVERED, LeaseRequest, Ping, Pong, Publish, PublishShard, Receipt, SyncRequest
from .events import Event, Ordered, Received
from .nodes import FAILING
from .orders import SendPublish
from .phases import Phase

if TYPE_CHECKING:
    from .core import Core

_MESSAGES = frozenset({Ping, Pong, Publish, PublishShard, Receipt, LeaseRequest, SyncRequest})
_PHASES = (Phase.SERVING, Phase.FOLLOWING, Phase.IDLE)


def is_routine(event: Event) -> bool:
    """Whether an event is of a kind that a node at rest only has to answer or to pass on."""
    if type(event) is Received:
        header = event.message.header
        return type(event.message) in _MESSAGES and not (header.mflags & ~DISCOVERED or header.strays)
    return type(event) is Ordered and type(event.order) is SendPublish


def is_at_rest(core: Core) -> bool:
    """Whether this node is healthy, and takes part in no failover, migration or change of voters."""
    view, order = core.view, core.replies.order
    return core.standing.phase in _PHASES and not (
        core.standing.reason
        or view.my_shard_primary.flags & FAILING
        or view.offers
        or view.strays
        or order.gathering
        or order.refusal
        or order.missing
        or core.manual.until is not None
        or core.change is not None
        or core.succession.taking
        or core.tail.sibling
    )
