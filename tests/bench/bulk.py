"""The time of many commands in one script and in one transaction, compared with redis-server."""

import socket
import threading
import time
from collections.abc import Iterator
from functools import partial
from typing import Final

from shardkv.resp.request_bytes import pack_request
from tests.support.oracle import Redis
from tests.support.processes import Node, Server

from .figures import Figure
from .measure import SETTINGS, Plan, in_turns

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


def figures(plan: Plan) -> Iterator[Figure]:
    with Node(**SETTINGS) as ours, Redis(**SETTINGS) as theirs:
        for what, (data, lines) in REQUESTS.items():
            seconds = in_turns(plan.rounds, partial(_ask, data=data, lines=lines), ours, theirs)
            yield Figure(f"{COMMANDS:,} {what}", "s", *seconds, MOST)
