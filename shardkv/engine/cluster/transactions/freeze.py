"""A transaction that only locks all shards, so that their snapshots can begin at one moment."""

from typing import Final

from .coordinator import Transaction
from .host import Waits
from .jobs import Job
from .messages import Request

#: The longest time for which all clients wait, in milliseconds.
FREEZE_MS: Final = 1000
LOCK_ALL: Final = Request([], [], False, None, is_exec=False, writes=False, whole=True, watches=[], timeout=None)


class Freeze(Job):
    """The job for ``LOCK_ALL``. It keeps the locks until it is cancelled, or for ``FREEZE_MS``."""

    has_locks = False  #: all shards are locked now

    def _execute(self, transaction: Transaction) -> Waits[list[bytes]]:
        host = self._host
        until, route_changes = host.set_alarm(FREEZE_MS), host.route_changes
        self.has_locks = True
        while self.cancelled is None and host.ctx.time.now < until and host.route_changes == route_changes:
            yield
        self.has_locks = False
        return []
