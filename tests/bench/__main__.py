"""``python -m tests.bench``: shardkv-node and redis-server side by side, checked against the budget.

By default all tables are measured (``--help`` lists them). ``--quick`` measures only throughput unless another table is
selected.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Sequence
from typing import Final

from tests.support.production import Production

from . import (
    applications,
    arguments,
    beside,
    beside_fakeredis,
    bulk,
    cache_types,
    clustered,
    conditions,
    costs,
    durable,
    endpoint,
    eviction,
    fixtures,
    large_data,
    large_values,
    logged,
    memory,
    mixed_load,
    modules,
    production,
    replicated,
    rest,
    restarts,
    retention,
    scripts,
    search,
    search_scale,
    settings,
    shards,
    sizing,
    small_keys,
    snapshots,
    stalls,
    steady,
    sweep,
    threads,
    transactions,
    vectors,
    watching,
)
from .budget import LEAST, missed
from .measure import Plan, side_by_side
from .report import as_json, as_markdown, as_table
from .workloads import QUICK, WORKLOADS

# Requests per run by pipeline depth: about a second for redis-server.
THOROUGH = {1: 100_000, 16: 800_000}
BRIEF = {1: 30_000, 16: 240_000}


def _mixed_load(chosen: argparse.Namespace) -> list[str]:
    rows = mixed_load.compare(0.2 if chosen.quick else 1.0, _progress, chosen.cases)
    print(f"\n{mixed_load.as_table(rows)}")
    return mixed_load.missed(rows)


def _small_keys(chosen: argparse.Namespace) -> list[str]:
    rows = small_keys.compare(0.2 if chosen.quick else 1.0, _progress, chosen.cases)
    print(f"\n{small_keys.as_table(rows)}")
    return small_keys.missed(rows)


def _with_replicas(chosen: argparse.Namespace) -> list[str]:
    rounds, scale = chosen.rounds or (1 if chosen.quick else 3), 0.3 if chosen.quick or chosen.short else 1.0
    found = applications.compare_replicated(rounds, scale, _progress, chosen.cases)
    print(f"\n{applications.replicated_table(found)}")
    return applications.missed_replicated(found)


def _in_production(chosen: argparse.Namespace) -> list[str]:
    rounds, scale = chosen.rounds or (1 if chosen.quick else 3), 0.3 if chosen.quick or chosen.short else 1.0
    found = applications.compare_in_production(rounds, scale, _progress, chosen.cases)
    print(f"\n{applications.replicated_table(found)}")
    return applications.missed_replicated(found, in_production=True)


def _production(chosen: argparse.Namespace) -> list[str]:
    rows = production.compare(_plan(chosen), _progress, chosen.cases)
    print(f"\n{production.as_table(rows)}")
    return production.missed(rows)


def _applications(chosen: argparse.Namespace) -> list[str]:
    rounds, scale = chosen.rounds or (1 if chosen.quick else 3), 0.3 if chosen.quick or chosen.short else 1.0
    rows = applications.compare(rounds, scale, _progress, chosen.cases)
    print(f"\n{applications.as_table(rows)}")
    return applications.missed(rows)


def _endpoint(chosen: argparse.Namespace) -> list[str]:
    rows = endpoint.compare(_plan(chosen), 0.3 if chosen.quick or chosen.short else 1.0, _progress, chosen.cases)
    print(f"\n{endpoint.as_table(*rows)}")
    return endpoint.missed(*rows)


def _logged(chosen: argparse.Namespace) -> list[str]:
    with_log = logged.compare(_plan(chosen), _progress)
    print(f"\n{logged.as_table(with_log)}")
    return logged.missed(with_log)


def _conditions(chosen: argparse.Namespace) -> list[str]:
    rows = conditions.compare(_plan(chosen), _progress)
    print(f"\n{conditions.as_table(rows)}")
    return conditions.missed(rows)


def _large_values(chosen: argparse.Namespace) -> list[str]:
    rows = large_values.compare(_plan(chosen), _progress)
    print(f"\n{conditions.as_table(rows)}")
    return large_values.missed(rows)


def _sweep(chosen: argparse.Namespace) -> list[str]:
    swept = sweep.measure(chosen.rounds or (1 if chosen.quick else 3), _progress, chosen.cases)
    if not swept:
        return [f"no request of --sweep matches {chosen.cases!r}"]
    print(f"\n{sweep.as_table(swept)}")
    return sweep.missed(swept)


def _settings(chosen: argparse.Namespace) -> list[str]:
    found = settings.measure(chosen.rounds or (1 if chosen.quick else 3), _progress, chosen.cases)
    print(f"\n{settings.as_table(found)}")
    return settings.missed(found)


def _threads(chosen: argparse.Namespace) -> list[str]:
    rows = threads.compare(_plan(chosen), _progress)
    print(f"\n{threads.as_table(rows)}")
    return threads.missed(rows)


def _replicated(chosen: argparse.Namespace) -> list[str]:
    followed = replicated.compare(_plan(chosen), _progress)
    syncs = replicated.full_syncs(replicated.KEYS // (10 if chosen.quick else 1), chosen.rounds or 1, _progress)
    print(f"\n{replicated.as_table(followed, syncs)}")
    return replicated.missed(followed, syncs)


def _durable(chosen: argparse.Namespace) -> list[str]:
    prices = durable.compare(_plan(chosen), _progress)
    print(f"\n{durable.as_table(prices)}")
    return durable.missed(prices)


def _snapshots(chosen: argparse.Namespace) -> list[str]:
    scale = 10 if chosen.quick else 1
    rounds = chosen.rounds or (1 if chosen.quick else 3)
    works = snapshots.compare(snapshots.KEYS // scale, rounds, _progress)
    works.append(snapshots.compare_logs(snapshots.KEYS // scale, rounds, _progress))
    works += snapshots.compare_marked_logs(snapshots.KEYS // scale, rounds, _progress)
    works += () if chosen.quick else snapshots.compare_large(snapshots.ELEMENTS, rounds, _progress)
    felt = snapshots.feel(snapshots.KEYS_IN_BACKGROUND // scale, _progress)
    print(f"\n{snapshots.as_table(works, felt)}")
    return snapshots.missed(works, felt)


def _scripts(chosen: argparse.Namespace) -> list[str]:
    scripted, each = scripts.compare(_plan(chosen), _progress), scripts.cache_bytes(_progress)
    print(f"\n{scripts.as_table(scripted, each)}")
    return scripts.missed(scripted, each)


def _bulk(chosen: argparse.Namespace) -> list[str]:
    rows = bulk.compare(chosen.rounds or (1 if chosen.quick else 5), _progress)
    print(f"\n{bulk.as_table(rows)}")
    return bulk.missed(rows)


def _memory(chosen: argparse.Namespace) -> list[str]:
    grown = memory.compare(memory.data(0.1 if chosen.quick else 1.0), _progress, chosen.beside or ())
    print(f"\n{memory.as_table(grown)}")
    return memory.missed(grown)


def _costs(chosen: argparse.Namespace) -> list[str]:
    with Production() as cluster:
        rows = costs.measure(costs.SIZES[:2] if chosen.quick else costs.SIZES, _progress, cluster)
    print(f"\n{costs.as_table(rows)}")
    return costs.missed(rows)


def _arguments(chosen: argparse.Namespace) -> list[str]:
    rows = arguments.measure((100, 1_000) if chosen.quick else arguments.COUNTS, _progress)
    print(f"\n{arguments.as_table(rows)}")
    return arguments.missed(rows)


def _sizing(chosen: argparse.Namespace) -> list[str]:
    found = sizing.measure(sizing.LIMIT // (5 if chosen.quick else 1), _progress)
    print(f"\n{sizing.as_table(found)}")
    return sizing.missed(found)


def _cache_types(chosen: argparse.Namespace) -> list[str]:
    limit = cache_types.LIMIT // (10 if chosen.quick else 1)
    found = cache_types.measure(limit, chosen.cases, _progress)
    print(f"\n{cache_types.as_table(found, limit)}")
    return cache_types.missed(found, limit)


def _steady(chosen: argparse.Namespace) -> list[str]:
    nodes = steady.measure(steady.SECONDS // (10 if chosen.quick else 1), _progress)
    print(f"\n{steady.as_table(nodes)}")
    return steady.missed(nodes)


def _large_data(chosen: argparse.Namespace) -> list[str]:
    rows = large_data.compare(large_data.MEGABYTES // (10 if chosen.quick else 4 if chosen.short else 1), _progress)
    print(f"\n{large_data.as_table(rows)}")
    return large_data.missed(rows)


def _restarts(chosen: argparse.Namespace) -> list[str]:
    outcome = restarts.measure(large_data.MEGABYTES // (10 if chosen.quick else 1), _progress)
    print(f"\n{restarts.as_text(outcome)}")
    return restarts.missed(outcome)


def _stalls(chosen: argparse.Namespace) -> list[str]:
    scale = 10 if chosen.quick else 1
    waits = stalls.measure(stalls.cases(stalls.ELEMENTS // scale, stalls.KEYS // scale), _progress)
    print(f"\n{stalls.as_table(waits)}")
    return stalls.missed(waits)


def _eviction(chosen: argparse.Namespace) -> list[str]:
    scale = 10 if chosen.quick else 1
    hits, full = eviction.hit_rates(scale, _progress), eviction.fullness(scale // 5 or 1, _progress)
    costs_of_it = eviction.prices(_plan(chosen), _progress)
    print(f"\n{eviction.as_table(hits, full, costs_of_it)}")
    return eviction.missed(hits, full, costs_of_it)


def _shards(chosen: argparse.Namespace) -> list[str]:
    ratios = shards.measure(100 if chosen.quick else 500, _progress)
    print(f"\n{shards.as_table(ratios)}")
    return shards.missed(ratios)


def _transactions(chosen: argparse.Namespace) -> list[str]:
    rows = [transactions.measure(count, 5000 if chosen.quick else 20_000, _progress) for count in (3, 6, 12)]
    print(f"\n{transactions.as_table(rows)}")
    return transactions.missed(rows)


def _clustered(chosen: argparse.Namespace) -> list[str]:
    rounds = chosen.rounds or (1 if chosen.quick else 3)
    plan = _plan(chosen)
    pairs = [
        *clustered.throughput(plan, _progress),
        *clustered.forwarded(plan, _progress),
        *clustered.reshard(rounds, _progress),
    ]
    pairs.append(clustered.rebalance(_progress))
    whole, waited = clustered.atomic(rounds, _progress)
    print(f"\n{clustered.as_table([*pairs, whole], waited)}")
    return clustered.missed([*pairs, whole], waited)


def _rest(chosen: argparse.Namespace) -> list[str]:
    shares = rest.compare(15 if chosen.quick else 60)
    print(f"\n{rest.as_table(shares)}")
    return rest.missed(shares)


def _vectors(chosen: argparse.Namespace) -> list[str]:
    rows = vectors.compare(vectors.ELEMENTS // (10 if chosen.quick else 1), _progress)
    print(f"\n{vectors.as_table(rows)}")
    return vectors.missed(rows)


def _modules(chosen: argparse.Namespace) -> list[str]:
    cases = modules.cases(chosen.cases)
    if not cases:
        return [f"no case of --modules matches {chosen.cases!r}"]
    rows = modules.compare(cases, chosen.rounds or (1 if chosen.quick else 3), 10 if chosen.quick else 1, _progress)
    print(f"\n{modules.as_table(rows)}")
    return modules.missed(rows)


def _retention(chosen: argparse.Namespace) -> list[str]:
    result = retention.measure(retention.SERIES // (10 if chosen.quick else 1), _progress)
    print(f"\n{retention.as_text(result)}")
    return retention.missed(result)


def _search(chosen: argparse.Namespace) -> list[str]:
    rows = search.compare(search.DOCUMENTS // (10 if chosen.quick else 1), chosen.rounds or 5, _progress)
    print(f"\n{modules.as_table(rows)}")
    return modules.missed(rows)


def _search_scale(chosen: argparse.Namespace) -> list[str]:
    rows = search_scale.measure(search_scale.DOCUMENTS // (10 if chosen.quick else 1), _progress)
    print(f"\n{search_scale.as_table(rows)}")
    return search_scale.missed(rows)


def _fixtures(chosen: argparse.Namespace) -> list[str]:
    waits = fixtures.measure(_progress)
    print(f"\n{fixtures.as_table(waits)}")
    rows = beside_fakeredis.measure(chosen.rounds or (1 if chosen.quick else 3), _progress)
    print(f"\n{beside_fakeredis.as_table(rows)}")
    return fixtures.missed(waits) + beside_fakeredis.missed(rows)


def _watching(chosen: argparse.Namespace) -> list[str]:
    works = watching.measure(_progress)
    print(f"\n{watching.as_table(works)}")
    return watching.missed(works)


#: The tables other than throughput. Each function measures, prints and returns the missed targets.
TABLES: Final[dict[str, tuple[str, Callable[[argparse.Namespace], list[str]]]]] = {
    "mixed-load": ("a million small keys: CPU, memory and latency, also while saving and evicting", _mixed_load),
    "small-keys": ("CPU and memory of 14 kinds of small collections in use", _small_keys),
    "with-replicas": ("CPU per job of the applications on a primary and two replicas", _with_replicas),
    "in-production": ("the same in the manual's production configuration", _in_production),
    "production": ("CPU beside Redis 8.8 with ACL rules, TLS, caching, events and scripts", _production),
    "applications": ("CPU per job of BullMQ, Celery, RQ and others; their rate on three shards", _applications),
    "endpoint": ("the same jobs on one shard with endpoint ports; relaying beside HAProxy", _endpoint),
    "sweep": ("CPU for a request of each of 160 kinds", _sweep),
    "settings": ("the same in scripts, in MULTI, on a replica, with large arguments, beside idle things", _settings),
    "conditions": ("with an AOF, a replica, a memory limit, expiry, large values, many clients", _conditions),
    "large-values": ("SET and GET of 100 KB to 1 MB in pipelines", _large_values),
    "threads": ("io-threads 1, 2 and 4 beside Valkey 9.1, by CPU time per thread", _threads),
    "logged": ("the cost of an AOF with everysec for SET", _logged),
    "replicated": ("the cost of a replica for SET, and full sync", _replicated),
    "durable": ("the cost of durability quorum for SET", _durable),
    "snapshots": ("saving, loading, and client latency during BGSAVE", _snapshots),
    "large-data": ("BGSAVE, full syncs and a restart with a gigabyte, under writes, beside Redis 8.8", _large_data),
    "restarts": ("a rolling restart of the production configuration with a gigabyte, under writes", _restarts),
    "scripts": ("EVALSHA of a GET, of ten INCRs and of a loop", _scripts),
    "bulk": ("very many commands in one script and in one transaction", _bulk),
    "memory": ("growth of resident memory for the same data", _memory),
    "eviction": ("hit rates, memory at its limit, and what a limit costs SET", _eviction),
    "costs": ("time per operation as the data grow to a million, in the production configuration", _costs),
    "arguments": ("time per argument in requests with 1,000 and 10,000", _arguments),
    "sizing": ("memory and disk of a full cache, as multiples of maxmemory", _sizing),
    "cache-types": ("resident memory of a full cache of each type, whose values change in size", _cache_types),
    "steady": ("resident memory of the production configuration during half an hour; only on request", _steady),
    "stalls": ("client latency during mass deletion and expiry", _stalls),
    "rest": ("CPU time of a node and of a cluster that no client uses", _rest),
    "vectors": ("vector sets: CPU time of VADD and VSIM, and recall", _vectors),
    "modules": ("the built-in modules beside Redis Stack (SHARDKV_REDIS_STACK): CPU time and memory", _modules),
    "retention": ("time series: memory and waits during ten million TS.ADD with a retention period", _retention),
    "search": ("100,000 documents beside Redis Stack: indexing, thirteen queries, memory", _search),
    "search-scale": ("a million small documents: growth of costs, waits of other clients", _search_scale),
    "fixtures": ("how long tests wait for a client, a node and a cluster; CPU beside fakeredis", _fixtures),
    "watching": ("what the dashboard and a scrape of the metrics cost a node", _watching),
    "transactions": ("an EXEC over two shards beside a forwarded request", _transactions),
    "shards": ("the endpoint port of three shards: pipelines in order, and BullMQ with a hash tag", _shards),
    "cluster": ("two nodes beside one redis-server, and how fast slots move", _clustered),
}


def main(words: Sequence[str] | None = None) -> int:
    """Measures and prints; returns 1 when a target is missed."""
    names = [workload.name for workload in WORKLOADS]
    parser = argparse.ArgumentParser(prog="python -m tests.bench", description=__doc__)
    parser.add_argument("--quick", action="store_true", help="few tests, one round, short runs: a first impression")
    parser.add_argument("--speed", action="store_true", help="throughput and CPU, by redis-benchmark")
    for name, (about, _) in TABLES.items():
        parser.add_argument(f"--{name}", dest=name, action="store_true", help=about)
    parser.add_argument(
        "--beside",
        type=beside.server_kind,
        action="append",
        metavar="FILE",
        help=f"one more server for --speed or --memory: its program, or {' or '.join(beside.NAMED)}",
    )
    parser.add_argument("--short", action="store_true", help="the short runs of --quick, but all tests and rounds")
    parser.add_argument("--rounds", type=int, help="runs of each test, of which the median counts (3; quick: 1)")
    parser.add_argument("--depth", type=int, action="append", choices=sorted(THOROUGH), help="only this pipeline depth")
    parser.add_argument("--tests", type=lambda text: text.split(","), help=f"only these, of {','.join(names)}")
    parser.add_argument(
        "--cases",
        default="",
        help="part of a row's name; with --modules also a file of module_cases; with --sweep: commands, by commas; "
        "with --settings: commands and settings",
    )
    parser.add_argument("--pin", action="store_true", help="servers on core 0, redis-benchmark on core 1")
    form = parser.add_mutually_exclusive_group()
    form.add_argument("--json", action="store_true", help="print JSON")
    form.add_argument("--markdown", action="store_true", help="print the README's table")
    parser.add_argument("--report-only", action="store_true", help="exit with 0 even if a target is missed")
    chosen = parser.parse_args(words)
    if unknown := sorted(set(chosen.tests or ()) - set(names)):
        parser.error(f"no such test: {', '.join(unknown)}")

    chosen.speed |= bool(chosen.beside) and not chosen.memory
    asked = {name for name in TABLES if getattr(chosen, name)}
    everything = not (chosen.speed or asked)
    complaints = _speed(chosen, names) if chosen.speed or everything else []
    for name, (_, measure) in TABLES.items():
        if name in asked or (everything and not _about_speed(chosen) and name != "steady"):
            complaints += measure(chosen)
    for complaint in complaints:
        print(f"missed: {complaint}", file=sys.stderr)
    return 1 if complaints and not chosen.report_only else 0


def _about_speed(chosen: argparse.Namespace) -> bool:
    """Whether any selected option concerns throughput."""
    return bool(chosen.quick or chosen.tests or chosen.depth or chosen.json or chosen.markdown)


def _speed(chosen: argparse.Namespace, names: Sequence[str]) -> list[str]:
    """Measures and prints throughput, and returns the missed targets."""
    wanted = chosen.tests or (QUICK if chosen.quick else names)
    workloads = [workload for workload in WORKLOADS if workload.name in wanted]
    if chosen.beside:
        results = beside.compare(chosen.beside, workloads, _plan(chosen), _progress)
        print((beside.as_json if chosen.json else beside.as_markdown)(results))
        return beside.missed(results)
    rows, skipped = side_by_side(workloads, _plan(chosen), LEAST, _progress)
    complaints = missed(rows)
    if chosen.json:
        print(as_json(rows, skipped, complaints))
    else:
        print((as_markdown if chosen.markdown else as_table)(rows, skipped))
    return complaints


def _plan(chosen: argparse.Namespace) -> Plan:
    """How much to measure."""
    requests = BRIEF if chosen.quick or chosen.short else THOROUGH
    return Plan(
        rounds=chosen.rounds or (1 if chosen.quick else 3),
        requests={depth: count for depth, count in requests.items() if depth in (chosen.depth or requests)},
        pin=chosen.pin,
    )


def _progress(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
