"""The built-in modules beside Redis Stack: CPU time per request at pipeline depths 1 and 16, and memory.

``SHARDKV_REDIS_STACK`` is the command line of a redis-server with its ``--loadmodule`` options. Without it only shardkv
is measured. Each file in ``module_cases`` has a list ``CASES`` of ``Speed`` and ``Memory`` rows.
"""

import os
import shlex
import socket
import statistics
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from importlib import import_module
from itertools import islice
from pathlib import Path
from typing import Final

import hiredis

from tests.support.processes import Node, Server
from tests.support.wire import Word, request

from .figures import Figure
from .measure import Plan, cpu_seconds, resident

type Request = Sequence[Word]

#: Request number ``n`` is sent on connection ``n % CONNECTIONS``; only requests on one connection keep their order.
CONNECTIONS: Final = 10
TIMEOUT: Final = 300.0


class RedisStack(Server):
    """A redis-server with the modules of Redis Stack."""

    program = tuple(shlex.split(os.environ.get("SHARDKV_REDIS_STACK", "")))


@dataclass(frozen=True, slots=True)
class Speed:
    """CPU time of ``request(n)``, with ``n`` counting up through all runs, on the data that ``setup()`` creates.

    ``count``: requests per run. ``most``: the goal, as a multiple of Redis Stack's time. Consecutive cases with the
    same ``setup`` function share their data.
    """

    name: str
    request: Callable[[int], Request]
    setup: Callable[[], Iterable[Request]] = tuple
    count: int = 40_000
    most: float = 1.5
    depths: tuple[int, ...] = (1, 16)


@dataclass(frozen=True, slots=True)
class Memory:
    """Growth of a new server's resident memory per item, when ``fill(count)`` creates ``count`` items."""

    name: str
    fill: Callable[[int], Iterable[Request]]
    count: int
    most: float = 1.5


def _receive(link: socket.socket, count: int) -> None:
    """Reads ``count`` replies. An error reply ends the benchmark, which would otherwise measure refusals."""
    reader = hiredis.Reader()
    while count:
        reply = reader.gets()
        if reply is False:
            data = link.recv(1 << 16)
            if not data:
                raise ConnectionError("the server closed the connection")
            reader.feed(data)
            continue
        first = reply[0] if isinstance(reply, list) and reply else reply
        if isinstance(first, Exception):
            raise first
        count -= 1


def load(server: Server, requests: Iterable[Request]) -> None:
    """Sends requests in order, in pipelines."""
    remaining = iter(requests)
    with socket.create_connection((server.host, server.port), TIMEOUT) as link:
        while batch := [request(*words) for words in islice(remaining, 100)]:
            link.sendall(b"".join(batch))
            _receive(link, len(batch))


def _microseconds(server: Server, requests: list[bytes], depth: int) -> float:
    """CPU time per request of one run."""
    with ExitStack() as stack:
        address = (server.host, server.port)
        links = [stack.enter_context(socket.create_connection(address, TIMEOUT)) for _ in range(CONNECTIONS)]
        for link in links:
            link.sendall(request("PING"))
            _receive(link, 1)
        before = cpu_seconds(server)
        for start in range(0, len(requests), depth * CONNECTIONS):
            for number, link in enumerate(links):
                link.sendall(b"".join(requests[start + number : start + depth * CONNECTIONS : CONNECTIONS]))
            for link in links:
                _receive(link, depth)
        return (cpu_seconds(server) - before) / len(requests) * 1e6


@contextmanager
def both_servers() -> Iterator[list[Server]]:
    """A new node and, if there is one, a new Redis Stack."""
    with ExitStack() as stack:
        kinds: list[type[Server]] = [Node, RedisStack] if RedisStack.program else [Node]
        yield [stack.enter_context(kind(save="", bind="127.0.0.1")) for kind in kinds]


def _speed(case: Speed, servers: list[Server], rounds: int, scale: int) -> Iterator[Figure]:
    sent = 0
    for depth in case.depths:
        window = depth * CONNECTIONS
        count = max(case.count // scale // window, 1) * window
        taken: dict[Server, list[float]] = {server: [] for server in servers}
        for turn in range(rounds):
            requests = [request(*case.request(n)) for n in range(sent, sent + count)]
            sent += count
            for server in servers[:: -1 if turn % 2 else 1]:
                taken[server].append(_microseconds(server, requests, depth))
        yield figure(f"{case.name}, pipeline {depth}", "µs", case.most, *map(statistics.median, taken.values()))


def _memory(case: Memory, scale: int) -> Figure:
    count, grown = case.count // scale, []
    with both_servers() as servers:
        for server in servers:
            load(server, [*case.fill(1), ("FLUSHALL",)])  # code that is loaded at first use is not data
            before = resident(server)
            load(server, case.fill(count))
            grown.append((resident(server) - before) / count)
    return figure(case.name, "bytes", case.most, *grown)


def cases(wanted: str = "") -> list[Speed | Memory]:
    """The cases of the file named ``wanted``, or else those that have ``wanted`` in their name."""
    files = sorted(path.stem for path in Path(__file__).with_name("module_cases").glob("*.py"))
    if wanted in files:
        files, wanted = [wanted], ""
    found = [case for name in files for case in import_module(f"{__package__}.module_cases.{name}").CASES]
    return [case for case in found if wanted.lower() in case.name.lower()]


def figure(name: str, unit: str, most: float, ours: float, theirs: float | None = None) -> Figure:
    """A figure that has its goal only if Redis Stack was measured too."""
    return Figure(name, unit, ours, theirs, most if theirs else None)


def figures(plan: Plan) -> Iterator[Figure]:
    scale, loaded = 10 if plan.quick else 1, None
    with both_servers() as servers:
        for case in cases(plan.cases):
            if isinstance(case, Memory):
                yield _memory(case, scale)
                continue
            if case.setup is not loaded or loaded is tuple:
                loaded = case.setup
                for server in servers:
                    load(server, [("FLUSHALL",), *case.setup()])
            yield from _speed(case, servers, plan.rounds, scale)
