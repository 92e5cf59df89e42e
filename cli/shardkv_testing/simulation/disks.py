"""A simulated host's nodes.conf, on a disk that may be slow or full."""

from collections.abc import Callable
from random import Random

from shardkv.cluster.topology.view import ClusterView

from .hosts import Host

_LATER_MAX = 0.2
_RETRY = 0.1


class NodesFile:
    """Implements ``Records`` for one process. ``later(seconds, action)`` calls an action unless the process has ended
    by then. ``on_written`` is called when a write that took time has finished."""

    def __init__(
        self,
        host: Host,
        rng: Random,
        later: Callable[[float, Callable[[], None]], None],
        on_written: Callable[[], None],
    ) -> None:
        self._host = host
        self._rng = rng
        self._later = later
        self._on_written = on_written
        self._asked = self._due = self.written = 0
        self._view = host.disk
        self._busy = False

    def write(self, view: ClusterView, *, urgent: bool) -> int:
        """See ``Records``. A change that is not urgent is often written later, so a crash may lose it."""
        self._asked += 1
        self._view = self._host.unwritten = view
        if urgent or self._rng.random() < 0.5:
            self.write_now()
        else:
            self._later(self._rng.random() * _LATER_MAX, self.write_now)
        return self._asked

    def write_now(self) -> None:
        """See ``Records``. One write runs at a time."""
        host, view, number = self._host, self._view, self._asked
        self._due = number
        if self._busy or self.written == number:
            return
        if not (host.disk_seconds or host.disk_is_full):
            self._store(view, number)
            return
        self._busy = True
        host.disk_waited += host.disk_seconds
        self._later(host.disk_seconds or _RETRY, lambda: self._finish(view, number))

    def _finish(self, view: ClusterView, number: int) -> None:
        self._busy = False
        if not self._host.disk_is_full:
            self._store(view, number)
        if self.written < self._due:
            self.write_now()
        self._on_written()

    def _store(self, view: ClusterView, number: int) -> None:
        self._host.disk, self.written = view, number
        if self._host.unwritten is view:
            self._host.unwritten = None
