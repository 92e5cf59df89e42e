"""Measures how long replies are held under ``durability quorum``, and tells the latency monitor why.

A wait ends with an acknowledgement, or with a new order of the cluster, which renews the lease, leaves a slow replica
out, or abandons the replies. Such an order removes the cause, so the wait is recorded before it applies. Times are
monotonic seconds.
"""

from itertools import groupby
from math import inf
from operator import itemgetter
from typing import Any

from ...observation.latency import LEASE_WAIT, QUORUM_WAIT
from ..statistics.statistics import Statistics
from .held_replies import HeldReplies
from .recent_writes import AT_ONCE


class ReplyWaits:
    """The waits of one queue of held replies."""

    def __init__(self, held: HeldReplies[Any], statistics: Statistics) -> None:
        self._queue, self._acks = held.queue, held.acks
        self._instruments = statistics.instruments
        self._histogram = statistics.stats.quorum_waits
        #: The last order came at this time, and has made the replies up to this offset safe.
        self._ordered_at, self._safe_by_order = -inf, -1

    def count(self, offset: int, made: float, replies: list[tuple[Any, bytes]], now: float) -> None:
        """Count an entry of the queue that is released, once for each client. ``rounds_parts/held.pxi`` has the same,
        compiled."""
        self._histogram.add(now - made, sum(1 for _ in groupby(replies, itemgetter(0))))
        self.report(offset, made, now)

    def report(self, offset: int, made: float, now: float) -> None:
        """Tell the latency monitor how long an entry has waited for replicas, unless ``before_order`` has done so."""
        if self._instruments.watches_latency and (made > self._ordered_at or offset > self._safe_by_order):
            self._instruments.record_latency(QUORUM_WAIT, now - made, self._acks.slowest(offset, made))

    def before_order(self, now: float) -> None:
        """Tell the latency monitor how long the oldest reply has waited so far."""
        if self._queue and self._queue[-1][0] != AT_ONCE and self._instruments.watches_latency:
            made, offset = min((made, offset) for offset, made, _, _ in self._queue if offset != AT_ONCE)
            if made >= self._acks.order.until or self._acks.order.copies is None:
                self._instruments.record_latency(LEASE_WAIT, now - made)
            else:
                self.report(offset, made, now)

    def after_order(self, now: float) -> None:
        """Note which replies need nothing more from the replicas."""
        self._ordered_at, self._safe_by_order = now, self._acks.safe
