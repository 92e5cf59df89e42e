"""Runs the background work of modules' services between requests."""

from __future__ import annotations

from math import inf
from typing import Final

import trio

from shardkv.engine.engine import Engine
from shardkv.state.modules.services import TICK_MS

from ..clients.reactor import Reactor
from . import clock

#: One slice of background work; clients are served between two.
SLICE_SECONDS: Final = 0.003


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
        while True:
            self._work = trio.Event()
            more = self._slice()
            reactor.flush_woken()
            reactor.keep_yielding("services", more)
            if more:
                await trio.lowlevel.checkpoint()
            else:
                with trio.move_on_after(TICK_MS / 1000 if engine.keys.services else inf):
                    await self._work.wait()

    def _slice(self) -> bool:
        engine = self._engine
        if engine.readiness.loading:
            return False
        engine.time.begin(clock.unix_ms())
        engine.keys.services.tick()
        started = clock.stopwatch()
        more = engine.keys.services.step(lambda: clock.stopwatch() >= started + SLICE_SECONDS)
        engine.statistics.instruments.held_up("module-job", clock.stopwatch() - started)
        return more
