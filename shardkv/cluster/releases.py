"""What depends on the release that a peer runs. Nodes of every release can be in one cluster.

The rules ask the questions here, and do not compare releases. Each answer is False for a peer that has not been heard.

These rules against the loss of data are turned off by a release before 0.9.0 (``names_no_leader``). Its nodes keep the
guarantees of their own release:

- A replica does not refuse the snapshot of such a primary for its shard or term (``failover/copies.py``).
- Such a primary is not recognized when it starts from an older disk (``membership/rollbacks.py``).
- A voter reports no open vote while such a node votes or is in the shard (``voters/ballots.py``).
"""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .bus.messages import Header, SyncAck


class Release(IntEnum):
    """The releases that the rules tell apart. Each stands for those up to the next one."""

    UNHEARD = 0
    V0_1 = 1
    V0_5 = 5
    V0_6 = 6
    V0_8 = 8
    V0_9 = 9

    @property
    def knows_voters(self) -> bool:
        """Whether it supports voter lists."""
        return self >= Release.V0_5

    @property
    def knows_standby(self) -> bool:
        """Whether a replica counts itself as healthy while it is a standby."""
        return self >= Release.V0_6

    @property
    def votes_by_shard(self) -> bool:
        """Whether a voter counts epochs for each shard, so that elections in two shards do not compete."""
        return self >= Release.V0_8

    @property
    def relays_step_aside(self) -> bool:
        """Whether a replica passes a ``StepAside`` on to the node that it names."""
        return self >= Release.V0_8

    @property
    def numbers_offers(self) -> bool:
        """Whether the target of a migration can be asked for the outcome of an offer by its number."""
        return self >= Release.V0_8

    @property
    def proves_late_leases(self) -> bool:
        """Whether its pong shows a primary whose lease has ended that no other node has served meanwhile."""
        return self >= Release.V0_8

    @property
    def names_no_leader(self) -> bool:
        """Whether it takes the owner of slots for the leader of a shard. It then names no terms, elects only replicas
        of primaries with slots, and counts all nodes as acceptors."""
        return Release.UNHEARD < self < Release.V0_9

    @property
    def reads_no_batches(self) -> bool:
        """Whether it must get each published message singly."""
        return Release.UNHEARD < self < Release.V0_9


def release_of(header: Header, known: Release = Release.UNHEARD) -> Release:
    """Return the release of a header's sender. 0.5.0 and 0.6.0 send the same fields, so what was ``known`` of the
    sender decides between them."""
    if header.voters is None:
        return Release.V0_1
    if header.version:  # Since 0.8.0, the bus has the number of the release that last changed it.
        return Release.V0_9 if header.version >= Release.V0_9 else Release.V0_8
    return Release.V0_6 if known is Release.V0_6 else Release.V0_5


def release_of_acceptor(ack: SyncAck) -> Release:
    """Return the release of the sender of a ``SyncAck``, which tells 0.6.0 from 0.5.0."""
    return release_of(ack.header, Release.V0_6 if ack.knows_standby else Release.V0_5)
