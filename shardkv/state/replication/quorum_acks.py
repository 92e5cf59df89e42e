"""When replies may be sent under ``durability quorum``.

A reply waits until all in-sync replicas have acknowledged the writes that it could reveal. It also waits until this
node is known to have been the only primary when the reply was made. The cluster (``shardkv.cluster.quorum.replies``)
names the in-sync replicas in ``AwaitCopies``.

``engine/fast_path/quorum.pyx`` has the same comparison, compiled. Times are monotonic seconds.
"""

from collections import deque
from collections.abc import Iterable
from math import inf
from typing import Final

from ...cluster.quorum.in_sync import AwaitCopies, Copy, CopyState
from ...cluster.timing import STALL_SECONDS
from ...extensions import SharedField
from .key_scopes import LookUp
from .pace import PACE, Acked, compare
from .recent_writes import RecentWrites

#: A replica has caught up if it lacks only the writes of this many seconds.
_NEAR: Final = 0.15
#: So has one that has lacked less than this many seconds for as long. It is far away, and will come no closer.
_CLOSE: Final = 1.0
_OPEN = AwaitCopies((), 0, float("inf"))


class QuorumAcks:
    """The acknowledged offsets on one primary. ``written`` is the offset after the last write."""

    __slots__ = (
        "_awaited",
        "_copies",
        "_in_doubt",
        "_last_look",
        "_looks",
        "holds",
        "order",
        "recent",
        "released",
        "written",
    )

    def __init__(self, look_up: LookUp) -> None:
        self.order: SharedField[AwaitCopies] = _OPEN  #: the latest instruction from the cluster
        #: new replies may have to wait. While key commands are refused, none can expose a write
        self.holds: SharedField[bool] = False
        self._copies: SharedField[dict[Copy, Acked]] = {}
        self._awaited: SharedField[list[Acked]] = []  #: those of the order's copies
        self._looks = deque([(-inf, 0)])  #: the recent values of ``written``, each with when ``states`` first saw it
        self.recent: SharedField[RecentWrites] = RecentWrites(look_up)
        self._last_look = inf  #: when ``states`` was last called
        #: ``recent`` as it was when a refusal began. No key changes during a refusal
        self._in_doubt = RecentWrites(look_up)
        self.written: SharedField[int] = 0
        self.released: SharedField[int] = 0  #: no reply has exposed writes beyond this offset

    @property
    def waits(self) -> bool:
        """Whether writes need more than this node to be safe."""
        return self.order.copies != () or self.order.until != _OPEN.until

    def awaits(self, copies: Iterable[Copy]) -> bool:
        """Whether all of these are waited for."""
        return set(copies) <= set(self.order.copies or ())

    def begin(self, offset: int) -> None:
        """Start a new history at this offset. Earlier writes count as released."""
        self._copies.clear()
        self.written = self.released = offset
        self._looks = deque([(-inf, offset)])
        self.recent.begin(offset)
        self.apply_order(self.order)

    def step_down(self, offset: int) -> None:
        """``begin`` for a node that becomes a replica. If all its writes were safe, so are the replies that it has made
        and not sent yet, and their clients need not be disconnected."""
        were_safe = self.safe >= self.written
        self.begin(offset)
        for known in self._awaited if were_safe else ():
            known.offset = offset

    def wrote(self, offset: int, data: bytes) -> None:
        """Record a piece of the stream whose last write ends at this offset."""
        self.written = offset
        if self.holds:
            self.recent.add(offset, data, self.released)
        else:
            self.recent.begin(offset)

    def last_write(self, keys: list[bytes]) -> int:
        """The offset that the reply to a read of these keys has to wait for."""
        return self.recent.last_write(keys, self.safe)

    def apply_order(self, order: AwaitCopies) -> None:
        """Set the replicas to wait for."""
        if not self.waits or self.order.copies is None:
            # These writes may have been acknowledged without a wait, or before this node led its shard.
            self.released = self.written
        if order.refusal and (not self.order.refusal or self.order.copies is None):
            self._in_doubt = self.recent.copy()
        self.order = order
        self.holds = self.waits and not order.refusal
        self._awaited = [self._copies.setdefault(copy, Acked()) for copy in order.copies or ()]

    def acknowledged(self, copy: Copy, offset: int, now: float) -> None:
        """Record a replica's acknowledged offset."""
        known = self._copies.setdefault(copy, Acked())
        if offset > known.offset:
            known.offset, known.moved = offset, now
            compare(known, self._copies.values(), self.written)

    def acknowledged_by(self, copy: Copy) -> int:
        """A replica's acknowledged offset, or -1."""
        known = self._copies.get(copy)
        return -1 if known is None else known.offset

    @property
    def safe(self) -> int:
        """The lowest offset acknowledged by the in-sync replicas; -1 while no reply may be sent."""
        if self.order.copies is None:
            return -1
        return min((known.offset for known in self._awaited), default=self.written)

    def slowest(self, offset: int, since: float) -> list[str]:
        """The node IDs of the awaited replicas that lack an offset. If all have it, that of the replica that has been
        the slowest since this time."""
        awaited = {copy.node: known for copy, known in zip(self.order.copies or (), self._awaited, strict=True)}
        ranked = sorted((known.slow_at >= since, -known.offset, known.moved, node) for node, known in awaited.items())
        return [node for node, known in awaited.items() if known.offset < offset] or [node for *_, node in ranked[-1:]]

    def release(self, offset: int, made: float) -> bool:
        """Whether a reply made at this time and offset may be sent. If so, it is recorded as sent."""
        if made >= self.order.until or offset > self.safe:
            return False
        self.released = max(self.released, offset)
        return True

    def secure(self, offset: int) -> bool:
        """Whether the in-sync replicas have this offset. If so, no replica joins the set without it."""
        return self.release(offset, -inf)

    def allows_read(self, keys: list[bytes] | None, now: float) -> bool:
        """Whether a read of these keys, or of any if they are None, may run and be answered in spite of a refusal."""
        return self.order.allows_reads and now < self.order.until and self._release_read(keys)

    def allows_stale_read(self, keys: list[bytes] | None) -> bool:
        """The same for a read that needs no lease."""
        return self.order.allows_stale_reads and self._release_read(keys)

    def _release_read(self, keys: list[bytes] | None) -> bool:
        """Whether a read reveals no write that is in doubt. If so, it is recorded as answered."""
        recent, safe = self._in_doubt, max(self.released, self.safe)
        offset = recent.last_write(keys, safe) if keys else recent.last_write_to_any(safe)
        if offset <= safe:
            self.released = max(self.released, offset)
        return offset <= safe

    @property
    def look_at(self) -> float:
        """When ``look`` is due; infinite if all awaited replicas are level."""
        return min([known.look_at for known in self._awaited], default=inf)

    def look(self, now: float) -> bool:
        """Whether an awaited replica has just been found behind another replica."""
        found = [known for known in self._awaited if known.look(now)]
        return bool(found)

    def states(self, linked: Iterable[Copy], now: float) -> tuple[CopyState, ...]:
        """The progress of the connected replicas. Disconnected ones are dropped unless they are still awaited."""
        linked = dict.fromkeys(linked)
        awaited = self.order.copies or ()
        for copy in [copy for copy in self._copies if copy not in linked and copy not in awaited]:
            del self._copies[copy]
        self._discount_stall(now)
        looks = self._looks
        if looks[-1][1] != self.written:
            looks.append((now, self.written))
        while len(looks) > 1 and looks[1][0] <= now - _CLOSE:
            looks.popleft()
        return tuple(self._state(copy, now, is_awaited=copy in awaited) for copy in linked)

    def _discount_stall(self, now: float) -> None:
        """Do not count the time for which this node has stood still as time for which its replicas were silent."""
        stall, self._last_look = now - self._last_look - STALL_SECONDS, now
        for known in self._copies.values() if stall > 0 else ():
            known.moved = min(known.moved + stall, now)

    def _state(self, copy: Copy, now: float, *, is_awaited: bool) -> CopyState:
        known = self._copies.setdefault(copy, Acked(-1, now))
        if known.offset >= self.written:
            known.moved = now
        lag = next((now - seen for seen, written in self._looks if written > known.offset), 0.0)
        known.close_since = -inf if lag <= _NEAR else min(known.close_since, now) if lag < _CLOSE else inf
        behind = known.is_behind if is_awaited else now - known.passed > PACE
        if behind:
            known.slow_at = now
        caught_up = now - known.close_since >= _CLOSE
        whole = (is_awaited or self.order.copies is None) and known.offset >= self.released
        return CopyState(copy, caught_up, whole, now - known.moved, behind, now - known.slow_at)
