"""How far a client may be ahead of the in-sync replicas."""

import pytest
from shardkv_node.clients.sending import unacknowledged_limit

from shardkv.state.replication.held_replies import HeldReplies, Recipient
from shardkv.state.replication.quorum_acks import QuorumAcks
from shardkv.state.replication.synced_writes import SyncedWrites


@pytest.mark.parametrize(("waited", "kilobytes"), [(0.0, 2048), (0.09, 2048), (0.11, 256)])
def test_the_oldest_held_reply_decides_the_limit(waited, kilobytes):
    held = HeldReplies(QuorumAcks(lambda words: None), SyncedWrites(int, lambda words: None))
    held.keep(Recipient(), b"+OK\r\n", 100, 5.0)
    held.keep(Recipient(), b"+OK\r\n", 200, 5.0 + waited)
    assert unacknowledged_limit(held, 5.0 + waited) == kilobytes * 1024
