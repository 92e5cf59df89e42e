"""Decides when a node is idle, so that its periodic jobs may run less often.

Heartbeats do not count as activity: a primary's PING, replicas' acknowledgements and gossip. Failure detection keeps
its own deadlines (``periodic.Alarm``).
"""

from __future__ import annotations

from typing import Final

from shardkv.engine.engine import Engine
from shardkv.replication.primary import Phase

from .periodic import repeat, slow_down, still_idle

#: After this many seconds without a command, periodic jobs run only every IDLE_BEAT_SECONDS.
IDLE_AFTER_SECONDS: Final = 2.0
IDLE_BEAT_SECONDS: Final = 1.0
#: Replicas that are pinged more often than this probably have a timeout that a late ping would exceed.
_RELAXED_PING_SECONDS: Final = 10


def _commands(engine: Engine) -> int:
    stats = engine.statistics.stats
    return stats.commands - (stats.by_command["ping"].calls if engine.readiness.is_replica else 0)


def _has_deadlines(engine: Engine) -> bool:
    """Whether something may become due without a client's request: an expiry, a timeout, a sync, a failover."""
    replication, cluster = engine.replication, engine.sharding.cluster
    is_unlinked = engine.readiness.is_replica and not replication.linked
    return bool(
        (cluster is not None and not cluster.machine.steady)
        or is_unlinked
        or any(replica.phase is not Phase.ONLINE for replica in replication.primary.replicas.values())
        or engine.config.repl_ping_replica_period < _RELAXED_PING_SECONDS
        or (engine.config.min_replicas_to_write and replication.primary.replicas and not replication.quorum_acks.waits)
        or replication.failover.active
        or replication.stopping.waiting
        or engine.config.timeout
        or any(database.expiring or database.hash_times for database in engine.keys.databases.opened)
    )


async def slow_down_when_idle(engine: Engine) -> None:
    """Wake up less often while nothing happens. The reactor and the bus end that with the next event."""
    seen = -1

    def is_idle() -> bool:
        return _commands(engine) == seen and not _has_deadlines(engine)

    def check() -> None:
        nonlocal seen
        if not still_idle() and is_idle():
            slow_down(IDLE_BEAT_SECONDS, is_idle)
        seen = _commands(engine)

    await repeat(IDLE_AFTER_SECONDS, check)
