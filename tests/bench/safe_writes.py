"""The CPU time of nine nodes for a SET with ``durability quorum`` and the AOF, beside a cluster of Redis 8.8.

Each of three shards has a node on each of three hosts, so shardkv's cluster has voters. Both clusters run at once, and
get their load in turns. No client uses pipelines, except to send WAIT together with its SET.
"""

import selectors
import socket
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from itertools import count
from random import Random
from typing import Final

from shardkv.resp.request_bytes import pack_request
from tests.support.oracle import Redis88
from tests.support.processes import Node, Server

from .figures import Figure
from .many_nodes import start_on_three_hosts
from .measure import KEYSPACE, Plan, cpu_seconds, in_turns

CLIENTS_PER_SHARD: Final = 16
#: Each turn has the same number of fsyncs.
TURN_SECONDS: Final = 2
LOW_RATE: Final = 20
_AOF: Final = {"appendonly": "yes", "appendfsync": "everysec", "auto_aof_rewrite_percentage": "0"}
_QUORUM: Final = {"durability": "quorum", "min_replicas_to_write": "1"}
_WAIT: Final = pack_request((b"WAIT", b"1", b"0"))


class Writers:
    """The clients of one cluster's primaries."""

    def __init__(self, stack: ExitStack, servers: Sequence[Server]) -> None:
        self._servers, self._random = servers, Random(0)
        self._selector = stack.enter_context(selectors.DefaultSelector())
        self._tags: dict[socket.socket, int] = {}  #: for each client, a hash tag that its primary serves
        for server in servers:
            with server.client() as client:
                if client.must("ROLE")[0] != b"master":
                    continue
                tag = next(tag for tag in count() if client("GET", tag) is None)
            for _ in range(CLIENTS_PER_SHARD):
                sock = stack.enter_context(socket.create_connection((server.host, server.port), timeout=30))
                self._selector.register(sock, selectors.EVENT_READ)
                self._tags[sock] = tag

    def _send(self, sock: socket.socket, *, waits: bool = False) -> None:
        key = b"key:{%d}:%012d" % (self._tags[sock], self._random.randrange(KEYSPACE))
        sock.sendall(pack_request((b"SET", key, b"v" * 100)) + _WAIT * waits)

    def cost_of_a_set(self, *, waits: bool = False) -> float:
        """Write as fast as the replies come, and return the microseconds of all nodes for one SET."""
        before, end, done = cpu_seconds(*self._servers), time.monotonic() + TURN_SECONDS, 0
        awaited = dict.fromkeys(self._tags, 1 + waits)
        for sock in awaited:
            self._send(sock, waits=waits)
        while awaited:
            ready = [key.fileobj for key, _ in self._selector.select(30)]
            assert ready, "no reply within 30 seconds"
            for sock in ready:
                awaited[sock] -= _count_replies(sock)
                if awaited[sock]:
                    continue
                done += 1
                del awaited[sock]
                if time.monotonic() < end:
                    awaited[sock] = 1 + waits
                    self._send(sock, waits=waits)
        return 1e6 * (cpu_seconds(*self._servers) - before) / done

    def cost_of_a_low_rate(self) -> float:
        """Return the percentage of a core that one node uses while each shard gets ``LOW_RATE`` SETs a second."""
        socks = list(self._tags)[::CLIENTS_PER_SHARD]
        before, began = cpu_seconds(*self._servers), time.monotonic()
        for sock in socks * LOW_RATE * TURN_SECONDS:
            self._send(sock)
            time.sleep(1 / LOW_RATE / len(socks))
            _count_replies(sock)
        return 100 * (cpu_seconds(*self._servers) - before) / (time.monotonic() - began) / len(self._servers)


def _count_replies(sock: socket.socket) -> int:
    data = sock.recv(1024)
    assert data, "the server has closed the connection"
    assert b"-" not in data, data
    return data.count(b"\n")


def figures(plan: Plan) -> Iterator[Figure]:
    with ExitStack() as stack:
        ours = Writers(stack, start_on_three_hosts(stack, Node, 9, _AOF | _QUORUM))
        theirs = Writers(stack, start_on_three_hosts(stack, Redis88, 9, _AOF))
        loads = (ours, False), (theirs, False), (theirs, True)
        safe, plain, waiting = in_turns(2 * plan.rounds, lambda load: load[0].cost_of_a_set(waits=load[1]), *loads)
        yield Figure("SET, beside a Redis that waits for no replica", "µs", safe, plain, most=1.5)
        yield Figure("SET, beside SET and WAIT 1", "µs", safe, waiting, most=1)
        shares = in_turns(2 * plan.rounds, Writers.cost_of_a_low_rate, ours, theirs)
        yield Figure(f"a node at {LOW_RATE} SETs a second for each shard", "% of a core", *shares, most=2)
