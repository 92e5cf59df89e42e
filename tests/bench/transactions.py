"""What transactions across shards cost: an EXEC over two shards beside one forwarded request."""

from __future__ import annotations

import selectors
import statistics
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from shardkv_testing.cluster import Cluster, ClusterServer

from tests.support.wire import Client, request

#: The latency of the EXEC, in forwarded requests; and its CPU time on all nodes with many clients, in microseconds.
LATENCY_MAX: Final = 3.0
CPU_MAX: Final = 150.0
CLIENTS: Final = 50
#: Hash tags of the first and the last shard, however many there are.
_HERE, _THERE = "{k596}", "{k10322}"


@dataclass(frozen=True, slots=True)
class Row:
    """The figures for one number of shards. Times are microseconds."""

    shards: int
    forwarded: float
    latency: float
    cpu: float
    rate: float
    messages: float


def _exec(number: int) -> bytes:
    parts = (("MULTI",), ("INCR", f"{_HERE}{number}"), ("INCR", f"{_THERE}{number}"), ("EXEC",))
    return b"".join(request(*words) for words in parts)


def _latency(client: Client, data: bytes, replies: int) -> float:
    began = time.perf_counter()
    client.send_bytes(data)
    for _ in range(replies):
        client.read_raw()
    return (time.perf_counter() - began) * 1e6


def _cpu(nodes: Sequence[ClusterServer]) -> float:
    paths = (path for node in nodes for path in Path(f"/proc/{node.pid}/task").glob("*/schedstat"))
    return sum(int(path.read_text().split()[0]) for path in paths) / 1000


def _messages(nodes: Sequence[ClusterServer]) -> int:
    return sum(int(node.request("INFO", "cluster").partition("cross_shard_messages:")[2].split()[0]) for node in nodes)


def _load(entry: ClusterServer, count: int) -> None:
    """Each client sends its next EXEC when it has the reply to the last."""
    with ExitStack() as stack, selectors.DefaultSelector() as selector:
        for number in range(CLIENTS):
            sock = stack.enter_context(Client(entry.host, entry.port)).socket
            selector.register(sock, selectors.EVENT_READ, (data := _exec(number)))
            sock.sendall(data)
        sent, answered = CLIENTS, 0
        while answered < count:
            for key, _ in selector.select():
                if b"*2" in key.fileobj.recv(4096):
                    answered += 1
                    if sent < count:
                        sent += 1
                        key.fileobj.sendall(key.data)


def measure(shards: int, count: int, progress: Callable[[str], None]) -> Row:
    """The entry node owns one of the two keys."""
    progress(f"transactions: {shards} shards")
    with Cluster(shards=shards, replicas=0, single_endpoint=True, save="", cluster_node_timeout=15_000) as cluster:
        entry, nodes = cluster.primary_of(_HERE), cluster.nodes
        assert cluster.primary_of(_THERE) is not entry
        with Client(entry.host, entry.port) as client:
            single, before = request("INCR", _THERE), _messages(nodes)
            pairs = [(_latency(client, single, 1), _latency(client, _exec(0), 4)) for _ in range(count // 20)]
        forwarded, latency = (statistics.median(times) for times in zip(*pairs, strict=True))
        messages = (_messages(nodes) - before) / len(pairs)  # many clients would share them
        cpu, began = _cpu(nodes), time.perf_counter()
        _load(entry, count)
        cpu, seconds = _cpu(nodes) - cpu, time.perf_counter() - began
        return Row(shards, forwarded, latency, cpu / count, count / seconds, messages)


def missed(rows: Sequence[Row]) -> list[str]:
    """One sentence for each missed target."""
    first, complaints = rows[0], []
    if first.latency > LATENCY_MAX * first.forwarded:
        complaints.append(f"an EXEC takes {first.latency / first.forwarded:.1f} forwarded requests, not {LATENCY_MAX}")
    if first.cpu > CPU_MAX:
        complaints.append(f"an EXEC takes {first.cpu:.0f} µs of CPU, not {CPU_MAX:.0f}")
    more = [row for row in rows if row.messages > 1.05 * first.messages]
    return complaints + [f"an EXEC takes more messages on {row.shards} shards" for row in more]


def as_table(rows: Sequence[Row]) -> str:
    """All figures, a line for each number of shards."""
    head = "EXEC over two of    forwarded µs  EXEC µs  ratio  CPU µs  a second  messages"
    lines = [
        f"{f'{row.shards} shards':<18}{row.forwarded:>14.0f}{row.latency:>9.0f}{row.latency / row.forwarded:>7.1f}"
        f"{row.cpu:>8.0f}{row.rate:>10,.0f}{row.messages:>10.1f}"
        for row in rows
    ]
    return "\n".join([head, "-" * len(head), *lines])
