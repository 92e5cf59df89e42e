"""The state behind HOTKEYS: the latest measurement, and when it ends."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from ..world import World

if TYPE_CHECKING:
    from ...observation.hot_keys import Measurement


class HotKeyTracker:
    """Holds the latest measurement. ``on_change`` is called when one starts or stops, because the engine must time each
    request separately while one runs."""

    __slots__ = ("_on_change", "_world", "latest")

    def __init__(self, world: World, on_change: Callable[[], None]) -> None:
        self._world = world
        self._on_change = on_change
        self.latest: Measurement | None = None

    @property
    def active(self) -> bool:
        """Whether a measurement was started and not yet stopped."""
        return self.latest is not None and self.latest.stopped is None

    def running(self, now: int) -> Measurement | None:
        """Return the running measurement, if any, after stopping one whose DURATION is over."""
        latest = self.latest
        if latest is not None and latest.stopped is None and latest.until is not None and now >= latest.until:
            self.stop(latest.until)
        return latest if self.active else None

    def start(self, measurement: Measurement) -> None:
        """Replace the latest measurement with a new one."""
        self.latest = measurement
        self._on_change()

    def stop(self, now: int) -> None:
        """Stop the running measurement and keep its results."""
        assert self.latest is not None
        self.latest.stopped, self.latest.cpu_at_stop = now, self.process_cpu()
        self._on_change()

    def process_cpu(self) -> tuple[float, float]:
        """The user and system CPU seconds that the process has used so far."""
        facts = self._world.facts()
        return facts["cpu_user"], facts["cpu_sys"]
