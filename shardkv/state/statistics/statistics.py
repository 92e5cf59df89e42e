"""Everything that an engine counts and measures."""

from collections.abc import Callable

from ...config import Config
from ..readiness import CheckReason, Readiness
from ..sharding.sharding import Sharding
from .instruments import Instruments
from .slot_counts import SlotCounts
from .stats import Stats


class Statistics:
    """The counters and logs of one engine. ``slot_counts`` is None unless ``cluster-slot-stats-enabled`` is on."""

    def __init__(
        self,
        config: Config,
        readiness: Readiness,
        stats: Stats,
        sharding: Sharding,
        instruments: Instruments,
        new_slot_counts: Callable[[], SlotCounts],
    ) -> None:
        self._config = config
        self._readiness = readiness
        self._sharding = sharding
        self.stats = stats
        self.instruments = instruments
        self.slot_counts: SlotCounts | None = None
        self._new_slot_counts = new_slot_counts
        #: The logs by the names that COMMANDLOG has for them.
        self.command_logs = {
            b"slow": instruments.slow_log,
            b"large-request": instruments.large_requests,
            b"large-reply": instruments.large_replies,
        }

    def configure(self) -> None:
        """Apply the current options."""
        self.instruments.configure()
        counted = self._sharding.cluster is not None and bool(self._config.cluster_slot_stats_enabled)
        self.slot_counts = (self.slot_counts or self._new_slot_counts()) if counted else None
        self._readiness.require_checks(CheckReason.SLOT_STATS, counted)
