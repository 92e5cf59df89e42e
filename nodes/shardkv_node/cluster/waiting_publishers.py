"""Holds back the replies to PUBLISH and SPUBLISH while the bus cannot keep up with them."""

from collections.abc import Callable

from shardkv.cluster.timing import SHORTEST_PAUSE

from ..process.periodic import Alarm
from ..process.tasks import contained


class WaitingPublishers:
    """The publishers of one kind of message. ``flush`` sends the replies that the callbacks have produced."""

    def __init__(self, is_congested: Callable[[], bool], flush: Callable[[], None]) -> None:
        self._is_congested = is_congested
        self._flush = flush
        self._callbacks: list[Callable[[], None]] = []
        self._alarm = Alarm(self._check)

    async def run(self) -> None:
        """Release the publishers when their time comes, until cancelled."""
        await self._alarm.run()

    def add(self, callback: Callable[[], None]) -> None:
        """Call back when the bus is no longer congested."""
        if not self._callbacks:
            self._alarm.set(SHORTEST_PAUSE)
        self._callbacks.append(callback)

    def _check(self) -> None:
        if self._is_congested():
            self._alarm.set(SHORTEST_PAUSE)
            return
        callbacks, self._callbacks = self._callbacks, []
        for callback in callbacks:
            with contained("Releasing publishers"):
                callback()
        self._flush()
