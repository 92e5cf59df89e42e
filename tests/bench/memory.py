"""What data costs in memory: the growth of the resident memory of each server for the same data."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from random import Random
from typing import Final

from shardkv.resp.request_bytes import pack_request
from tests.support.oracle import Redis
from tests.support.processes import Node, Server

from .measure import SETTINGS
from .pipelines import Pipelines

Words = tuple[bytes, ...]

CHUNK: Final = 500  # requests in one pipeline
#: Seconds in which a server may give back what it needed while it was filled.
REST_SECONDS: Final = 2.0


@dataclass(frozen=True, slots=True)
class Data:
    """A data set, created by ``requests(scale)``; the node may take ``most`` times the memory of Redis."""

    name: str
    most: float
    elements: int
    requests: Callable[[], Iterator[Words]]


@dataclass(frozen=True, slots=True)
class Growth:
    """Bytes an element, ours and Redis's."""

    name: str
    most: float
    ours: float
    theirs: float
    others: tuple[float, ...] = ()  #: of the servers of ``--beside``
    totals: tuple[int, ...] = ()  #: the resident memory of all servers, in the same order

    @property
    def ratio(self) -> float:
        """Our memory over Redis's."""
        return self.ours / self.theirs


def _one_hash(fields: int) -> Iterator[Words]:
    return ((b"HSET", b"hash", b"field:%d" % number, b"value-%d" % number) for number in range(fields))


def _one_set(members: int) -> Iterator[Words]:
    return ((b"SADD", b"set", b"member:%d" % number) for number in range(members))


def _one_zset(members: int) -> Iterator[Words]:
    return ((b"ZADD", b"zset", b"%d" % (number * 7 % 1000), b"member:%d" % number) for number in range(members))


def _jobs(keys: int) -> Iterator[Words]:
    """Hashes with one value that is too long for a listpack."""
    for number in range(keys):
        yield b"HSET", b"job:%d" % number, b"name", b"send", b"data", b"x" * 140, b"timestamp", b"%d" % number


def _strings(keys: int, pattern: bytes, *options: bytes) -> Iterator[Words]:
    for number in range(keys):
        yield b"SET", b"key:%d" % number, pattern % number, *options


def _churn(keys: int) -> Iterator[Words]:
    """Every key is replaced ten times by a new one, in random order, while the sizes of values drift."""
    rng = Random(1)
    order = list(range(keys))
    for turn in range(11):
        rng.shuffle(order)
        longest = (40, 400, 120)[turn % 3]
        for number in order:
            yield b"DEL", b"key:%d:%d" % (turn - 1, number)
            yield b"SET", b"key:%d:%d" % (turn, number), bytes(rng.randrange(longest))


def data(scale: float = 1.0) -> list[Data]:
    """The data sets: single collections of 400,000 elements, and strings. ``small_keys`` has small collections."""
    small = int(100_000 * scale)
    strings = int(1_000_000 * scale)
    return [
        Data("one large hash", 1.2, 4 * small, lambda: _one_hash(4 * small)),
        Data("one large set", 1.2, 4 * small, lambda: _one_set(4 * small)),
        Data("one large zset", 1.2, 4 * small, lambda: _one_zset(4 * small)),
        Data("job hashes", 1.2, small, lambda: _jobs(small)),
        Data("integers", 1.0, strings, lambda: _strings(strings, b"%d")),
        Data("strings of 32", 1.0, strings, lambda: _strings(strings, b"v%031d")),
        Data("with an expiry", 1.0, strings, lambda: _strings(strings, b"value-%d", b"EX", b"3600")),
        Data("after churn", 1.0, small, lambda: _churn(small)),
        Data("small strings", 1.0, 5 * strings, lambda: _strings(5 * strings, b"value-%d")),
    ]


def compare(
    wanted: Sequence[Data], progress: Callable[[str], None], beside: Sequence[type[Server]] = ()
) -> list[Growth]:
    """Fills a fresh node, redis-server and server of each kind in ``beside`` with each of ``wanted``."""
    kinds: list[type[Server]] = [Node, Redis, *beside]
    rows = []
    for one in wanted:
        progress(f"memory of {one.name}")
        with ExitStack() as stack:
            servers = [stack.enter_context(kind(**SETTINGS)) for kind in kinds]
            before = [_fill(server, one) for server in servers]
            time.sleep(REST_SECONDS)
            after = tuple(resident(server.pid) for server in servers)
        ours, theirs, *others = ((end - start) / one.elements for start, end in zip(before, after, strict=True))
        rows.append(Growth(one.name, one.most, ours, theirs, tuple(others), after))
    return rows


def missed(rows: Iterable[Growth]) -> list[str]:
    """One sentence for each missed target."""
    return [
        f"memory: {row.name} take {row.ratio:.2f} times Redis's, promised {row.most} at most"
        for row in rows
        if row.ratio > row.most
    ]


def as_table(rows: Sequence[Growth]) -> str:
    """Bytes an element, side by side."""
    heading = f"{'bytes an element':<18}{'shardkv':>10}{'redis':>10}{'ratio':>8}{'most':>6}"
    lines = [heading + f"{'--beside':>10}" * len(rows[0].others) + "   resident MB"]
    for row in rows:
        line = f"{row.name:<18}{row.ours:>10.1f}{row.theirs:>10.1f}{row.ratio:>8.2f}{row.most:>6.1f}"
        line += "".join(f"{other:>10.1f}" for other in row.others)
        lines.append(f"{line}   {' / '.join(str(total >> 20) for total in row.totals)}")
    return "\n".join(lines)


def _fill(server: Server, one: Data) -> int:
    """Load a data set. Returns the resident memory before."""
    send(server, [(b"SET", b"first", b"x")])
    time.sleep(0.5)
    before = resident(server.pid)
    send(server, one.requests())
    return before


def resident(pid: int) -> int:
    """The resident memory of a process in bytes."""
    pages = Path(f"/proc/{pid}/statm").read_text().split()[1]
    return int(pages) * 4096


def send(server: Server, requests: Iterable[Words]) -> None:
    """Send requests in pipelines and read all replies. Raises RuntimeError for an error among them."""
    left = iter(requests)
    with Pipelines(server) as client:
        while chunk := list(islice(left, CHUNK)):
            client.run(b"".join(map(pack_request, chunk)), len(chunk))
