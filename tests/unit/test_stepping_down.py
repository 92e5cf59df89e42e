"""A primary that steps down in the middle of a round disconnects only the clients whose replies may be unsafe."""

from math import inf

import pytest

from shardkv.cluster.quorum.in_sync import AwaitCopies, Copy
from shardkv.state.replication.held_replies import HeldReplies, Recipient
from shardkv.state.replication.quorum_acks import QuorumAcks
from shardkv.state.replication.synced_writes import SyncedWrites

REPLICA = Copy("replica", "copy")


@pytest.mark.parametrize(("acknowledged", "lease", "is_cut_off"), [(100, 9, False), (99, 9, True), (100, 1, True)])
def test_an_unsent_reply_needs_the_lease_and_all_writes_on_the_replicas(acknowledged, lease, is_cut_off):
    acks, client = QuorumAcks(lambda words: None), Recipient()
    acks.apply_order(AwaitCopies((REPLICA,), 1, lease))
    acks.wrote(100, b"")
    acks.acknowledged(REPLICA, acknowledged, 2.0)
    acks.step_down(137)
    lost = HeldReplies(acks, SyncedWrites(int, lambda words: None)).abandoned_by(
        AwaitCopies((), 1, inf, abandon=True), 2.0, lambda: [client]
    )
    assert lost == [client] * is_cut_off


@pytest.mark.parametrize("is_replicated", [True, False])
def test_a_reply_that_lacks_only_the_disk_outlives_the_step_down(is_replicated):
    acks, synced, client = QuorumAcks(lambda words: None), SyncedWrites(int, lambda words: None), Recipient()
    held, copy = HeldReplies(acks, synced), Copy("replica", "1")
    synced.confirm_base(synced.end_period())
    acks.apply_order(AwaitCopies((copy,), 0, inf))
    acks.wrote(10, b"")
    synced.wrote(b"")
    offset, period = held.awaited(client, None, 1.0)
    held.keep(client, b"+OK\r\n", offset, 1.0, period)
    acks.acknowledged(copy, 10 if is_replicated else 0, 1.0)
    order = AwaitCopies(None, 1, inf, abandon=True)
    assert held.abandoned_by(order, 2.0, list) == ([] if is_replicated else [client])
    acks.apply_order(order)
    assert list(held.due()) == []
    synced.confirm(synced.end_period())
    assert list(held.due()) == [(client, b"+OK\r\n")] * is_replicated
