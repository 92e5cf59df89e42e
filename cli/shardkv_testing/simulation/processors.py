"""A processor that several simulated nodes share."""

from collections import deque
from collections.abc import Callable

#: A TLS handshake costs each side as much as this many events.
EVENTS_PER_HANDSHAKE = 15


class Processor:
    """The nodes take turns, and each does its own work in order. ``later(seconds, action)`` schedules an action, and
    ``count_events`` returns how many events have been handled so far."""

    def __init__(
        self,
        seconds_per_event: float,
        later: Callable[[float, Callable[[], None]], None],
        count_events: Callable[[], int],
    ) -> None:
        self.seconds_per_event = seconds_per_event
        self._later = later
        self._count_events = count_events
        self._queues: dict[str, deque[Callable[[], None]]] = {}
        self._is_busy = False

    def run(self, node: str, work: Callable[[], None]) -> None:
        """Do some work of a node when its turn comes."""
        self._queues.setdefault(node, deque()).append(work)
        if not self._is_busy:
            self._run_next()

    def _run_next(self) -> None:
        self._is_busy = bool(self._queues)
        if not self._queues:
            return
        node = next(iter(self._queues))
        queue, before = self._queues.pop(node), self._count_events()
        work = queue.popleft()
        if queue:
            self._queues[node] = queue
        work()
        self._later((self._count_events() - before) * self.seconds_per_event, self._run_next)
