"""Timed tasks: active expiry, background freeing, packing and compaction, client timeouts and rate sampling."""

from collections.abc import Callable
from math import inf
from typing import Final

import trio

from shardkv.engine.engine import Engine
from shardkv.engine.modules.idle_values import IdleValues
from shardkv.state.statistics.stats import SAMPLE_SECONDS
from shardkv.values import heap

from ..clients.reactor import Reactor
from ..disk.saving_child import Children
from ..platforms import release_free_memory, resident_bytes
from . import clock
from .periodic import (
    HAS_WORK,
    SLOW_PASS_SECONDS,
    UNTIL_WOKEN,
    Rest,
    poll,
    repeat,
    this_task_is_routine,
    wake_jobs,
    while_true,
)

#: The interval of most jobs while they have work.
BEAT_SECONDS: Final = 0.1
#: Requests make work for these jobs only slowly, and many requests wake all jobs anyway.
_RARELY: Final = Rest(under_requests=SLOW_PASS_SECONDS)
_SOON: Final = Rest(under_requests=2.0)
#: One step of the expire cycle. Between two steps clients are served, so no client waits longer than this for it.
EXPIRE_STEP_SECONDS: Final = 0.001
#: While many keys are due, the cycle works this share of the time; ``active-expire-effort`` adds to it (Redis: 25 %
#: plus 2 % a step).
EXPIRE_SHARE: Final = 0.25


async def expire_keys(engine: Engine, reactor: Reactor) -> None:
    """The active expire cycle, ``hz`` times a second, and more often while there is much to do."""

    def step() -> bool:
        if engine.replication.loaded is not None:
            return False  # a primary that may yet step aside keeps its data as a prefix of its successor's
        changes = engine.statistics.stats.expired + engine.statistics.stats.expired_fields
        more = engine.keys.expiring.step(clock.unix_ms(), EXPIRE_STEP_SECONDS)
        if changes != engine.statistics.stats.expired + engine.statistics.stats.expired_fields:
            wake_jobs()
        reactor.flush_woken()
        return more

    def needs_another_pace() -> bool:
        return (engine.keys.expiring.has_work and step()) or engine.config.hz != hz

    def rest() -> Rest:
        expiring = engine.keys.expiring
        seconds = expiring.seconds_to_next(clock.unix_ms())
        if not seconds:
            return HAS_WORK
        if seconds == inf:
            return Rest(every=1.0) if expiring.has_work else UNTIL_WOKEN
        return Rest(seconds, every=1.0, under_requests=0.0)  # The period notices a step of the wall clock.

    while True:
        hz: int = engine.config.hz
        await poll(1 / hz, needs_another_pace, rest)
        more = True
        while more:
            share = EXPIRE_SHARE + 0.02 * (engine.config.active_expire_effort - 1)
            await trio.sleep(EXPIRE_STEP_SECONDS * (1 / share - 1))
            more = step()


#: One step of freeing and packing; clients are served between two steps, in at least as long a pause.
TIDY_STEP_SECONDS: Final = 0.001
#: Seconds between checks for idle values of modules, and for a count of key sizes to continue.
REST_SECONDS: Final = 0.5
#: Small collections of a database that one step embeds again.
CHECKED_IN_AT_ONCE: Final = 1024
#: Seconds between checks of the databases' layouts.
LAYOUT_SECONDS: Final = 1.0


def _spent_in(seconds: float) -> Callable[[], bool]:
    """A function that returns whether this many seconds have passed."""
    until = clock.stopwatch() + seconds
    return lambda: clock.stopwatch() >= until


async def free_values(engine: Engine) -> None:
    """Incrementally free large deleted values, and the objects of small collections that Python has used."""

    def step() -> bool:
        for database in engine.keys.databases.opened:
            database.check_in(CHECKED_IN_AT_ONCE)
        return engine.keys.databases.free(_spent_in(TIDY_STEP_SECONDS))

    def rest() -> Rest:
        return Rest(every=0.0) if any(database.checked_out for database in engine.keys.databases.opened) else _SOON

    while True:
        if not step():
            await poll(BEAT_SECONDS, step, rest)
        await trio.sleep(TIDY_STEP_SECONDS)


async def pack_values(engine: Engine) -> None:
    """Incrementally pack the idle values of modules."""
    resting = IdleValues(engine)

    def step() -> bool:
        return resting.step(clock.unix_ms(), _spent_in(TIDY_STEP_SECONDS))

    while True:
        if not step():
            await poll(REST_SECONDS, step, lambda: Rest(every=1.0) if resting.is_unfinished else _RARELY)
        await trio.sleep(4 * TIDY_STEP_SECONDS)


async def adapt_databases(engine: Engine) -> None:
    """Give each database the layout that fits its use, one at a time."""
    databases = engine.keys.databases

    def step() -> bool:
        return not engine.readiness.loading and databases.adapt_layouts()

    def look() -> bool:
        databases.note_use(engine.config.maxmemory)
        return step()

    def rest() -> Rest:
        if databases.has_busy:
            return Rest(every=LAYOUT_SECONDS)
        return Rest(under_requests=LAYOUT_SECONDS) if len(databases.opened) > 1 else _RARELY

    while True:
        await poll(LAYOUT_SECONDS, look, rest)
        for _ in range(len(databases.opened)):
            await trio.sleep(4 * TIDY_STEP_SECONDS)
            if not step():
                break


async def count_key_sizes(engine: Engine) -> None:
    """Continue the count that INFO keysizes has begun, in a tenth of the time. A count for INFO ALL gets a five
    hundredth, because monitoring asks for that all day."""
    sizes = engine.keys.sizes
    sizes.in_background = True
    this_task_is_routine()
    while True:
        if not sizes.step(_spent_in(TIDY_STEP_SECONDS)):
            await poll(REST_SECONDS, lambda: sizes.counting, while_true(lambda: sizes.counting))
        await trio.sleep((9 if sizes.is_wanted_soon else 499) * TIDY_STEP_SECONDS)


async def sweep_clients(reactor: Reactor) -> None:
    """Idle clients and output limits, ten times a second while there are any to check."""
    await repeat(BEAT_SECONDS, reactor.sweep, reactor.rest_of_sweep)


async def watch_memory(engine: Engine, reactor: Reactor) -> None:
    """Measure the memory beside the keys, for ``maxmemory`` and for the peak, and continue any unfinished eviction. A
    node that is not near a limit measures less often."""

    def rest() -> Rest:
        is_near = 0 < engine.config.maxmemory < 2 * engine.keys.memory.footprint.used
        return Rest(under_requests=0.0) if is_near else _SOON

    def needs_room() -> bool:
        engine.keys.memory.measure()
        return engine.keys.memory.deadline is not None

    while True:
        await poll(BEAT_SECONDS, needs_room, rest)
        while engine.keys.memory.deadline is not None:
            reactor.tick()
            await trio.sleep(TIDY_STEP_SECONDS)


#: The C library is asked for its free memory when the process holds this many bytes, and this share (1/n) of the
#: keys' memory, more than before without a known use.
TRIM_BYTES: Final = 4 * 2**20
TRIM_SHARE: Final = 16
TRIM_SECONDS: Final = 1.0
#: About what a step of compaction takes at least.
SHORTEST_STEP_SECONDS: Final = 0.0001
#: Busy clients make the pause between two steps longer. The next step grows with it, by at most this factor, so that
#: compaction still gets its share of the time while the gaps grow fastest.
STRETCH_MOST: Final = 6


async def compact_memory(engine: Engine, children: Children) -> None:
    """Empty thinly used pages, except while a child saves: each page that is written would be copied for it."""
    compaction, config = engine.keys.compaction, engine.config

    def step(seconds: float) -> bool:
        return children.running is None and compaction.step(_spent_in(seconds))

    while True:
        await poll(BEAT_SECONDS, lambda: step(0), lambda: _RARELY)
        more = True
        while more:
            seconds = max(config.active_defrag_cycle_us / 1e6, SHORTEST_STEP_SECONDS)
            pause, started = seconds * (100 / config.active_defrag_cycle_max - 1), clock.stopwatch()
            await trio.sleep(pause)
            more = step(seconds * min(STRETCH_MOST, (clock.stopwatch() - started) / pause))


async def trim_memory(engine: Engine) -> None:
    """Have the C library return what large values and buffers have left between the blocks that it still holds."""
    accounting = engine.keys.memory.accounting

    def unexplained() -> int:
        pages = heap.figures()
        return resident_bytes() - pages.resident - max(0, accounting.size - pages.allocated)

    least = unexplained()

    def trim() -> None:
        nonlocal least
        now = unexplained()
        least = min(least, now)
        if now - least > max(TRIM_BYTES, accounting.size // TRIM_SHARE):
            release_free_memory()
            least = unexplained()

    await repeat(TRIM_SECONDS, trim, lambda: _RARELY)


async def sample(engine: Engine) -> None:
    """The rates of INFO stats."""

    def rest() -> Rest:
        return Rest(every=1.0) if engine.statistics.stats.has_rates else Rest(under_requests=0.0)

    await repeat(SAMPLE_SECONDS, lambda: engine.statistics.stats.sample(clock.stopwatch()), rest)
