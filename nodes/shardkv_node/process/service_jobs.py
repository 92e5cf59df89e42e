"""Runs the background work of modules' services between requests.

An index learns of a write later, so its memory grows after ``maxmemory`` has admitted the write. So only a limited
number of keys may wait. Near the bound the node reads from its clients only once between two slices of work, and
beyond it a slice goes on until the bound holds again. That slows writers to the pace of indexing, as in Redis.
"""

from math import inf
from typing import Final

import trio

from shardkv.engine.engine import Engine
from shardkv.state.modules.services import TICK_MS

from ..clients.reactor import Reactor
from . import clock
from .periodic import this_task_is_routine, wake_jobs

#: One slice of background work; clients are served between two.
SLICE_SECONDS: Final = 0.003
#: The longest slice beyond the bound. It is far below any node timeout.
LONG_SLICE_SECONDS: Final = 0.05
#: The bound: one key for each so many bytes of ``maxmemory``, within these limits.
BYTES_PER_DEFERRED: Final = 32 * 1024
DEFERRED_LEAST: Final = 256
DEFERRED_MOST: Final = 8192


class ServiceJobs:
    """The scheduler of an engine's services. It sleeps while there are none."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._work = trio.Event()
        engine.keys.services.scheduler = self._wake

    def _wake(self) -> None:
        self._work.set()

    async def run(self, reactor: Reactor) -> None:
        """Until cancelled."""
        engine = self._engine
        this_task_is_routine()
        while True:
            self._work = trio.Event()
            changes = engine.keys.databases.changes
            more = self._slice()
            if more or engine.keys.databases.changes != changes:
                wake_jobs()
            reactor.flush_woken()
            reactor.keep_yielding("services", more)
            reactor.single_rounds = more and engine.keys.services.deferred > self._bound // 2
            if more:
                await trio.lowlevel.checkpoint()
            else:
                with trio.move_on_after(TICK_MS / 1000 if engine.keys.services else inf):
                    await self._work.wait()

    @property
    def _bound(self) -> int:
        maxmemory = self._engine.config.maxmemory
        return min(max(maxmemory // BYTES_PER_DEFERRED, DEFERRED_LEAST), DEFERRED_MOST) if maxmemory else DEFERRED_MOST

    def _slice(self) -> bool:
        engine = self._engine
        if engine.readiness.loading:
            return False
        engine.time.begin(clock.unix_ms())
        engine.keys.services.tick()
        services, bound, started = engine.keys.services, self._bound, clock.stopwatch()

        def is_spent() -> bool:
            seconds = clock.stopwatch() - started
            return seconds >= SLICE_SECONDS and (seconds >= LONG_SLICE_SECONDS or services.deferred <= bound)

        more = services.step(is_spent)
        if more and engine.config.maxmemory:
            engine.keys.memory.measure()
        engine.statistics.instruments.record_latency("module-job", clock.stopwatch() - started)
        return more
