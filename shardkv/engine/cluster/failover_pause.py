"""A primary's pause for a manual failover, timed so that every write that has begun gets its reply.

A replaced primary cannot answer a transaction that it was coordinating, nor send the replies that it holds for
``durability quorum``; their clients are disconnected. So before it reports its final offset, it

1. begins no more transactions that write, and lets the running ones end. It is not paused yet, since they need to
   write, as do those of another primary that is failing over;
2. pauses writes, and waits until all in-sync replicas have acknowledged the last one.

Both depend on other nodes, so the failover goes on without them after a while. That loses nothing: the successor
completes the transactions.
"""

from typing import TYPE_CHECKING, Final

from ...state.client_pause import Reason

if TYPE_CHECKING:
    from ...state.context import Context
    from .transactions.machine import Machine

#: The part of the pause that the two steps may take: a second by default.
_GRACE: Final = 0.1


class FailoverPause:
    """Carries out ``PauseWrites``. Times are Unix milliseconds."""

    def __init__(self, ctx: Context, transactions: Machine) -> None:
        self._readiness = ctx.readiness
        self._replication = ctx.replication
        self._transactions = transactions
        self._until = self._grace_until = 0
        self.pending = False  #: the final offset must not be reported yet

    def begin(self, now: int, milliseconds: int) -> None:
        """Start the first step, or make a running pause last longer. An idle node takes both steps at once."""
        if now >= self._until:
            self._grace_until = now + int(milliseconds * _GRACE)
            self._transactions.host.draining = True
        self._until, self.pending = now + milliseconds, True
        self.advance(now)

    def advance(self, now: int) -> None:
        """Call often while ``pending``, and never inside a command, which could write after the final offset."""
        may_wait, host = now < self._grace_until, self._transactions.host
        if not self.pending or (may_wait and host.draining and self._transactions.coordinates_writes):
            return
        host.draining = False
        self._readiness.pause(self._until, True, Reason.FAILOVER)
        self._replication.flush()
        acks = self._replication.quorum_acks
        self.pending = may_wait and bool(acks.order.copies) and acks.safe < acks.written

    def end(self) -> None:
        """The failover has succeeded or timed out."""
        self._until = 0
        self.pending = self._transactions.host.draining = False
        self._readiness.unpause(Reason.FAILOVER)
