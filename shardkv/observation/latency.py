"""The latency monitor: records spikes for each kind of event that can stall a node.

The events are Redis's: command, fast-command and command-unblocking; fork; expire-cycle; eviction-cycle and
eviction-del; aof-write (with aof-write-pending-fsync, -active-child or -alone), aof-fsync-always, aof-fstat,
aof-rename; rdb-unlink-temp-file; active-defrag-cycle. Some of Redis's events never occur here: expire-del and
eviction-lazyfree (large values are always freed in small steps), while-blocked-cron (timers are tasks of their own) and
module-acquire-GIL (modules have no threads; a slice of their background work is module-job).

Four further events are the waits that shardkv adds to a request, while the node itself keeps running.

Times are Unix seconds and durations are milliseconds. Each event keeps its last ``SAMPLES`` spikes, and only the
longest within any one second.
"""

from collections import deque
from collections.abc import Callable, Iterable
from typing import Final

from .sparkline import Sample, sparkline

QUORUM_WAIT: Final = "quorum-wait"
LEASE_WAIT: Final = "lease-wait"
HANDOVER_WAIT: Final = "handover-wait"
LOCK_WAIT: Final = "lock-wait"

SAMPLES: Final = 160
#: A graph shows this many of the latest spikes.
GRAPH_COLUMNS: Final = 80

_MINUTE: Final = 60
_HOUR: Final = 60 * _MINUTE
_DAY: Final = 24 * _HOUR


class Spikes:
    """The latency spikes of one event."""

    __slots__ = ("longest", "replicas", "samples")

    def __init__(self) -> None:
        self.samples: deque[tuple[int, int]] = deque(maxlen=SAMPLES)  #: (when, how long), the oldest first
        self.longest = 0  #: since the last reset
        self.replicas: dict[str, int] = {}  #: the longest wait for each replica, by its node ID

    def add(self, at: int, duration: int) -> None:
        """Record a spike."""
        self.longest = max(self.longest, duration)
        if self.samples and self.samples[-1][0] == at:
            duration = max(duration, self.samples.pop()[1])
        self.samples.append((at, duration))


class LatencyMonitor:
    """All events by name, in the order in which they first occurred."""

    __slots__ = ("events",)

    def __init__(self) -> None:
        self.events: dict[str, Spikes] = {}

    def add(self, event: str, at: int, duration: int, replicas: Iterable[str] = ()) -> None:
        """Record a spike of ``duration`` milliseconds, with the node IDs of the replicas that have caused it."""
        spikes = self.events.setdefault(event, Spikes())
        spikes.add(at, duration)
        for replica in replicas:
            spikes.replicas[replica] = max(duration, spikes.replicas.get(replica, 0))

    def latest(self) -> list[tuple[str, int, int, int]]:
        """Each event with the time and duration of its last spike, and its longest duration."""
        return [(event, *spikes.samples[-1], spikes.longest) for event, spikes in self.events.items()]

    def history(self, event: str) -> list[tuple[int, int]]:
        """An event's spikes, oldest first; empty if it has none."""
        spikes = self.events.get(event)
        return [] if spikes is None else list(spikes.samples)

    def reset(self, *events: str) -> int:
        """Clear these events, or all, and return how many were cleared."""
        gone = [event for event in events or list(self.events) if self.events.pop(event, None) is not None]
        return len(gone)

    def graph(self, event: str, now: int) -> str | None:
        """An ASCII graph of an event's spikes, each labelled with its age; None if there are none."""
        spikes = self.events.get(event)
        if spikes is None:
            return None
        shown = list(spikes.samples)[-GRAPH_COLUMNS:]
        durations = [duration for _, duration in spikes.samples]
        header = (
            f"{event} - high {max(durations)} ms, low {min(durations)} ms (all time high {spikes.longest} ms)\n"
            f"{'-' * GRAPH_COLUMNS}\n"
        )
        return header + sparkline([Sample(duration, age(now - at)) for at, duration in shown])

    def report(self, threshold: int, name_of: Callable[[str], str] = str) -> str:
        """The LATENCY DOCTOR report: statistics for each event, and advice. ``name_of`` describes a node ID."""
        if not threshold:
            return (
                "Latency monitoring is off on this node. Turn it on with CONFIG SET latency-monitor-threshold "
                "<milliseconds>, and try again after some load.\n"
            )
        if not self.events:
            return f"No event has taken {threshold} ms or more since the monitor was turned on or reset.\n"
        lines = [f"Events that took {threshold} ms or more (the last {SAMPLES} spikes of each):\n"]
        for place, (event, spikes) in enumerate(self.events.items(), 1):
            durations = [duration for _, duration in spikes.samples]
            mean = sum(durations) / len(durations)
            spread = sum(abs(duration - mean) for duration in durations) / len(durations)
            first, last = spikes.samples[0][0], spikes.samples[-1][0]
            period = (last - first) / (len(durations) - 1) if len(durations) > 1 else 0.0
            lines.append(
                f"{place}. {event}: {len(durations)} times (mean {mean:.0f} ms, mean deviation {spread:.0f} ms, one "
                f"every {period:.0f} s). All-time maximum: {spikes.longest} ms."
            )
            for replica, longest in sorted(spikes.replicas.items(), key=lambda item: -item[1]):
                lines.append(f"   Replies have waited up to {longest} ms for the replica {name_of(replica)}.")
        advice = dict.fromkeys(text for event in self.events for name, text in _ADVICE if event.startswith(name))
        if advice:
            lines.append("\nWhat may help:\n")
            lines += [f"- {text}" for text in advice]
        return "\n".join(lines) + "\n"


#: Keyed by event name prefix.
_ADVICE: Final = (
    ("command", "SLOWLOG GET lists the slow commands; avoid those that process a whole large key."),
    ("fast-command", "Constant-time commands were slow: the host is probably overloaded."),
    ("fork", "Forking copies the page tables: use more, smaller nodes to shorten it."),
    ("aof", "The disk is slow: consider appendfsync everysec or no, and no-appendfsync-on-rewrite."),
    ("expire", "Many keys expire at the same time: spread out their TTLs."),
    ("eviction", "Memory is full all the time: raise maxmemory, or lower maxmemory-eviction-tenacity."),
    (
        QUORUM_WAIT,
        "Writes waited for the in-sync replicas: check their CPU, disk and network. If this node had slow commands or "
        "a slow disk at the same time, it may only have read their acknowledgements late.",
    ),
    (LEASE_WAIT, "This primary waited for its lease: look for stalls of this node, and check its links to the voters."),
    (
        HANDOVER_WAIT,
        "Requests waited while slots changed their owner: check the other node of the migration or failover.",
    ),
    (LOCK_WAIT, "Transactions across shards kept keys locked: give keys that are used together the same hash tag."),
)


def age(seconds: int) -> str:
    """A time span in its largest unit: ``12s``, ``5m``, ``3h``, ``2d``."""
    if seconds < _MINUTE:
        return f"{seconds}s"
    if seconds < _HOUR:
        return f"{seconds // _MINUTE}m"
    if seconds < _DAY:
        return f"{seconds // _HOUR}h"
    return f"{seconds // _DAY}d"
