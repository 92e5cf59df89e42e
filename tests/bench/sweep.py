"""Server CPU for a request of each of 160 kinds beside redis-server, in pipelines: finds the commands that are far
behind, which a benchmark of a few never shows."""

import statistics
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from tests.support.oracle import Redis, Redis88
from tests.support.processes import Node, Server
from tests.support.wire import Client, Word, request

from .figures import Figure
from .measure import SETTINGS, Plan, cpu_seconds

#: Goals, as multiples of redis-server's CPU: everyday and recent commands, the median of all, and any command.
EVERYDAY_MOST: Final = 1.5
MEDIAN_MOST: Final = 0.8
MOST: Final = 2.0
_BATCH: Final = 50
_END: Final = b"the very last reply"
LAST_REQUEST: Final = request("ECHO", _END)
_COUNT: Final = 2000
_SLOW: Final = frozenset({"INFO", "SORT", "GEOSEARCH", "BITCOUNT"})
_SLOW_COUNT: Final = 400

#: The commands that applications use most.
EVERYDAY: Final = frozenset(Path(__file__).with_name("everyday.txt").read_text().split())

#: One request a line; ``_`` stands for a space inside a word, ``#`` for a number that is new in each request.
#: In ``A <= B`` only A is measured; B runs beforehand with the same numbers, and creates what A deletes.
REQUESTS: Final = tuple(
    line.strip() for line in Path(__file__).with_name("sweep.txt").read_text().splitlines() if line.strip()
)


#: Commands that only a recent Redis has; they are measured beside 8.8.
RECENT: Final = tuple(Path(__file__).with_name("sweep-8.8.txt").read_text().splitlines())


def _measure(other: type[Redis], kinds: Sequence[str], rounds: int) -> Iterator[Figure]:
    with Node(**SETTINGS) as node, other(**SETTINGS) as redis, node.client() as ours, redis.client() as theirs:
        for client in (ours, theirs):
            prepare(client)
            if other is Redis88:
                prepare_recent(client)
        for kind in kinds:
            count = _SLOW_COUNT if kind.split()[0] in _SLOW else _COUNT
            turns = (range(turn * count, (turn + 1) * count) for turn in range(rounds))
            taken = [(_cost(node, ours, kind, numbers), _cost(redis, theirs, kind, numbers)) for numbers in turns]
            most = EVERYDAY_MOST if kind.split()[0] in EVERYDAY or kind in RECENT else MOST
            yield Figure(kind[:57], "µs", *map(statistics.median, zip(*taken, strict=True)), most)


def _cost(server: Server, client: Client, kind: str, numbers: range) -> float:
    measured, _, setup = kind.partition(" <= ")
    if setup:
        send(client, _batches(setup, numbers))
    batches = _batches(measured, numbers)
    before = cpu_seconds(server)
    send(client, batches)
    return (cpu_seconds(server) - before) / len(numbers) * 1e6


def _batches(line: str, numbers: range) -> list[bytes]:
    words = [word.replace("_", " ") for word in line.split()]
    if "#" in line:
        requests = [request(*(word.replace("#", str(number + 1)) for word in words)) for number in numbers]
    else:
        requests = [request(*words)] * len(numbers)
    return [b"".join(requests[at : at + _BATCH]) + LAST_REQUEST for at in range(0, len(requests), _BATCH)]


def send(client: Client, batches: Sequence[bytes]) -> None:
    """Send each batch, and discard its replies. It must end with ``LAST_REQUEST``."""
    for batch in batches:
        client.send_bytes(batch)
        # Parsing the replies would take longer than making them, and the idle server's own work would count.
        tail = b""
        while _END not in tail:
            if not (received := client.socket.recv(1 << 20)):
                raise ConnectionError("the server has closed the connection")
            tail = tail[-len(_END) :] + received


def prepare(client: Client) -> None:
    """Something of every type, short and long."""

    def must(*words: Word) -> None:
        client.must(*words)

    must("EVAL", "return 0", 0)  # the first script loads Lua
    must("SET", "s", "x" * 100)
    must("SET", "n", 5)
    must("SET", "megabyte", "y" * 1_000_000)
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


def prepare_recent(client: Client) -> None:
    """What the requests of ``RECENT`` need."""
    client.must("ARINSERT", "a", *range(5000))
    for day in range(7):
        client.must("PFADD", f"small{day}", *range(50 * day, 50 * day + 100))
        client.must("PFADD", f"large{day}", *range(2500 * day, 2500 * day + 5000))
    client.must("HSETEX", "tokens", "EX", 3600, "FIELDS", 1000, *(word for n in range(1000) for word in (f"t{n}", n)))
    client.must("HSETEX", "user", "EX", 3600, "FIELDS", 2, "phone", "x" * 40, "laptop", "y" * 40)
    client.must("XADD", "jobs", "1-1", "f", "v")
    client.must("XGROUP", "CREATE", "jobs", "grp", 0)
    client.must("XREADGROUP", "GROUP", "grp", "c", "STREAMS", "jobs", ">")


def figures(plan: Plan) -> Iterator[Figure]:
    """Every kind of request, or only those with one of the commands in ``plan.cases``. The slowest come first."""
    wanted, costs = set(plan.cases.upper().split(",")), []
    for other, kinds in ((Redis, REQUESTS), (Redis88, RECENT)):
        if chosen := [kind for kind in kinds if not plan.cases or wanted.intersection(kind.split())]:
            costs += _measure(other, chosen, plan.rounds)
    yield from sorted(costs, key=lambda cost: -cost.value)
    if not plan.cases:
        yield Figure("median of all", "times", statistics.median(cost.value for cost in costs), most=MEDIAN_MOST)
