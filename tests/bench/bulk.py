"""The time of many commands in one script and in one transaction, compared with redis-server."""

from __future__ import annotations

import socket
import statistics
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from shardkv.resp.request_bytes import pack_request
from tests.support.oracle import Redis
from tests.support.processes import Node, Server

from .measure import SETTINGS

COMMANDS: Final = 100_000
#: The time limit, as a multiple of redis-server's time.
MOST: Final = 2.0


def _script(text: str) -> bytes:
    return pack_request((b"EVAL", text.encode(), b"1", b"key"))


#: What is sent, and how many lines come back.
REQUESTS: Final[dict[str, tuple[bytes, int]]] = {
    "SETs in a script": (_script(f"for i = 1, {COMMANDS} do redis.call('set', KEYS[1] .. i, i) end return 1"), 1),
    "GETs in a script": (_script(f"for i = 1, {COMMANDS} do redis.call('get', KEYS[1] .. i) end return 1"), 1),
    "SADDs in a script": (_script(f"for i = 1, {COMMANDS} do redis.call('sadd', KEYS[1], 'm' .. i) end return 1"), 1),
    "SETs in a transaction": (
        pack_request((b"MULTI",))
        + b"".join(pack_request((b"SET", b"key%d" % number, b"value")) for number in range(COMMANDS))
        + pack_request((b"EXEC",)),
        1 + COMMANDS + 1 + COMMANDS,
    ),
}


@dataclass(frozen=True, slots=True)
class Row:
    """Seconds on both servers."""

    what: str
    ours: float
    theirs: float

    @property
    def ratio(self) -> float:
        """Our time over Redis's."""
        return self.ours / self.theirs


def compare(rounds: int, progress: Callable[[str], None]) -> list[Row]:
    """Measure both servers alternately."""
    with Node(**SETTINGS) as ours, Redis(**SETTINGS) as theirs:
        rows = []
        for what, (data, lines) in REQUESTS.items():
            progress(f"{COMMANDS:,} {what}")
            seconds: dict[Server, list[float]] = {ours: [], theirs: []}
            for turn in range(rounds):
                for server in (ours, theirs) if turn % 2 == 0 else (theirs, ours):
                    seconds[server].append(_ask(server, data, lines))
            rows.append(Row(what, statistics.median(seconds[ours]), statistics.median(seconds[theirs])))
        return rows


def _ask(server: Server, data: bytes, lines: int) -> float:
    with socket.create_connection((server.host, server.port), 60) as sock:
        started = time.perf_counter()
        sender = threading.Thread(target=sock.sendall, args=(data,))
        sender.start()
        while lines > 0:
            got = sock.recv(1 << 20)
            assert got, "the server has closed the connection"
            assert not got.startswith(b"-"), got[:100]
            lines -= got.count(b"\n")
        seconds = time.perf_counter() - started
        sender.join()
        return seconds


def missed(rows: Sequence[Row]) -> list[str]:
    """One sentence for each that takes too long."""
    return [
        f"{COMMANDS:,} {row.what} take {row.ratio:.1f} times Redis's time, promised {MOST:.0f} at most"
        for row in rows
        if row.ratio > MOST
    ]


def as_table(rows: Sequence[Row]) -> str:
    """All figures, a line each."""
    lines = [f"{f'{COMMANDS:,}':<24}{'ours':>9}{'redis':>9}{'time':>7}"]
    lines.append("-" * len(lines[0]))
    lines += [f"{row.what:<24}{row.ours * 1000:>6.0f} ms{row.theirs * 1000:>6.0f} ms{row.ratio:>6.1f}x" for row in rows]
    return "\n".join(lines)
