"""What transactions across shards cost: an EXEC over two shards beside one forwarded request."""

import selectors
import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from typing import Final

from shardkv_testing.cluster import Cluster, ClusterServer

from tests.support.wire import Client, request

from .figures import Figure
from .measure import Plan, cpu_seconds

#: The latency of the EXEC, in forwarded requests; and its CPU time on all nodes with many clients, in microseconds.
LATENCY_MAX: Final = 3.0
CPU_MAX: Final = 150.0
CLIENTS: Final = 50
#: Hash tags of the first and the last shard, however many there are.
_HERE, _THERE = "{k596}", "{k10322}"


def _exec(number: int) -> bytes:
    parts = (("MULTI",), ("INCR", f"{_HERE}{number}"), ("INCR", f"{_THERE}{number}"), ("EXEC",))
    return b"".join(request(*words) for words in parts)


def _latency(client: Client, data: bytes, replies: int) -> float:
    began = time.perf_counter()
    client.send_bytes(data)
    for _ in range(replies):
        client.read_raw()
    return (time.perf_counter() - began) * 1e6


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


def figures(plan: Plan) -> Iterator[Figure]:
    """The entry node owns one of the two keys. The number of messages must not grow with the number of shards."""
    count, fewest = plan.size(20_000, 4), None
    for shards in (3, 6, 12):
        with Cluster(shards=shards, replicas=0, single_endpoint=True, save="", cluster_node_timeout=15_000) as cluster:
            entry, nodes, name = cluster.primary_of(_HERE), cluster.nodes, f"an EXEC over two of {shards} shards"
            assert cluster.primary_of(_THERE) is not entry
            with Client(entry.host, entry.port) as client:
                single, before = request("INCR", _THERE), _messages(nodes)
                pairs = [(_latency(client, _exec(0), 4), _latency(client, single, 1)) for _ in range(count // 20)]
            latencies = map(statistics.median, zip(*pairs, strict=True))
            yield Figure(f"{name}: latency beside a forwarded request", "µs", *latencies, LATENCY_MAX)
            messages = (_messages(nodes) - before) / len(pairs)  # many clients would share them
            fewest = fewest or messages
            yield Figure(f"{name}: messages", "", messages, most=1.05 * fewest)
            before = cpu_seconds(*nodes)
            _load(entry, count)
            yield Figure(f"{name}: CPU of all nodes", "µs", (cpu_seconds(*nodes) - before) / count * 1e6, most=CPU_MAX)
