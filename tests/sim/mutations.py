"""Mutations that each disable one rule of quorum durability. ``test_durability.py`` must detect them."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeAlias

import pytest

from shardkv.cluster.core import Core
from shardkv.cluster.failover import election
from shardkv.cluster.quorum import durability, leading
from shardkv.cluster.quorum.in_sync import Copy, InSync
from shardkv.state.replication.quorum_acks import QuorumAcks


def answer_too_early(patch: pytest.MonkeyPatch) -> None:
    """Replies wait for no replica."""
    patch.setattr(QuorumAcks, "safe", property(lambda acks: acks.written))


def answer_without_a_lease(patch: pytest.MonkeyPatch) -> None:
    """A reply leaves though another may have led when it was made."""
    release = QuorumAcks.release
    patch.setattr(QuorumAcks, "release", lambda acks, offset, made: release(acks, offset, float("-inf")))


def change_the_set_alone(patch: pytest.MonkeyPatch) -> None:
    """A copy is not waited for any more before a majority knows that it is out."""
    maintain_set = leading._maintain_set

    def hasty(core: Core) -> None:
        maintain_set(core)
        core.leadership.settled = core.view.in_sync[core.view.me.shard_id].copies
        core.leadership.asked = {}

    patch.setattr(leading, "_maintain_set", hasty)


def admit_who_lags(patch: pytest.MonkeyPatch) -> None:
    """A copy is in the set before it has every answered write."""

    def wanted(core: Core, noted: InSync) -> tuple[Copy, ...]:
        lead = core.leadership
        return (Copy(core.view.myself, lead.copy_id), *(state.copy for state in lead.replicas))

    patch.setattr(leading, "_wanted", wanted)


def let_anybody_lead(patch: pytest.MonkeyPatch) -> None:
    """A copy leads that is not in the set."""
    for module in (leading, election):
        patch.setattr(module, "may_stand", lambda core: True)
    patch.setattr(election, "objection", lambda *_: "")
    refusal = durability._refusal
    patch.setattr(durability, "_refusal", lambda *told: "" if "not in sync" in refusal(*told) else refusal(*told))


def trust_the_restarted(patch: pytest.MonkeyPatch) -> None:
    """A node leads with what its disk had, as if it were the copy that was admitted."""

    def may_stand(core: Core) -> bool:
        noted = core.view.in_sync.get(core.view.me.shard_id)
        return noted is None or not noted.copies or noted.names(core.view.myself)

    for module in (leading, election):
        patch.setattr(module, "may_stand", may_stand)


Mutation: TypeAlias = Callable[[pytest.MonkeyPatch], None]

OBVIOUS: tuple[Mutation, ...] = (answer_too_early, change_the_set_alone, let_anybody_lead)
"""Detected within the first few histories."""
SUBTLE: tuple[Mutation, ...] = (answer_without_a_lease, trust_the_restarted, admit_who_lags)
"""Detected only by rare histories."""
