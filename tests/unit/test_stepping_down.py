"""A primary that steps down in the middle of a round disconnects only the clients whose replies may be unsafe."""

from __future__ import annotations

from math import inf

import pytest

from shardkv.cluster.quorum.in_sync import AwaitCopies, Copy
from shardkv.state.replication.held_replies import HeldReplies, Recipient
from shardkv.state.replication.quorum_acks import QuorumAcks

REPLICA = Copy("replica", "copy")


@pytest.mark.parametrize(("acknowledged", "lease", "is_cut_off"), [(100, 9, False), (99, 9, True), (100, 1, True)])
def test_an_unsent_reply_needs_the_lease_and_all_writes_on_the_replicas(acknowledged, lease, is_cut_off):
    acks, client = QuorumAcks(lambda words: None), Recipient()
    acks.apply_order(AwaitCopies((REPLICA,), 1, lease))
    acks.wrote(100, b"")
    acks.acknowledged(REPLICA, acknowledged, 2.0)
    acks.step_down(137)
    lost = HeldReplies(acks).abandoned_by(AwaitCopies((), 1, inf, abandon=True), 2.0, lambda: [client])
    assert lost == [client] * is_cut_off
