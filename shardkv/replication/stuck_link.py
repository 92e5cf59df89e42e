"""Finds a replica's link that is stuck, although the bus reaches the primary.

Times are seconds of a clock that never jumps back.

TCP doubles the pause between its attempts, so after an outage a connection can stay silent for as long again. The
cluster bus notices the end of the outage much sooner, because it dials anew. If the link does not follow shortly after,
the replica dials anew too, which costs a partial resynchronization.

A single connection can also die without an outage, for example when a firewall forgets it. ``SilenceWatch`` finds that.
"""

from math import inf
from typing import Final

from .replica import ReplicaLink, State

#: How long the link has to recover by itself. A primary that prepares a snapshot sends a byte every second.
_RECOVERY_SECONDS: Final = 1.5
#: While bytes are owed the watch is called ten times a second, so a shorter gap does not show that a node stood still.
_SHORTEST_GAP: Final = 0.25
_HANDSHAKE: Final = (State.CONNECTING, State.PING, State.GREETING, State.PSYNC)


class OutageWatch:
    """Follows what the bus knows of one replica's primary."""

    def __init__(self) -> None:
        self._suspected = False
        self._back_at = inf  #: when the bus reached the primary again
        self._offset = 0  #: the primary's at that time

    @property
    def is_watching(self) -> bool:
        """Whether an outage has begun, and its effect on the link is not known yet."""
        return self._suspected or self._back_at < inf

    def finds_stuck(
        self, link: ReplicaLink, now: float, offsets: tuple[int, int], *, suspected: bool, heard: bool
    ) -> bool:
        """Whether to dial anew; true at most once after each outage. ``offsets`` are the replica's and the primary's.
        ``suspected``: the bus does not reach the primary. ``heard``: the primary is not known to miss this replica's
        acknowledgements."""
        if suspected:
            self._back_at = inf
        elif self._suspected:
            self._back_at, self._offset = now, offsets[1]
        self._suspected = suspected
        if now < self._back_at + _RECOVERY_SECONDS:
            return False
        back_at, self._back_at = self._back_at, inf
        if link.streams and offsets[0] >= self._offset:
            return not heard and link.up_since is not None and link.up_since < back_at
        return link.state is not State.LOADING and link.last_io < back_at


class SilenceWatch:
    """Finds a link on which the primary owes bytes, and sends none although it is running."""

    def __init__(self) -> None:
        self._owed_since = inf
        self._last_call = -inf

    def finds_dead(self, link: ReplicaLink, now: float, timeout: float, *, is_behind: bool, heard_at: float) -> bool:
        """Whether to dial anew. ``timeout`` is the node timeout. ``heard_at`` is when the primary was last heard on the
        bus, and ``is_behind`` says that it then had a greater offset than the replica has.

        Silence does not count while either node stands still. Nor does it count during a full sync, because a large key
        can cause it, and a new attempt would meet the same key."""
        is_owed = is_behind if link.streams else link.state in _HANDSHAKE
        have_run = min(heard_at, self._last_call) > now - max(timeout / 4, _SHORTEST_GAP)
        self._last_call = now
        self._owed_since = min(self._owed_since, now) if is_owed and have_run else inf
        patience = timeout / 2 + (_RECOVERY_SECONDS if link.state is State.PSYNC else 0.0)
        if now < max(self._owed_since, link.last_io) + patience:
            return False
        self._owed_since = inf
        return True
