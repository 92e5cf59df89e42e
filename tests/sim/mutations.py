"""Mutations that each disable one rule of quorum durability, of migrations or of restarts. A test must detect each."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeAlias

import pytest

from shardkv.cluster import administration, machine
from shardkv.cluster import core as core_module
from shardkv.cluster.core import Core
from shardkv.cluster.failover import comparison, election
from shardkv.cluster.failover.position import Position
from shardkv.cluster.migration import handover, succession
from shardkv.cluster.quorum import durability, leading
from shardkv.cluster.quorum.in_sync import Copy, InSync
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
        core.leadership.recorded = core.view.in_sync[core.view.me.shard_id].copies
        core.leadership.asked = {}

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

    def begin_taking(core: Core, slots: int, previous: Iterable[str]) -> None:
        core.succession.taking = dict.fromkeys(previous, slots)
        handover.complete_taking(core)

    patch.setattr(administration, "begin_taking", begin_taking)


def inherit_no_handover(patch: pytest.MonkeyPatch) -> None:
    """A promoted replica does not doubt the slots that its primary has offered."""
    patch.setattr(succession, "doubt", lambda *_: None)


def never_doubt(patch: pytest.MonkeyPatch) -> None:
    """A source serves slots that it has asked the target to take."""
    patch.setattr(administration, "doubt", lambda *_: None)


def believe_the_unsettled(patch: pytest.MonkeyPatch) -> None:
    """What a primary does not claim, its successor is taken not to claim either. A restarted node also forgets its
    stray slots, which would make the source wait just as well."""
    patch.setattr(core_module, "UNSETTLED", 0)
    strays = core_module.Strays
    patch.setattr(core_module, "Strays", lambda inherited: strays(0))


def never_step_aside(patch: pytest.MonkeyPatch) -> None:
    """A restarted primary keeps whatever its disk has."""
    patch.setattr(comparison, "_has_more", lambda core, peer: False)


def wait_for_no_replica(patch: pytest.MonkeyPatch) -> None:
    """A restarted primary compares itself only with the replicas that were quicker to start."""
    patch.setattr(comparison, "_is_awaited", lambda core, peer: False)


def compare_offsets_only(patch: pytest.MonkeyPatch) -> None:
    """What a deposed primary went on to write counts like the writes of its successor."""
    patch.setattr(Position, "is_ahead_of", lambda position, other: position.offset > other.offset)


Mutation: TypeAlias = Callable[[pytest.MonkeyPatch], None]

OBVIOUS: tuple[Mutation, ...] = (answer_too_early, change_the_set_alone, let_anybody_lead)
"""Detected within the first few histories."""
SUBTLE: tuple[Mutation, ...] = (answer_without_a_lease, trust_the_restarted, admit_who_lags, read_too_early)
"""Detected only by rare histories."""
