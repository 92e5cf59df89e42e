"""Cluster benchmarks: throughput of two nodes against one redis-server, a redis-cli reshard against Redis Cluster, and
atomic slot migration against Valkey. Each pair is measured in the same run.
"""

import itertools
import statistics
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any, Final

from shardkv.keyspace.slots import key_slot
from tests.support.oracle import Redis, Valkey
from tests.support.processes import Node, OptionValue, Server, wait_for
from tests.support.wire import Client

from .figures import Figure
from .measure import CLIENTS, KEYSPACE, RUN_LIMIT, SETTINGS, Plan, in_turns, info_field
from .pipelines import send

#: Throughput of two nodes of ours beside two of Redis Cluster, by pipeline depth; and beside one redis-server, which
#: has one core to itself where the nodes and redis-benchmark share two.
SHARE: Final = {1: 0.9, 16: 1.2}
SHARE_OF_ONE: Final = {1: 0.4, 16: 0.3}
#: Keys per second of a reshard, beside real Redis Cluster's.
RESHARD: Final = 0.5
#: The same where slots are empty, in slots per second: each waits for the disk, where Redis syncs nothing.
EMPTY: Final = 0.2
#: Of an atomic migration, beside Valkey's.
ATOMIC: Final = 0.2
#: Milliseconds that writes may wait for an atomic migration.
PAUSE_MS: Final = 100.0
#: Throughput of a forwarded GET relative to a direct one, by pipeline depth.
FORWARDED: Final = {1: 0.5, 16: 0.25}
TESTS: Final = ("set", "get")
_TAG: Final = "b"
_OPTIONS: Final[dict[str, OptionValue]] = SETTINGS | {"cluster_enabled": "yes", "cluster_node_timeout": 15_000}
_SLOTS: Final = 20  #: that are resharded
_KEYS: Final = 500  #: in each of them
_EMPTY_SLOTS: Final = 200
_ATOMIC_KEYS: Final = 20_000
_VALUE: Final = "x" * 100


@contextmanager
def cluster(kind: type[Server], count: int) -> Iterator[list[Server]]:
    """Primaries that share the slots evenly."""
    with ExitStack() as stack:
        nodes: list[Server] = [stack.enter_context(kind(**_OPTIONS)) for _ in range(count)]
        clients = [stack.enter_context(node.client()) for node in nodes]
        for number, client in enumerate(clients):
            client.must("CLUSTER", "SET-CONFIG-EPOCH", number + 1)
            first, last = 16384 * number // count, 16384 * (number + 1) // count - 1
            client.must("CLUSTER", "ADDSLOTSRANGE", first, last)
            if number:
                client.must("CLUSTER", "MEET", "127.0.0.1", nodes[0].port)
        wait_for(lambda: all(_is_whole(client, count) for client in clients), 60, "the cluster stands")
        yield nodes


def _is_whole(client: Client, count: int) -> bool:
    info = str(client("CLUSTER", "INFO"))
    return "cluster_state:ok" in info and f"cluster_size:{count}" in info and f"cluster_known_nodes:{count}" in info


def _id(node: Server) -> str:
    with node.client() as client:
        reply: Any = client.must("CLUSTER", "MYID")
    return str(reply.decode())


def _run(servers: Sequence[Server], depth: int, plan: Plan, words: Sequence[str]) -> float:
    """Throughput of any request, started on the first server.

    It is taken from all servers' counters, because in cluster mode redis-benchmark reads the clock only four times per
    second.
    """
    count = plan.requests[depth]
    command = ["redis-benchmark", "-p", str(servers[0].port), "-P", str(depth), "-c", str(CLIENTS)]
    command += ["-n", str(count * 100), "-r", str(KEYSPACE), "-q", *words]
    command += ["--cluster"] * (len(servers) > 1)
    _, before = _after(servers, 0)
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            began, first = _after(servers, before + count // 10)
            ended, last = _after(servers, first + count)
        finally:
            process.kill()
    return (last - first) / (ended - began)


def _after(servers: Sequence[Server], count: int) -> tuple[float, int]:
    """Wait until a number of requests have been served. Returns the time and the actual count."""
    limit = time.monotonic() + RUN_LIMIT
    while (served := sum(info_field(server, "total_commands_processed") for server in servers)) < count:
        if time.monotonic() > limit:
            raise TimeoutError(f"{served} requests were served in {RUN_LIMIT} s, not {count}")
        time.sleep(0.05)
    return time.monotonic(), served


def _reshard_once(nodes: list[Server], turn: int) -> float:
    first = (_SLOTS + _EMPTY_SLOTS) * turn
    slots = range(first, first + _SLOTS)
    with nodes[0].client() as client:
        for slot in slots:
            tag = next(name for name in map(str, itertools.count()) if key_slot(name.encode()) == slot)
            client.must("MSET", *(word for number in range(_KEYS) for word in (f"{{{tag}}}{number}", _VALUE)))
    return _reshard(nodes, _SLOTS)


def _reshard(nodes: list[Server], slots: int) -> float:
    """Seconds to move the given number of slots from the first node to the second."""
    ends = ["--cluster-from", _id(nodes[0]), "--cluster-to", _id(nodes[1]), "--cluster-slots", str(slots)]
    place = f"127.0.0.1:{nodes[0].port}"
    command = ["redis-cli", "--cluster", "reshard", place, *ends, "--cluster-yes"]
    started = time.monotonic()
    subprocess.run(command, capture_output=True, timeout=RUN_LIMIT, check=True)
    return time.monotonic() - started


def _migrate_once(source: Server, target: Server) -> float:
    slot = key_slot(b"b")
    with source.client() as client, target.client() as other:
        started = time.monotonic()
        client.must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", _id(target))
        wait_for(lambda: other("EXISTS", "{b}0") == 1, RUN_LIMIT, "the slot has moved")
        return _ATOMIC_KEYS / (time.monotonic() - started)


def _waits(nodes: Sequence[Server]) -> list[float]:
    """The write pauses reported in the sources' logs, in milliseconds."""
    lines = [line for node in nodes for line in node.log.splitlines() if "writes to its slots waited for" in line]
    return [float(line.split()[-2]) for line in lines]


def _throughput(plan: Plan) -> Iterator[Figure]:
    """SET and GET over two nodes, over two of Redis Cluster, and on one redis-server."""
    with cluster(Node, 2) as nodes, cluster(Redis, 2) as others, Redis(**SETTINGS) as alone:
        for depth, test in itertools.product(plan.requests, TESTS):
            measure = partial(_run, depth=depth, plan=plan, words=("-t", test))
            ours, two, one = in_turns(plan.rounds, measure, nodes, others, [alone])
            name = f"{test} on two nodes, depth {depth}, beside"
            yield Figure(f"{name} two redis-servers", "a second", ours, two, least=SHARE[depth])
            yield Figure(f"{name} one", "a second", ours, one, least=SHARE_OF_ONE[depth])


def _forwarded(plan: Plan) -> Iterator[Figure]:
    """GET forwarded by ``cluster-proxy``, compared with GET on the owner."""
    with cluster(Node, 2) as nodes:
        for node in nodes:
            with node.client() as client:
                client.must("CONFIG", "SET", "cluster-proxy", "yes")
        owner, other = nodes if key_slot(_TAG.encode()) < 8192 else reversed(nodes)
        for depth in plan.requests:
            measure = partial(_run, depth=depth, plan=plan, words=("get", f"{{{_TAG}}}__rand_int__"))
            rates = in_turns(plan.rounds, measure, [other], [owner])
            yield Figure(f"get, forwarded, depth {depth}, beside the owner", "a second", *rates, least=FORWARDED[depth])


def _resharding(kind: type[Server], rounds: int) -> tuple[float, float, float]:
    """Keys a second of ``redis-cli --cluster reshard``, its empty slots a second, and those of ``rebalance``."""
    with cluster(kind, 3) as nodes:
        runs = [(_reshard_once(nodes, turn), _reshard(nodes, _EMPTY_SLOTS)) for turn in range(rounds)]
    full, empty = map(statistics.median, zip(*runs, strict=True))
    with cluster(kind, 4) as nodes:
        command = ["redis-cli", "--cluster", "rebalance", f"127.0.0.1:{nodes[0].port}"]
        command += ["--cluster-weight", f"{_id(nodes[0])}=3"]
        started = time.monotonic()
        subprocess.run(command, capture_output=True, timeout=RUN_LIMIT, check=True)
        return _SLOTS * _KEYS / full, _EMPTY_SLOTS / empty, 4096 / (time.monotonic() - started)


def _atomic(kind: type[Server], rounds: int) -> tuple[float, float]:
    """Keys a second of CLUSTER MIGRATESLOTS, and the most milliseconds that writes waited on a node."""
    with cluster(kind, 3) as nodes:
        send(nodes[0], ((b"SET", b"{b}%d" % number, _VALUE.encode()) for number in range(_ATOMIC_KEYS)))
        speeds = [_migrate_once(nodes[turn % 2], nodes[(turn + 1) % 2]) for turn in range(rounds)]
        return statistics.median(speeds), max(_waits(nodes[:2]), default=0)


def figures(plan: Plan) -> Iterator[Figure]:
    yield from _throughput(plan)
    yield from _forwarded(plan)
    names = f"reshard: keys, {_KEYS} in a slot", "reshard: empty slots", "rebalance: 4,096 empty slots"
    sides = (_resharding(kind, plan.rounds) for kind in (Node, Redis))
    for name, least, *rates in zip(names, (RESHARD, EMPTY, EMPTY), *sides, strict=True):
        yield Figure(name, "a second", *rates, least=least)
    (ours, waited), (theirs, _) = (_atomic(kind, plan.rounds) for kind in (Node, Valkey))
    yield Figure("atomic migration: keys, beside Valkey", "a second", ours, theirs, least=ATOMIC)
    yield Figure("atomic migration: the longest wait of writes", "ms", waited, most=PAUSE_MS)
