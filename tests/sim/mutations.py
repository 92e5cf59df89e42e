"""Mutations that each disable one rule of quorum durability, of migrations or of restarts. A test must detect each."""

from collections.abc import Callable

import pytest

from shardkv.cluster import machine, message_handling
from shardkv.cluster.admin import administration
from shardkv.cluster.bus.messages import OfferOutcome
from shardkv.cluster.core import Core
from shardkv.cluster.failover import comparison, election
from shardkv.cluster.failover.position import Position
from shardkv.cluster.migration import handover, succession, taking
from shardkv.cluster.orders import DoubtSlots
from shardkv.cluster.quorum import durability, leading
from shardkv.cluster.quorum.in_sync import Copy, InSync
from shardkv.cluster.topology.nodes import unpack_bitmap
from shardkv.engine.cluster.migration.export import Export
from shardkv.resp.replies import OK
from shardkv.state.replication.quorum_acks import QuorumAcks


def answer_too_early(patch: pytest.MonkeyPatch) -> None:
    """Replies wait for no replica."""
    patch.setattr(QuorumAcks, "safe", property(lambda acks: acks.written))


def read_too_early(patch: pytest.MonkeyPatch) -> None:
    """A read does not wait for the last write to its key."""
    patch.setattr(QuorumAcks, "last_write", lambda acks, keys: 0)


def answer_without_a_lease(patch: pytest.MonkeyPatch) -> None:
    """A reply leaves though another may have led when it was made."""
    release = QuorumAcks.release
    patch.setattr(QuorumAcks, "release", lambda acks, offset, made: release(acks, offset, float("-inf")))


def change_the_set_alone(patch: pytest.MonkeyPatch) -> None:
    """A copy is not waited for any more before a majority knows that it is out."""
    maintain_set = leading._maintain_set

    def hasty(core: Core) -> None:
        maintain_set(core)
        core.as_primary.leadership.recorded = core.view.in_sync[core.view.me.shard_id].copies
        core.as_primary.leadership.asked = {}

    patch.setattr(leading, "_maintain_set", hasty)


def admit_who_lags(patch: pytest.MonkeyPatch) -> None:
    """A copy is in the set before it has every answered write."""

    def wanted(core: Core, noted: InSync) -> tuple[Copy, ...]:
        return (Copy(core.view.myself, core.data.copy_id), *(state.copy for state in core.data.copies))

    patch.setattr(leading, "_wanted", wanted)


def let_anybody_lead(patch: pytest.MonkeyPatch) -> None:
    """A copy leads that is not in the set."""
    for module in (durability, comparison):
        patch.setattr(module, "is_member", lambda core: True)
    patch.setattr(election, "reason_to_refuse", lambda *_: "")
    refusal = durability._refusal
    patch.setattr(durability, "_refusal", lambda *told: "" if "not in sync" in refusal(*told) else refusal(*told))


def trust_the_restarted(patch: pytest.MonkeyPatch) -> None:
    """A node leads with what its disk had, as if it were the copy that was admitted."""

    def is_member(core: Core) -> bool:
        noted = core.view.in_sync.get(core.view.me.shard_id)
        return noted is None or not noted.copies or noted.names(core.view.myself)

    for module in (durability, comparison):
        patch.setattr(module, "is_member", is_member)


def learn_moves_from_the_bus(patch: pytest.MonkeyPatch) -> None:
    """A replica knows of migrations only what its primary's header has told it."""
    patch.setattr(machine, "receive_slot_state", lambda core, state: None)


def take_at_once(patch: pytest.MonkeyPatch) -> None:
    """A target takes slots before its replicas know of it."""
    patch.setattr(succession, "_may_claim", lambda core: True)


def inherit_no_handover(patch: pytest.MonkeyPatch) -> None:
    """A promoted replica does not doubt the slots that its primary has offered."""
    patch.setattr(succession, "inherit_offers", lambda *_: None)


def never_doubt(patch: pytest.MonkeyPatch) -> None:
    """A source serves slots that it has asked the target to take."""
    patch.setitem(administration._PERFORMERS, DoubtSlots, lambda *_: OK)


def ask_to_take_before_the_last_changes(patch: pytest.MonkeyPatch) -> None:
    """A source sends the last changes when the target has taken the slots."""
    send, ask = Export._send_last_changes, Export._ask_to_take

    def ask_and_send(export, offer):
        yield from ask(export, offer)
        yield from send(export)

    patch.setattr(Export, "_send_last_changes", lambda export: ())
    patch.setattr(Export, "_ask_to_take", ask_and_send)


def give_slots_to_any_target(patch: pytest.MonkeyPatch) -> None:
    """A target accepts an offer although it takes no writes."""
    patch.setattr(taking, "_reason_to_refuse_writes", lambda core: "")


def end_doubts_by_time(patch: pytest.MonkeyPatch) -> None:
    """A source serves again when the target has not answered in time."""
    patch.setattr(handover, "_ask_for_outcome", lambda core, offer: handover._resume(core, offer, "which is silent"))


def end_doubts_by_command(patch: pytest.MonkeyPatch) -> None:
    """CLUSTER SETSLOT STABLE ends an offer without the target."""
    patch.setattr(administration, "keep_slot", lambda core, slot: core.set_view(core.view.but(offers=())))


def believe_the_unsettled(patch: pytest.MonkeyPatch) -> None:
    """A target tells the outcome of an offer although a replica may know better."""

    def answer(core, source, request, link):
        is_taken = bool(unpack_bitmap(request.slots) & core.view.me.slots)
        core.send(link, OfferOutcome(core.header, request.number, is_taken))

    patch.setattr(message_handling, "receive_withdrawal", answer)


def never_step_aside(patch: pytest.MonkeyPatch) -> None:
    """A restarted primary keeps whatever its disk has."""
    patch.setattr(comparison, "_has_more", lambda core, peer: False)


def wait_for_no_replica(patch: pytest.MonkeyPatch) -> None:
    """A restarted primary compares itself only with the replicas that were quicker to start."""
    patch.setattr(comparison, "_is_awaited", lambda core, peer: False)


def compare_offsets_only(patch: pytest.MonkeyPatch) -> None:
    """What a deposed primary went on to write counts like the writes of its successor."""
    patch.setattr(Position, "is_ahead_of", lambda position, other: position.offset > other.offset)


type Mutation = Callable[[pytest.MonkeyPatch], None]

OBVIOUS: tuple[Mutation, ...] = (answer_too_early, change_the_set_alone)
"""Detected within the first few histories."""
SUBTLE: tuple[Mutation, ...] = (
    let_anybody_lead,
    answer_without_a_lease,
    trust_the_restarted,
    admit_who_lags,
    read_too_early,
)
"""Detected only by rare histories."""
