"""Resets a used engine to its initial state, which costs a tenth of creating one."""

from __future__ import annotations

import os
from collections import deque
from contextlib import suppress
from random import Random
from typing import Final

from shardkv.commands import TABLE
from shardkv.commands.server.config import reset_stats
from shardkv.config import Config
from shardkv.engine.engine import Engine
from shardkv.persist.snapshots import SnapshotState
from shardkv.state.world import World

from .platforms import monotonic

#: Command groups whose only lasting effects are keys and per-client state.
_GROUPS_OF_KEYS: Final = frozenset({
    "array", "bitmap", "connection", "generic", "geo", "hash", "hyperloglog", "list", "pubsub", "set", "sorted-set",
    "stream", "string", "transactions",
})  # fmt: skip
#: Commands of other groups that leave no state, or only state that a wipe removes.
_HARMLESS: Final = frozenset({
    "command", "config|get", "dbsize", "eval", "eval_ro", "evalsha", "evalsha_ro", "flushall", "flushdb", "info",
    "lastsave", "script|exists", "script|flush", "script|load", "swapdb", "time",
})  # fmt: skip
#: After any other command, including all of modules, an engine is replaced.
_REUSABLE_AFTER: Final = frozenset(
    command.name
    for command in TABLE.values()
    if command.group in _GROUPS_OF_KEYS or command.name in _HARMLESS or command.parent == "command"
) - {"client|pause"}


class ReusableEngine(Engine):
    """Tests make many engines and send few commands to each."""

    short_lived = True

    def __init__(self, config: Config, world: World, seed: int) -> None:
        super().__init__(config, world, Random(seed), monotonic)
        self.first_rng_state = self.rng.getstate()


#: Engines with default options whose owners were garbage collected: as they were left, and wiped.
_retired: Final[dict[tuple[int, ReusableEngine], bool]] = {}
_spare: Final[deque[ReusableEngine]] = deque(maxlen=64)


def wipe(engine: ReusableEngine) -> bool:
    """Remove clients, keys, scripts and counters. False, with nothing done, if the engine may hold more than those."""
    if engine.fast_path is not None:  # its dense tables and counters would make every later wipe expensive
        return False
    called = {name for name, stats in engine.statistics.stats.by_command.items() if stats.calls}
    logged = (
        engine.clients.access.log
        or any(engine.statistics.command_logs.values())
        or engine.config.latency_monitor_threshold
    )
    if logged or engine.keys.services or not called <= _REUSABLE_AFTER:
        return False
    for session in list(engine.clients.sessions.values()):
        engine.clients.disconnect(session)
    engine.clients.next_session = 1
    _wipe_databases(engine)
    engine.readiness.snapshots = SnapshotState()
    if engine.scripts.cache:
        engine.scripts.flush_scripts()
    reset_stats(engine.context)
    engine.rng.setstate(engine.first_rng_state)
    return True


def _wipe_databases(engine: Engine) -> None:
    """Leave only an empty database 0: each open one counts towards ``maxmemory``."""
    databases = engine.keys.databases
    engine.keys.empty()
    databases.free(lambda: False)
    first = databases.open(0)
    first.dirty = 0
    for database in databases.opened:
        if database is not first:
            databases[database.index] = None
    databases.opened[:] = [first]
    engine.keys.expiring.cycles.clear()
    engine.keys.expiring.opened(first)
    engine.keys.memory.measure()


def retire(owner: int, engine: ReusableEngine | None, process: int) -> None:
    """Called when the owner with this ``id`` is collected."""
    if engine is not None and process == os.getpid():  # a fork may have copied it in the middle of a command
        _retired[owner, engine] = True


def reclaim(owner: int, engine: ReusableEngine) -> bool:
    """Undo ``retire``; False if the engine has been wiped since."""
    return _retired.pop((owner, engine), False)


def take() -> ReusableEngine | None:
    """A wiped engine, if there is one."""
    with suppress(KeyError):  # another thread was faster
        while _retired:
            (_, engine), _ = _retired.popitem()
            if wipe(engine):
                _spare.append(engine)
    try:
        return _spare.pop()
    except IndexError:
        return None
