"""Server CPU for a request of each of 130 kinds beside redis-server, in pipelines: finds the commands that are far
behind, which a benchmark of a few never shows."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.support.oracle import Redis, Redis88
from tests.support.processes import Node, Server
from tests.support.wire import Client, Word, request

from .measure import DOUBT, SETTINGS

#: At most so many times redis-server's CPU: each command that applications live on, the median of the others, and any.
EVERYDAY_MOST: Final = 1.5
MEDIAN_MOST: Final = 3.0
MOST: Final = 8.0
_BATCH: Final = 50
_END: Final = b"the very last reply"
_COUNT: Final = 2000
_SLOW: Final = frozenset({"INFO", "SORT", "GEOSEARCH"})
_SLOW_COUNT: Final = 400

#: Commands that applications live on.
EVERYDAY: Final = frozenset(Path(__file__).with_name("everyday.txt").read_text().split())

#: One request a line; ``_`` stands for a space inside a word.
REQUESTS: Final = tuple(
    line.strip() for line in Path(__file__).with_name("sweep.txt").read_text().splitlines() if line.strip()
)


#: Commands that only a recent Redis has; they are measured beside 8.8.
RECENT: Final = tuple(Path(__file__).with_name("sweep-8.8.txt").read_text().splitlines())


@dataclass(frozen=True, slots=True)
class Cost:
    """Microseconds of server CPU for one request."""

    request: str
    ours: float
    theirs: float

    @property
    def ratio(self) -> float:
        """Ours over theirs; less is better."""
        return self.ours / self.theirs

    @property
    def everyday(self) -> bool:
        """Whether it is a command that applications live on."""
        return self.request.split()[0] in EVERYDAY


def measure(rounds: int, tell: Callable[[str], None]) -> list[Cost]:
    """Every kind of request, on both servers in turns."""
    costs = _measure(Redis, REQUESTS, rounds, tell) + _measure(Redis88, RECENT, rounds, tell)
    return sorted(costs, key=lambda cost: -cost.ratio)


def _measure(other: type[Redis], kinds: Sequence[str], rounds: int, tell: Callable[[str], None]) -> list[Cost]:
    costs = []
    with Node(**SETTINGS) as node, other(**SETTINGS) as redis, node.client() as ours, redis.client() as theirs:
        for client in (ours, theirs):
            _prepare(client)
            if other is Redis88:
                _prepare_recent(client)
        tell(f"{len(kinds)} kinds of requests")
        for kind in kinds:
            words = [word.replace("_", " ") for word in kind.split()]
            count = _SLOW_COUNT if words[0] in _SLOW else _COUNT
            taken: list[tuple[float, float]] = []
            for turn in range(DOUBT * rounds):
                if turn == rounds and not missed([_median(kind, taken)]):
                    break
                taken.append((_cost(node, ours, words, count), _cost(redis, theirs, words, count)))
            costs.append(_median(kind, taken))
    return costs


def _median(kind: str, taken: Sequence[tuple[float, float]]) -> Cost:
    mine, other = (statistics.median(figures) for figures in zip(*taken, strict=True))
    return Cost(kind, mine, other)


def _cost(server: Server, client: Client, words: Sequence[str], count: int) -> float:
    batch = request(*words) * _BATCH + request("ECHO", _END)
    before = _nanoseconds(server)
    for _ in range(count // _BATCH):
        client.send_bytes(batch)
        # To read the replies one by one would take longer than to make them, and an idle server's own work would count.
        tail = b""
        while _END not in tail:
            tail = tail[-len(_END) :] + client.socket.recv(1 << 20)
    return (_nanoseconds(server) - before) / count / 1000


def _nanoseconds(server: Server) -> int:
    """CPU time of all threads, finer than the clock ticks of ``cpu_seconds``."""
    threads = Path(f"/proc/{server.pid}/task").iterdir()
    return sum(int((thread / "schedstat").read_text().split()[0]) for thread in threads)


def _prepare(client: Client) -> None:
    """Something of every type, short and long."""

    def must(*words: Word) -> None:
        client.must(*words)

    must("SET", "s", "x" * 100)
    must("SET", "n", 5)
    must("SET", "big", "y" * 10_000)
    for number in range(100):
        must("SET", f"k{number}", "v" * 20)
    must("RPUSH", "l", *range(100))
    must("RPUSH", "L", *(f"element-{number}" for number in range(5000)))
    must("SADD", "t", *range(50))
    must("SADD", "u", *(f"m{number}" for number in range(100)))
    must("SADD", "T", *(f"m{number}" for number in range(5000)))
    must("HSET", "h", *(word for number in range(20) for word in (f"f{number}", number)))
    must("HSET", "H", *(word for number in range(3000) for word in (f"f{number}", number)))
    must("ZADD", "z", *(word for number in range(50) for word in (number, f"m{number}")))
    must("ZADD", "Z", *(word for number in range(5000) for word in (number, f"m{number}")))
    must("SETBIT", "b", 8000, 1)
    must("PFADD", "p", *range(2000))
    must("GEOADD", "g", *(word for n in range(200) for word in (10 + n / 50, 40 + n / 70, f"p{n}")))
    for number in range(500):
        must("XADD", "x", "*", "f", number)
    must("XGROUP", "CREATE", "x", "grp", 0)


def _prepare_recent(client: Client) -> None:
    client.must("ARINSERT", "a", *range(5000))
    client.must("XADD", "jobs", "1-1", "f", "v")
    client.must("XGROUP", "CREATE", "jobs", "grp", 0)
    client.must("XREADGROUP", "GROUP", "grp", "c", "STREAMS", "jobs", ">")


def missed(costs: Sequence[Cost]) -> list[str]:
    """One sentence for each promise that isn't kept."""
    others = [cost.ratio for cost in costs if not cost.everyday]
    complaints = [
        f"{cost.request}: {cost.ratio:.1f} times redis-server's CPU, promised {most} at most"
        for cost in costs
        if cost.ratio > (most := EVERYDAY_MOST if cost.everyday else MOST)
    ]
    if others and (median := statistics.median(others)) > MEDIAN_MOST:
        complaints.append(f"the median of less common commands is {median:.1f}, promised {MEDIAN_MOST} at most")
    return complaints


def as_table(costs: Sequence[Cost]) -> str:
    """All figures, the slowest beside redis-server first."""
    lines = [f"{'request':<48}{'shardkv us':>11}{'redis us':>10}{'times':>7}"]
    lines.append("-" * len(lines[0]))
    lines += [f"{cost.request[:47]:<48}{cost.ours:>11.2f}{cost.theirs:>10.2f}{cost.ratio:>7.1f}" for cost in costs]
    median = statistics.median(cost.ratio for cost in costs)
    return "\n".join([*lines, f"median of all {len(costs)}: {median:.1f} times redis-server's CPU"])
