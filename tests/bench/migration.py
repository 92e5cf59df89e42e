"""Moving a third of a gigabyte of mixed data to another shard beside Redis 8.8, while a client writes to it."""

import re
import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from random import Random
from typing import Any, Final, NamedTuple

from tests.support.oracle import Redis88
from tests.support.processes import Node, Server, wait_for
from tests.support.production import Production
from tests.support.replication import link_is_up, replication
from tests.support.wire import Client, Word
from tests.support.wire_replies import Refusal
from tests.support.writers import Writer

from .figures import Figure
from .large_data import MEGABYTES, WRITES_A_SECOND, megabyte
from .measure import Plan

#: The goals: seconds and CPU time as a multiple of redis-server's, and the pause in milliseconds.
MOST_RATIO: Final = 1.5
PAUSE_MOST: Final = 50
_BATCH: Final = 50
_PATIENCE: Final = 600
_POLL_SECONDS: Final = 0.02
_CPU_FIELDS: Final = ("used_cpu_sys", "used_cpu_user", "used_cpu_sys_children", "used_cpu_user_children")
#: Writes that are not idempotent, each with the request that counts them. The first two go to the largest keys.
_COUNTED: Final = (
    (("ZINCRBY", "ranking", 1, "ada"), ("ZSCORE", "ranking", "ada")),
    (("RPUSH", "queue", "job"), ("LLEN", "queue")),
    (("XADD", "events", "*", "kind", "click"), ("XLEN", "events")),
    (("INCR", "visits"), ("GET", "visits")),
)


class Cost(NamedTuple):
    seconds: float
    cpu: float  #: of all nodes and their children, until the source has freed the keys
    pause_ms: int
    wrong: int  #: writes that were lost or applied twice


@contextmanager
def _two_shards(kind: type[Server], *, replicated: bool) -> Iterator[tuple[list[Server], list[Client]]]:
    """The first node has all slots but one. The third, if any, is the replica of the second."""
    options: dict[str, Any] = {"cluster_enabled": "yes", "save": "", "repl_diskless_sync_delay": 0}
    options |= {
        "appendonly": "yes" if replicated else "no",
        "auto_aof_rewrite_percentage": 0,
        "appendfsync": "everysec",
    }
    with ExitStack() as stack:
        nodes = [stack.enter_context(kind(**options)) for _ in range(2 + replicated)]
        clients = [stack.enter_context(node.client(timeout=_PATIENCE)) for node in nodes]
        for number, slots in enumerate(((0, 16382), (16383, 16383))):
            clients[number].must("CLUSTER", "SET-CONFIG-EPOCH", number + 1)
            clients[number].must("CLUSTER", "ADDSLOTSRANGE", *slots)
        for client in clients[1:]:
            client.must("CLUSTER", "MEET", nodes[0].host, nodes[0].port)
        wait_for(lambda: all(b"cluster_state:ok" in client.must("CLUSTER", "INFO") for client in clients), 60)
        if replicated:
            clients[2].must("CLUSTER", "REPLICATE", clients[1].must("CLUSTER", "MYID"))
            wait_for(lambda: link_is_up(clients[2]) and b"slave" in clients[0].must("CLUSTER", "NODES"), 60)
        yield nodes, clients


def _request_of(number: int) -> Sequence[Word]:
    """Four of ten writes are counted, and the others replace sessions."""
    if number % 10 < len(_COUNTED):
        return _COUNTED[number % 10][0]
    return "SET", f"session:{number * 7919 % 20_000}", "x" * 400, "EX", 86400


def _read_counts(client: Client) -> list[int]:
    return [int(client.must(*request) or 0) for _, request in _COUNTED]


def _count_wrong(before: list[int], after: list[int], numbers: list[int]) -> int:
    """How many of the acknowledged writes were lost or applied twice."""
    made = [sum(number % 10 == kind for number in numbers) for kind in range(len(_COUNTED))]
    return sum(abs(new - old - count) for old, new, count in zip(before, after, made, strict=True))


def _write(target: Client, source: Client, numbers: range) -> Iterator[int]:
    left = list(numbers)
    for client in (source, target):
        replies = list(zip(left, client.pipeline(map(_request_of, left)), strict=True))
        yield from (number for number, reply in replies if not isinstance(reply, Refusal))
        left = [number for number, reply in replies if isinstance(reply, Refusal)]


def _cpu_seconds(clients: list[Client]) -> float:
    return sum(float(replication(client, "cpu")[field]) for client in clients for field in _CPU_FIELDS)


def _await_completion(client: Client) -> dict[bytes, Any]:
    for _ in range(int(_PATIENCE / _POLL_SECONDS)):
        flat = client.must("CLUSTER", "MIGRATION", "STATUS", "ALL")[0]
        task = dict(zip(flat[::2], flat[1::2], strict=True))
        if task[b"state"] in (b"completed", b"failed"):
            break
        time.sleep(_POLL_SECONDS)
    assert task[b"state"] == b"completed", task
    return task


def _measure(kind: type[Server], megabytes: int, *, replicated: bool) -> Cost:
    with _two_shards(kind, replicated=replicated) as (nodes, clients), nodes[1].client(timeout=_PATIENCE) as redirected:
        (source, target, *_), rng = clients, Random(1)
        for at in range(megabytes):
            source.pipeline(megabyte(rng, at))
        before, filled = _read_counts(source), int(replication(source, "memory")["used_memory"])

        def is_freed() -> bool:
            time.sleep(_POLL_SECONDS)
            memory = replication(source, "memory")
            return memory["lazyfree_pending_objects"] == "0" and int(memory["used_memory"]) < filled / 50 + 10e6

        write, pause = partial(_write, redirected), _BATCH / WRITES_A_SECOND
        with Writer(nodes[0].client, write, batch=_BATCH, pause=pause, steady=True) as writer:
            cpu, began = _cpu_seconds(clients), time.monotonic()
            target.must("CLUSTER", "MIGRATION", "IMPORT", 1, 16382)
            _await_completion(target)
            seconds = time.monotonic() - began
        wait_for(is_freed, _PATIENCE)
        redirected.must("SET", "last", 1)
        redirected.must("WAIT", int(replicated), 0)
        cpu = _cpu_seconds(clients) - cpu
        wrong = _count_wrong(before, _read_counts(target), writer.numbers)
        cost = Cost(seconds, cpu, _await_completion(source)[b"write_pause_ms"], wrong)
        for node in nodes:
            node.kill()
        return cost


def _write_to_endpoint(client: Client, numbers: range) -> Iterator[int]:
    replies = client.pipeline(map(_request_of, numbers))
    return (number for number, reply in zip(numbers, replies, strict=True) if not isinstance(reply, Refusal))


def _in_production(megabytes: int) -> Iterator[Figure]:
    """A second shard of three nodes gets nearly all slots from ``shardkv-admin reshard``."""
    with Production(appendfsync="everysec") as cluster:
        source, rng = cluster.primary(), Random(1)
        with cluster.at_front(timeout=_PATIENCE) as client:
            for at in range(megabytes):
                client.pipeline(megabyte(rng, at))
            before = _read_counts(client)
        target, *replicas = (cluster.add_host(number, 7001).start() for number in (2, 3, 1))
        cluster.admin("add-node", target.place, source.place, "--yes")
        for replica in replicas:
            cluster.admin("add-node", replica.place, source.place, "--replica-of", target.place, "--yes")
        cluster.wait_until_healthy(_PATIENCE)
        pause = _BATCH / WRITES_A_SECOND
        with Writer(cluster.client, _write_to_endpoint, batch=_BATCH, pause=pause, steady=True) as writer:
            began = time.monotonic()
            cluster.admin("reshard", source.place, "--to", target.place, "--slots", 16383, "--yes")
            seconds = time.monotonic() - began
        with cluster.client() as client:
            wrong = _count_wrong(before, _read_counts(client), writer.numbers)
        cluster.wait_until_healthy(_PATIENCE)
        cluster.admin("check", source.place, "--data")
        pauses = list(map(float, re.findall(r"its slots waited for (\S+) ms", source.log)))
        failovers = sum(host.ask("ROLE")[0] != b"master" for host in (source, target))
        for host in cluster.hosts:
            host.kill()  # otherwise their data would be compared once more
        yield Figure("in production: reshard", "s", seconds)
        yield Figure("in production: acknowledged writes", "a second", len(writer.numbers) / seconds)
        yield Figure("in production: the median pause of writes", "ms", statistics.median(pauses))
        yield Figure("in production: the longest pause of writes", "ms", max(pauses), most=PAUSE_MOST)
        yield Figure("in production: writes that got an error", "", writer.sent - len(writer.numbers), most=0)
        yield Figure("in production: writes lost or applied twice", "", wrong, most=0)
        yield Figure("in production: failovers", "", failovers, most=0)


def figures(plan: Plan) -> Iterator[Figure]:
    for name, replicated in (("without persistence", False), ("with AOFs and a replica of the target", True)):
        if plan.cases not in name:
            continue
        ours, theirs = (_measure(kind, plan.size(MEGABYTES // 3), replicated=replicated) for kind in (Node, Redis88))
        yield Figure(f"{name}: until the target serves", "s", ours.seconds, theirs.seconds, most=MOST_RATIO)
        yield Figure(f"{name}: CPU time of all nodes", "s", ours.cpu, theirs.cpu, most=MOST_RATIO)
        yield Figure(f"{name}: the pause of writes", "ms", ours.pause_ms, most=PAUSE_MOST)
        yield Figure(f"{name}: writes lost or applied twice", "", ours.wrong, most=0)
    if plan.cases in "in production":
        yield from _in_production(plan.size(MEGABYTES // 3))
