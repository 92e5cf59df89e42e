"""``python -m tests.bench`` measures the chosen tables, or all of them, and fails if a figure has become worse.

Each table is a function that yields figures. ``figures.py`` explains how goals differ from limits.
"""

import argparse
import json
import os
import platform
import re
import sys
import time
import traceback
from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict
from pathlib import Path
from pkgutil import resolve_name
from typing import Final

from .figures import Figure, as_markdown, cells
from .measure import Plan
from .speed import NAMED, server_kind
from .workloads import BY_NAME

#: The function of each table is ``figures`` in the file of the same name, unless the entry names another one.
TABLES: Final = {
    "speed": "throughput and CPU time of redis-benchmark's tests",
    "mixed-load": "a million small keys: CPU, memory and latency, also while saving and evicting",
    "small-keys": "CPU and memory of 14 kinds of small collections in use",
    "applications": "CPU per job of BullMQ, Celery, RQ and others; their rate on three shards",
    "with-replicas": "applications:with_replicas: CPU per job on a primary and two replicas",
    "in-production": "applications:in_production: the same in the manual's production configuration",
    "production": "CPU beside Redis 8.8 with ACL rules, TLS, caching, events and scripts",
    "endpoint": "the jobs on one shard with endpoint ports; relaying beside HAProxy",
    "sweep": "CPU for a request of each of 160 kinds",
    "settings": "the same in scripts, in MULTI, on a replica, with large arguments, beside idle things",
    "conditions": "with an AOF, a replica, a memory limit, expiry, large values, many clients",
    "large-values": "conditions:large_values: SET and GET of 100 KB to 1 MB in pipelines",
    "threads": "io-threads 1, 2 and 4 beside Valkey 9.1, by CPU time per thread",
    "logged": "writes:logged: the cost of an AOF with everysec for SET",
    "replicated": "writes:replicated: the cost of a replica for SET, and full sync",
    "durable": "writes:durable: the cost of durability quorum for SET",
    "safe-writes": "CPU of SET with quorum on three shards, beside Redis 8.8 with and without WAIT",
    "synced-writes": "requests a second with appendfsync always, beside Redis 8.8 and Valkey 9.1",
    "waitaof": "the latency of WAITAOF on an idle cluster in the production configuration",
    "deadlines": "whether a quiet node ends blocked requests, pauses and idle clients on time",
    "snapshots": "saving, loading, and client latency during BGSAVE",
    "large-data": "BGSAVE, full syncs and a restart with a gigabyte, under writes, beside Redis 8.8",
    "restarts": "a rolling restart and check --data in the production configuration with a gigabyte, under writes",
    "history": "CPU of SET with the AOF's history; waits of a client during backup --at of a gigabyte",
    "migration": "moving a third of a gigabyte to another shard, under writes, beside Redis 8.8",
    "live-import": "importing two million keys from Redis 8.8 beside REPLICAOF; RESTORE and DUMP beside Redis",
    "short-timeout": "failovers with a node timeout of 500 ms, a gigabyte, rewrites and slow requests (ten minutes)",
    "scripts": "EVALSHA of a GET, of ten INCRs and of a loop",
    "bulk": "very many commands in one script and in one transaction",
    "memory": "growth of resident memory for the same data",
    "eviction": "hit rates, memory at its limit, and what a limit costs SET",
    "eviction-policies": "each policy's hit rate and CPU time, with all, few and none of the keys evictable",
    "costs": "time per operation as the data grow to a million, in the production configuration",
    "arguments": "time per argument in requests with 1,000 and 10,000",
    "sizing": "memory and disk of a full cache, as multiples of maxmemory",
    "cache-types": "resident memory of a full cache of each type, whose values change in size",
    "copied-pages": "memory that a snapshot of each type copies although no client writes",
    "steady": "resident memory of the production configuration during half an hour; only on request",
    "stalls": "client latency during mass deletion and expiry",
    "rest": "CPU time of a node and of a cluster that no client uses",
    "many-nodes": "CPU time of idle nodes, PUBLISH and CLUSTER SLOTS among 9 to 48 nodes, beside Redis 8.8",
    "production-cluster": "18 nodes in the production configuration form, lose a host, and are starved of CPU",
    "vectors": "vector sets: CPU time of VADD and VSIM, and recall",
    "modules": "the built-in modules beside Redis Stack (SHARDKV_REDIS_STACK): CPU time and memory",
    "expiring-members": "a million expiring set members beside a million expiring hash fields: CPU time and memory",
    "retention": "time series: memory and waits during ten million TS.ADD with a retention period",
    "search": "100,000 documents beside Redis Stack: indexing, thirteen queries, memory",
    "search-scale": "a million small documents: growth of costs, waits of other clients",
    "fixtures": "how long tests wait for a client, a node and a cluster; CPU beside fakeredis",
    "watching": "what the dashboard and a scrape of the metrics cost a node",
    "transactions": "an EXEC over two shards beside a forwarded request",
    "shards": "the endpoint port of three shards: pipelines in order, and BullMQ with a hash tag",
    "cluster": "clustered:figures: two nodes beside one redis-server, and how fast slots move",
}
#: Requests per run by pipeline depth. The first number takes redis-server about a second.
THOROUGH: Final = {1: 100_000, 16: 800_000}
BRIEF: Final = {1: 30_000, 16: 240_000}
_FUNCTION: Final = re.compile(r"(\w+:\w+): ")


def function_of(table: str) -> Callable[[Plan], Iterable[Figure]]:
    named = _FUNCTION.match(TABLES[table])
    return resolve_name(f"{__package__}." + (named[1] if named else f"{table.replace('-', '_')}:figures"))


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tests.bench", description=__doc__)
    add = parser.add_argument
    for name, about in TABLES.items():
        add(f"--{name}", dest="tables", action="append_const", const=name, help=_FUNCTION.sub("", about))
    add("--quick", action="store_true", help="one round with little data and no limits; alone: a part of --speed")
    add("--short", action="store_true", help="the short runs of --quick, but all tests and rounds")
    add("--rounds", type=int, help="runs of each test, of which the median counts (3; quick: 1)")
    add("--depth", type=int, action="append", choices=sorted(THOROUGH), help="only this pipeline depth")
    add("--tests", type=lambda text: text.split(","), default=[], help=f"only these of --speed: {','.join(BY_NAME)}")
    add("--cases", default="", help="part of a row's name; for --sweep and --settings: names, separated by commas")
    about = f"one more server for --speed or --memory: its program, or {' or '.join(NAMED)}"
    add("--beside", type=server_kind, action="append", default=[], metavar="FILE", help=about)
    add("--pin", action="store_true", help="servers on core 0, redis-benchmark on core 1")
    add("--json", action="store_true", help="print JSON")
    add("--markdown", action="store_true", help="print Markdown, which is the default")
    add("--goals", action="store_true", help="also exit with 1 if a goal is missed")
    add("--report-only", action="store_true", help="exit with 0 whatever the figures are")
    return parser


def _machine() -> str:
    model = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text()) or [platform.machine()]
    cores = len(os.sched_getaffinity(0))
    return f"{time.strftime('%Y-%m-%d')}, {model[0]}, {cores} cores, Python {platform.python_version()}"


def main(words: Sequence[str] | None = None) -> int:
    """Measure and print the tables, and return the exit status."""
    parser = _parser()
    chosen = parser.parse_args(words)
    if unknown := sorted(set(chosen.tests) - set(BY_NAME)):
        parser.error(f"no such test: {', '.join(unknown)}")
    short = chosen.quick or chosen.short
    requests = {depth: (BRIEF if short else THOROUGH)[depth] for depth in chosen.depth or THOROUGH}
    rounds = chosen.rounds or (1 if chosen.quick else 3)
    plan = Plan(rounds, requests, chosen.pin, chosen.quick, short, chosen.cases, chosen.tests, chosen.beside)
    only_speed = chosen.quick or chosen.tests or chosen.depth or chosen.beside or chosen.json or chosen.markdown
    found, complaints = {}, []
    for table in chosen.tables or (["speed"] if only_speed else [name for name in TABLES if name != "steady"]):
        figures = found[table] = []
        try:
            for figure in function_of(table)(plan):
                figures.append(figure)
                print(f"--{table}:", *filter(None, cells(table, figure)), sep="  ", file=sys.stderr, flush=True)
        except Exception as error:  # the other tables are still worth their time
            traceback.print_exc()
            complaints.append(f"failed: {table}: {error!r:.200}")
        failing = ("worse", "missed") if chosen.goals else ("worse",)
        complaints += [
            f"{each.verdict(table)}: {table}: {each.name}" for each in figures if each.verdict(table) in failing
        ]
        complaints += [f"nothing of --{table} matches {chosen.cases!r}"] * (not figures)
        if not chosen.json:
            print(as_markdown(table, figures), end="\n\n", flush=True)
    summary = json.dumps({"machine": _machine(), "tables": found, "missed": complaints}, default=asdict, indent=2)
    print(summary if chosen.json else "\n".join([f"Measured on {_machine()}.", *complaints]))
    broken = any(each.startswith("failed") for each in complaints)
    return 1 if broken or (complaints and not (chosen.report_only or chosen.quick)) else 0


if __name__ == "__main__":
    sys.exit(main())
