"""The state behind HOTKEYS: the latest measurement, and when it ends."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ..world import World

if TYPE_CHECKING:
    from ...observation.hot_keys import Measurement


class HotKeyTracker:
    """While a measurement runs, the engine times every request by itself."""

    __slots__ = ("_changed", "_world", "latest")

    def __init__(self, world: World, changed: Callable[[], None]) -> None:
        self._world = world
        self._changed = changed
        self.latest: Measurement | None = None

    @property
    def active(self) -> bool:
        """Whether a measurement was started and not yet stopped."""
        return self.latest is not None and self.latest.stopped is None

    def running(self, now: int) -> Measurement | None:
        """The running measurement, if any. It is stopped here once its DURATION is over."""
        latest = self.latest
        if latest is not None and latest.stopped is None and latest.until is not None and now >= latest.until:
            self.stop(latest.until)
        return latest if self.active else None

    def start(self, measurement: Measurement) -> None:
        """Replace the latest measurement with a new one."""
        self.latest = measurement
        self._changed()

    def stop(self, now: int) -> None:
        """Stop the running measurement and keep its results."""
        assert self.latest is not None
        self.latest.stopped, self.latest.cpu_at_stop = now, self.process_cpu()
        self._changed()

    def process_cpu(self) -> tuple[float, float]:
        """User and system seconds of the process so far."""
        facts = self._world.facts()
        return facts["cpu_user"], facts["cpu_sys"]
