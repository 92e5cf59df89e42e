"""Recognizes the events that say nothing new, so that they cost little.

After an event, the machine normally asks each of its rules whether it has a step to take. On a node at rest the rules
wait only for their deadlines, for a change of the view, and for trouble with replication. So they need not be asked
after a ping, a published message, a repeated FAIL, a greater offset, or a renewal of a lease that the engine need not
hear of, nor when a link opens or closes, unless the view changes.
"""

from dataclasses import fields
from operator import attrgetter
from typing import TYPE_CHECKING

from .bus.messages import (
    DISCOVERED,
    STOPPING,
    UNCONFIRMED,
    UNSETTLED,
    Alert,
    Fail,
    LeaseGrant,
    LeaseRequest,
    Ping,
    Pong,
    Publish,
    PublishBatch,
    PublishPart,
    PublishShard,
    Receipt,
    SyncAck,
    SyncRequest,
)
from .events import Event, LinkAccepted, LinkLost, LinkUp, Ordered, Progress, Received
from .orders import SendPublish, SendPublishBatch
from .phases import Phase
from .quorum.lease import is_up_to_date
from .timing import HOLD_UP, RENEWAL
from .topology.nodes import FAILING

if TYPE_CHECKING:
    from .core import Core

_MESSAGES = frozenset(
    {
        Ping,
        Pong,
        Alert,
        Fail,
        Publish,
        PublishShard,
        PublishBatch,
        PublishPart,
        Receipt,
        LeaseRequest,
        LeaseGrant,
        SyncRequest,
    }
)
_PHASES = (Phase.SERVING, Phase.FOLLOWING, Phase.IDLE)
_ADVANCING = ("offset", "keys", "silence", "position", "copies")
_other_fields = attrgetter(*(field.name for field in fields(Progress) if field.name not in _ADVANCING))


def is_routine(core: Core, event: Event, reported: Progress) -> bool:
    """Whether a node at rest has no more to do about an event that it has recorded, answered or passed on.
    ``reported`` is the last ``Progress`` before the event."""
    if type(event) is Received:
        message = event.message
        if message.header.mflags & ~(DISCOVERED | STOPPING | UNSETTLED | UNCONFIRMED) or message.header.strays:
            return False
        return message.agreed and is_up_to_date(core) if type(message) is SyncAck else type(message) in _MESSAGES
    if type(event) is Progress:
        return _other_fields(event) == _other_fields(reported) and _replication_goes_on(core, event, reported)
    if type(event) in (LinkAccepted, LinkUp, LinkLost):
        return True
    return type(event) is Ordered and type(event.order) in (SendPublish, SendPublishBatch)


def _replication_goes_on(core: Core, event: Progress, reported: Progress) -> bool:
    """Whether this replica still follows the same leader, or all replicas of this primary keep pace as members."""
    if core.view.me.is_replica:
        return event.linked and core.as_copy.followed_term == core.position.term
    if not event.copies or len(event.copies) != len(reported.copies):
        return False
    members, prompt = core.as_primary.leadership.recorded or (), min(HOLD_UP, core.settings.node_timeout * RENEWAL)
    return event.copies == reported.copies or all(
        state.copy in members and not state.behind and state.late < prompt for state in event.copies + reported.copies
    )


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
        or core.election.candidacy is not None
        or (view.me.is_primary and not core.was_confirmed)
        or core.as_id.change is not None
        or core.as_id.unconfirmed is not None
        or core.succession.taking
        or core.fence.secured is not core.fence.state
        or core.fence.offered
        or core.as_replica.tail.sibling
    )
