"""Prometheus metrics with redis_exporter's names. They read the counters behind INFO, CLUSTER INFO, LATENCY and SLOWLOG
and keep none of their own.

A scrape is made in small steps (``steps``), between which clients can be served: the families one after the other, and
long ones in pieces. This module needs prometheus-client, which takes a while to import; the server of the endpoint does
that at the first scrape.
"""

from collections.abc import Iterable, Iterator
from contextlib import nullcontext
from itertools import accumulate, chain
from typing import Any, Final

from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
    SummaryMetricFamily,
)
from prometheus_client.exposition import generate_latest
from prometheus_client.registry import Collector
from prometheus_client.samples import Sample

from shardkv.cluster.admin import describe
from shardkv.commands.server.info.info import SECTIONS
from shardkv.engine.engine import Engine
from shardkv.observation.wait_histogram import BOUNDS
from shardkv.state.world import Facts
from shardkv.utf8 import to_bytes

from ..process.faults import Faults
from .gauges import STANDING, readings, refusals
from .names import COUNTERS, GAUGES, INSTANCE, WORDS

#: A piece of a family has about this many samples.
PIECE: Final = 50
#: The number of command histograms built per step.
COMMANDS: Final = 2
#: Sections whose fields are metrics by their names.
_PLAIN: Final = ("Server", "Clients", "Memory", "Persistence", "Stats", "Replication", "CPU", "Cluster")
#: The format: the one that every version of Prometheus reads. (redis_exporter's quantiles, from 0 to 100, are invalid
#: in OpenMetrics.)
CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"

Fields = dict[str, Any]


def steps(engine: Engine, faults: Faults | None = None) -> Iterator[bytes]:
    """The text in pieces. With ``faults``, a fault costs only the rest of its group, because alerts need the others."""
    last, unfinished = "", 0
    for group in _groups(engine):
        unfinished += 1
        with nullcontext() if faults is None else faults.contained("Collecting metrics"):
            for piece in chain.from_iterable(map(_pieces, group)):
                text = generate_latest(_Only(piece))
                yield text if piece.name != last else _without_head(text)
                last = piece.name
            unfinished -= 1
    yield generate_latest(_Only(_gauge("exporter_last_scrape_error", "1 if metrics are missing.", bool(unfinished))))


class _Only(Collector):
    """A registry of one family alone."""

    def __init__(self, family: Metric) -> None:
        self._family = family

    def collect(self) -> Iterable[Metric]:
        return (self._family,)


def _pieces(family: Metric) -> Iterator[Metric]:
    samples = family.samples
    for start in range(0, len(samples), PIECE):
        piece = Metric(family.name, family.documentation, family.type)
        piece.samples = list(map(_in_utf8, samples[start : start + PIECE]))
        yield piece


def _in_utf8(sample: Sample) -> Sample:
    """Labels may be users' text, whose invalid bytes are shown as ``\\xNN``."""
    if all(map(str.isascii, sample.labels.values())):
        return sample
    labels = {name: to_bytes(text).decode("utf-8", "backslashreplace") for name, text in sample.labels.items()}
    return sample._replace(labels=labels)


def _without_head(text: bytes) -> bytes:
    """A family's samples without its HELP and TYPE lines."""
    return b"".join(line for line in text.splitlines(keepends=True) if not line.startswith(b"#"))


def families(engine: Engine) -> Iterator[Metric]:
    """All metric families, collected lazily. A long one may come in parts."""
    return chain.from_iterable(_groups(engine))


def _groups(engine: Engine) -> Iterator[Iterator[Metric]]:
    """Generators of families, which must be run in this order."""
    facts = engine.world.facts()
    known: Fields = {}
    for title in _PLAIN:
        yield _section(engine, title, facts, known)
    yield from (_identity(known), _replicas(known), _keyspace(engine, facts))
    for collect in (_commands, _durations, _quorum_waits, _errors, _refusals, _cluster, _standing, _observed, _node):
        yield collect(engine)


def _section(engine: Engine, title: str, facts: Facts, known: Fields) -> Iterator[Metric]:
    """The numbers of a section of INFO. All its fields are added to ``known``."""
    fields = dict(SECTIONS[title](engine.context, facts))
    known |= fields
    yield from plain(fields)


def _node(engine: Engine) -> Iterator[Metric]:
    yield _gauge("up", "Whether the node is up.", 1)
    yield _gauge("config_maxclients", "The option maxclients.", engine.config.maxclients)
    yield _gauge("config_maxmemory", "The option maxmemory, in bytes.", engine.config.maxmemory)


def plain(fields: Fields) -> Iterator[Metric]:
    """The metrics that are single numbers."""
    for field, shown in fields.items():
        counts = field in COUNTERS
        name = COUNTERS.get(field) or GAUGES.get(field)
        if name is not None and (value := number(shown)) is not None:
            family = _counter if counts else _gauge
            yield family(name, f"The field {field} of INFO.", value)


def number(shown: Any) -> float | None:
    """A number as INFO shows it, or a state. None for any other text."""
    try:
        return WORDS[shown] if shown in WORDS else float(str(shown).removesuffix("%"))
    except ValueError:
        return None


def pairs(shown: str) -> dict[str, str]:
    """``{"keys": "1", ...}`` of ``keys=1,...``. A value ends at a comma, which an announced address may contain."""
    return dict(pair.split("=", 1) for pair in shown.split(",") if "=" in pair)


def _gauge(name: str, doc: str, value: float) -> Metric:
    return GaugeMetricFamily(f"redis_{name}", doc, value=value)


def _counter(name: str, doc: str, value: float) -> Metric:
    return CounterMetricFamily(f"redis_{name}", doc, value=value)


def _identity(fields: Fields) -> Iterator[Metric]:
    started = int(fields["server_time_usec"]) // 10**6 - int(fields["uptime_in_seconds"])
    yield _gauge("start_time_seconds", "When the node was started, in Unix seconds.", started)
    yield _gauge("latest_fork_seconds", "Duration of the last fork.", fields["latest_fork_usec"] / 1e6)
    info = GaugeMetricFamily("redis_instance_info", "Information about the node, in labels.", labels=INSTANCE)
    info.add_metric([str(fields[name]) for name in INSTANCE], 1)
    yield info


def _replicas(fields: Fields) -> Iterator[Metric]:
    """The replicas of a primary, and the primary of a replica."""
    labels = ("slave_ip", "slave_port", "slave_state")
    offset = GaugeMetricFamily(
        "redis_connected_slave_offset_bytes", "Offset acknowledged by the replica.", labels=labels
    )
    lag = GaugeMetricFamily(
        "redis_connected_slave_lag_seconds", "Seconds since the replica's last acknowledgement.", labels=labels
    )
    for field, shown in fields.items():
        if field.startswith("slave") and field[5:].isdigit():
            found = pairs(shown)
            which = (found["ip"], found["port"], found["state"])
            offset.add_metric(which, float(found["offset"]))
            lag.add_metric(which, float(found["lag"]))
    yield from (offset, lag)
    if fields["role"] != "slave":
        return
    primary = (str(fields["master_host"]), str(fields["master_port"]))
    read_only = str(fields["slave_read_only"])
    info = GaugeMetricFamily(
        "redis_slave_info",
        "Information about this replica, in labels.",
        labels=("master_host", "master_port", "read_only"),
    )
    info.add_metric((*primary, read_only), 1)
    yield info
    numbers = {
        "master_link_up": float(fields["master_link_status"] == "up"),
        "master_last_io_seconds_ago": fields["master_last_io_seconds_ago"],
        "master_sync_in_progress": fields["master_sync_in_progress"],
        "slave_repl_offset": fields["slave_repl_offset"],
    }
    for name, value in numbers.items():
        of_link = GaugeMetricFamily(
            f"redis_{name}", "Status of the link to the primary.", labels=("master_host", "master_port")
        )
        of_link.add_metric(primary, value)
        yield of_link


_OF_DATABASE: Final = (
    ("keys", "db_keys", "Keys in the database.", 1.0),
    ("expires", "db_keys_expiring", "Keys with an expiry.", 1.0),
    ("avg_ttl", "db_avg_ttl_seconds", "Average TTL of keys with an expiry.", 0.001),
    ("subexpiry", "db_keys_with_expiring_items", "Hashes with fields that expire.", 1.0),
)


def _keyspace(engine: Engine, facts: Facts) -> Iterator[Metric]:
    fields: Fields = dict(SECTIONS["Keyspace"](engine.context, facts))
    for field, name, doc, scale in _OF_DATABASE:
        family = GaugeMetricFamily(f"redis_{name}", doc, labels=("db",))
        for database, shown in fields.items():
            family.add_metric((database,), float(pairs(shown)[field]) * scale)
        yield family


def _commands(engine: Engine) -> Iterator[Metric]:
    used = [(name, stats) for name, stats in engine.statistics.stats.by_command.items() if _was_sent(stats)]
    for name, doc in (
        ("commands_total", "Calls of a command."),
        ("commands_duration_seconds_total", "Total time spent in the command."),
        ("commands_rejected_calls_total", "Calls rejected before execution."),
        ("commands_failed_calls_total", "Calls that ended with an error."),
    ):
        family = CounterMetricFamily(f"redis_{name}", doc, labels=("cmd",))
        for command, stats in used:
            family.add_metric((command,), _OF_COMMAND[name](stats))
        yield family


_OF_COMMAND: Final = {
    "commands_total": lambda stats: stats.calls,
    "commands_duration_seconds_total": lambda stats: stats.microseconds / 1e6,
    "commands_rejected_calls_total": lambda stats: stats.rejected,
    "commands_failed_calls_total": lambda stats: stats.failed,
}


def _was_sent(stats: Any) -> bool:
    return bool(stats.calls or stats.rejected or stats.failed)


def _durations(engine: Engine) -> Iterator[Metric]:
    """As LATENCY HISTOGRAM and INFO latencystats show them, in microseconds; a few commands at a time."""
    timed = [(name, stats) for name, stats in engine.statistics.stats.by_command.items() if stats.durations]
    for start in range(0, len(timed), COMMANDS):
        histogram = HistogramMetricFamily(
            "redis_commands_latencies_usec", "Command latency histogram.", labels=("cmd",)
        )
        for name, stats in timed[start : start + COMMANDS]:
            durations = stats.durations
            buckets = [(str(float(most)), float(passed)) for most, passed in durations.cumulative()]
            buckets.append(("+Inf", float(durations.calls)))
            histogram.add_metric((name,), buckets, sum_value=stats.microseconds)
        yield histogram
    wanted = engine.config.latency_tracking_info_percentiles
    for start in range(0, len(timed), COMMANDS):
        summary = SummaryMetricFamily("redis_latency_percentiles_usec", "Command latency percentiles.", labels=("cmd",))
        for name, stats in timed[start : start + COMMANDS]:
            if not stats.durations:  # CONFIG RESETSTAT has come between two steps.
                continue
            for share, found in zip(wanted, stats.durations.percentiles(wanted) if wanted else (), strict=True):
                summary.add_sample("redis_latency_percentiles_usec", {"cmd": name, "quantile": f"{share:g}"}, found)
            summary.add_metric((name,), stats.durations.calls, stats.microseconds)
        yield summary


def _quorum_waits(engine: Engine) -> Iterator[Metric]:
    waits = engine.statistics.stats.quorum_waits
    buckets = list(zip([*map(str, BOUNDS), "+Inf"], accumulate(waits.counts), strict=True))
    doc = "How long replies were held under durability quorum."
    yield HistogramMetricFamily("redis_quorum_wait_seconds", doc, buckets=buckets, sum_value=sum(waits.seconds))


def _refusals(engine: Engine) -> Iterator[Metric]:
    family = GaugeMetricFamily(
        "redis_refusing", "1 while the node refuses requests for this reason.", labels=("reason",)
    )
    for reason, applies in refusals(engine).items():
        family.add_metric((reason,), applies)
    yield family
    if engine.readiness.busy is not None and (script := engine.scripts.running) is not None:
        family = GaugeMetricFamily(
            "redis_busy_script_seconds", "For how long a busy script has run.", labels=("script",)
        )
        family.add_metric((script.name,), engine.time.stopwatch() - script.started)
        yield family


def _errors(engine: Engine) -> Iterator[Metric]:
    family = CounterMetricFamily("redis_errors_total", "Error replies by their code.", labels=("err",))
    # An alert sees an increase only in a series that has existed before.
    for code, count in sorted({"OOM": 0, "LOADING": 0, "MASTERDOWN": 0, **engine.statistics.stats.errors}.items()):
        family.add_metric((code,), count)
    yield family


def _cluster(engine: Engine) -> Iterator[Metric]:
    port = engine.sharding.cluster
    if port is None:
        return
    machine = port.machine
    text = describe.info_text(machine.view, machine.messages_sent(), machine.messages_received(), port.links_exceeded())
    for line in text.splitlines():
        field, shown = line.split(":", 1)
        doc = f"The field {field} of CLUSTER INFO."
        name, value = COUNTERS.get(field), number(shown)
        if value is None:
            continue
        if name is None:  # Fields such as cluster_stats_messages_auth-req_sent are no valid names of metrics.
            yield _gauge(field.replace("-", "_"), doc, value)
        else:
            yield _counter(name, doc, value)


def _standing(engine: Engine) -> Iterator[Metric]:
    for reading in list(readings(engine)):  # The state may change between two steps.
        labels, doc = STANDING[reading.name]
        family = GaugeMetricFamily(f"redis_{reading.name}", doc, labels=labels)
        family.add_metric(reading.labels, reading.value)
        yield family


def _observed(engine: Engine) -> Iterator[Metric]:
    """The latency monitor and the slow log."""
    last = GaugeMetricFamily(
        "redis_latency_spike_last", "Time of the event's last latency spike.", labels=("event_name",)
    )
    took = GaugeMetricFamily(
        "redis_latency_spike_duration_seconds", "Duration of the event's last latency spike.", labels=("event_name",)
    )
    for event, at, milliseconds, _ in engine.statistics.instruments.latency.latest():
        last.add_metric((event,), at)
        took.add_metric((event,), milliseconds / 1e3)
    yield from (last, took)
    slow_log = engine.statistics.instruments.slow_log
    newest = slow_log.newest(1)
    yield _gauge("slowlog_length", "Entries in the slow log.", len(slow_log))
    yield _gauge("slowlog_last_id", "ID of the last slow log entry.", newest[0].id if newest else 0)
    took_last = newest[0].amount / 1e6 if newest else 0.0
    yield _gauge("last_slow_execution_duration_seconds", "Duration of the last slow command.", took_last)
    for kind, log in engine.statistics.command_logs.items():
        name = f"commandlog_{kind.decode().replace('-', '_')}_length"
        yield _gauge(name, "Entries in each COMMANDLOG log.", len(log))
