"""Recognizes the events that say nothing new, so that they cost little.

After an event, the machine normally asks each of its rules whether it has a step to take. On a node at rest the rules
wait only for their deadlines, for a change of the view, and for a change of ``Progress``. So they need not be asked
after a ping, a published message, or a renewal of a lease that the engine need not hear of, unless the view changes.
"""

from __future__ import annotations

from dataclasses import fields
from operator import attrgetter
from typing import TYPE_CHECKING

from .bus.messages import (
    DISCOVERED,
    LeaseGrant,
    LeaseRequest,
    Ping,
    Pong,
    Publish,
    PublishBatch,
    PublishShard,
    Receipt,
    SyncAck,
    SyncRequest,
)
from .events import Event, Ordered, Progress, Received
from .nodes import FAILING
from .orders import SendPublish, SendPublishBatch
from .phases import Phase
from .quorum.lease import is_up_to_date

if TYPE_CHECKING:
    from .core import Core

_MESSAGES = frozenset({Ping, Pong, Publish, PublishShard, PublishBatch, Receipt, LeaseRequest, LeaseGrant, SyncRequest})
_PHASES = (Phase.SERVING, Phase.FOLLOWING, Phase.IDLE)
_without_silence = attrgetter(*(field.name for field in fields(Progress) if field.name != "silence"))


def is_routine(core: Core, event: Event, reported: Progress) -> bool:
    """Whether a node at rest has no more to do about an event that it has recorded, answered or passed on.
    ``reported`` is the last ``Progress`` before the event."""
    if type(event) is Received:
        message = event.message
        if message.header.mflags & ~DISCOVERED or message.header.strays:
            return False
        return message.agreed and is_up_to_date(core) if type(message) is SyncAck else type(message) in _MESSAGES
    if type(event) is Progress:
        return (event.linked or bool(event.copies)) and _without_silence(event) == _without_silence(reported)
    return type(event) is Ordered and type(event.order) in (SendPublish, SendPublishBatch)


def is_at_rest(core: Core) -> bool:
    """Whether this node is healthy, and takes part in no failover, migration or change of voters."""
    view, order = core.view, core.replies.order
    lacks_only_slots = not view.assigned or (view.state != "ok" and core.health.backed)
    return core.standing.phase in _PHASES and not (
        (core.standing.reason and not lacks_only_slots)
        or view.my_shard_primary.flags & FAILING
        or view.offers
        or view.strays
        or order.gathering
        or order.refusal
        or order.missing
        or core.manual.until is not None
        or core.manual.resumed_at is not None
        or core.change is not None
        or core.succession.taking
        or core.tail.sibling
    )
