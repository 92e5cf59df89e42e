"""redis-benchmark's tests on a node and several other servers in one run, with ratios to the best of them."""

from __future__ import annotations

import argparse
import json
import os
import shutil
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from typing import Final

from tests.support.oracle import Redis, Redis88, Valkey
from tests.support.processes import Node, Server

from .budget import cpu_mean, geometric_mean
from .measure import SETTINGS, Plan, Row, Sample, median, prepare, run
from .report import machine, sentence
from .workloads import Workload

#: Servers that ``--beside`` accepts by name; ``make tools`` installs them.
NAMED: Final[dict[str, type[Server]]] = {"redis-8.8": Redis88, "valkey-9.1": Valkey}
#: Goals beside the best server, by depth: the geometric means of throughput and of CPU, and the throughput of any test.
MEAN: Final = {1: 1.05, 16: 1.5}
LEAST: Final = {1: 0.85, 16: 1.0}


@dataclass(frozen=True, slots=True)
class Result:
    """The medians of one test at one depth: the node's, and the other servers' by name."""

    test: str
    depth: int
    ours: Sample
    others: dict[str, Sample]

    def beside(self, name: str | None = None) -> Row:
        """The comparison with one server. None: with the highest throughput and the least CPU time of any."""
        samples = list(self.others.values()) if name is None else [self.others[name]]
        best = Sample(max(sample.rps for sample in samples), min(sample.cpu_us for sample in samples))
        return Row(self.test, self.depth, self.ours, best)


def server_kind(program: str) -> type[Server]:
    """The server that an argument of ``--beside`` names."""
    if program in NAMED:
        return NAMED[program]
    if (path := shutil.which(program)) is None:
        raise argparse.ArgumentTypeError(f"{program} is neither an executable file nor one of {', '.join(NAMED)}")
    return type("Other", (Server,), {"program": (os.path.abspath(path),)})


def compare(
    kinds: Sequence[type[Server]], workloads: Sequence[Workload], plan: Plan, progress: Callable[[str], None]
) -> list[Result]:
    """Measure a node, redis-server and ``kinds``. Each test runs on all of them in a row, in rotating order."""
    kinds = [Node, Redis, *kinds]
    with ExitStack() as stack:
        servers = [stack.enter_context(kind(**SETTINGS)) for kind in kinds]
        if plan.pin:
            for server in servers:
                os.sched_setaffinity(server.pid, {0})
        names = _names(servers[1:])
        results = []
        for depth in plan.requests:
            taken: dict[tuple[Workload, Server], list[Sample]] = {}
            for turn in range(plan.rounds):
                progress(f"depth {depth}, round {turn + 1}")
                for server in servers:
                    prepare(server, workloads)
                for number, workload in enumerate(workloads):
                    first = (turn + number) % len(servers)
                    for server in servers[first:] + servers[:first]:
                        taken.setdefault((workload, server), []).append(run(server, workload, depth, plan))
            for workload in workloads:
                ours, *others = (median(taken[workload, server]) for server in servers)
                results.append(Result(workload.name, depth, ours, dict(zip(names, others, strict=True))))
        return results


def _names(servers: Sequence[Server]) -> list[str]:
    """Product and version from INFO; a repeated one is numbered."""
    names: list[str] = []
    for number, server in enumerate(servers, 1):
        with server.client() as client:
            info = client.must("INFO", "server")
        assert isinstance(info, bytes)
        fields = dict(line.split(":", 1) for line in info.decode().splitlines() if ":" in line)
        product = next(name for name in ("shardkv", "Valkey", "Redis") if f"{name.lower()}_version" in fields)
        name = f"{product} {fields[f'{product.lower()}_version']}"
        names.append(f"{name} ({number})" if name in names else name)
    return names


def missed(results: Sequence[Result]) -> list[str]:
    """One sentence for each goal that is missed. A mean is compared with the server that has the best mean."""
    complaints = []
    for depth, group in _by_depth(results).items():
        for what, mean_of in (("throughput", geometric_mean), ("CPU", cpu_mean)):
            mean, name = min((mean_of([result.beside(name) for result in group]), name) for name in group[0].others)
            if mean < MEAN[depth]:
                complaints.append(f"depth {depth}: {what} is {mean:.2f} beside {name}, the goal {MEAN[depth]}")
        complaints += [
            f"depth {depth}: {result.test} is at {ratio:.2f} of the best, the goal {LEAST[depth]}"
            for result in group
            if (ratio := result.beside().ratio) < LEAST[depth]
        ]
    return complaints


def _by_depth(results: Sequence[Result]) -> dict[int, list[Result]]:
    groups: dict[int, list[Result]] = {}
    for result in results:
        groups.setdefault(result.depth, []).append(result)
    return groups


def as_markdown(results: Sequence[Result]) -> str:
    """The geometric means beside each server, then each test beside its best server. More is better."""
    groups = _by_depth(results)
    depths = ["one in flight" if depth == 1 else f"pipeline of {depth}" for depth in groups]
    heading = "".join(f" {depth}: throughput | CPU |" for depth in depths) + "\n|---|" + "---:|---:|" * len(depths)

    def line(label: str, server: str | None = None, test: str | None = None) -> str:
        columns = ([r.beside(server) for r in group if test in (None, r.test)] for group in groups.values())
        return f"| {label} |" + "".join(f" {geometric_mean(rows):.2f} | {cpu_mean(rows):.2f} |" for rows in columns)

    return "\n".join(
        [
            f"| geometric mean, shardkv beside |{heading}",
            *(line(name, server=name) for name in results[0].others),
            line("the best of them in each test"),
            f"\n| shardkv beside the best server in |{heading}",
            *(line(test, test=test) for test in dict.fromkeys(result.test for result in results)),
            f"\nMeasured {sentence(machine())}.",
        ]
    )


def as_json(results: Sequence[Result]) -> str:
    """The absolute figures, for programs."""
    return json.dumps({"machine": machine(), "rows": list(map(asdict, results)), "missed": missed(results)}, indent=2)
