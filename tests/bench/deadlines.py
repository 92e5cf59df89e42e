"""Whether a quiet node with many idle connections keeps its deadlines.

Each wait is seen through a socket that the node writes to or closes, because a request would wake the node.
"""

import socket
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from random import Random
from typing import Final

from tests.support.processes import Node, Server
from tests.support.wire import Client, Word

from .figures import Figure
from .measure import SETTINGS, Plan

IDLE_CONNECTIONS: Final = 300
WAIT_MS: Final = 250
#: Redis looks at most deadlines ten times a second.
LATE_MS_MOST: Final = 100
#: Redis counts a client's ``timeout`` in whole seconds, and closes the connection only when that is exceeded.
_TIMEOUT_MS: Final = 2000


def _block(*words: Word, client: Client, node: Server) -> None:
    client.must(*words)


def _pause(client: Client, node: Server) -> None:
    client.must("CLIENT", "PAUSE", WAIT_MS, "WRITE")
    client.must("SET", "key", "value")


def _expire(client: Client, node: Server) -> None:
    with node.client() as subscriber:
        subscriber.must("SUBSCRIBE", "__keyevent@0__:expired")
        client.must("SET", "session", "value", "PX", WAIT_MS)
        subscriber.read()


WAITS: Final[dict[str, Callable[..., None]]] = {
    "BLPOP": partial(_block, "BLPOP", "jobs", WAIT_MS / 1000),
    "XREAD": partial(_block, "XREAD", "BLOCK", WAIT_MS, "STREAMS", "events", "$"),
    "WAIT": partial(_block, "WAIT", 1, WAIT_MS),
    "CLIENT PAUSE": _pause,
    "the event of an expired key": _expire,
}


def _longest(wait: Callable[..., None], node: Server, count: int) -> float:
    """The milliseconds of the longest wait. Each follows some quick requests, as a worker's wait does."""
    dice, longest = Random(0), 0.0
    with node.client() as client:
        for _ in range(count):
            for _ in range(dice.randrange(20, 70)):
                client.must("GET", "key")
                time.sleep(0.01)
            began = time.monotonic()
            wait(client=client, node=node)
            longest = max(longest, time.monotonic() - began)
    return 1000 * longest


def _until_closed(node: Server) -> float:
    with node.client() as client:
        client.must("CONFIG", "SET", "timeout", 1)
        began = time.monotonic()
        client.hung_up(30)
        return 1000 * (time.monotonic() - began)


def figures(plan: Plan) -> Iterator[Figure]:
    with ExitStack() as stack:
        node = stack.enter_context(Node(**SETTINGS, notify_keyspace_events="Ex"))
        for _ in range(IDLE_CONNECTIONS):
            stack.enter_context(socket.create_connection((node.host, node.port)))
        for name, wait in WAITS.items():
            longest = _longest(wait, node, 3 * plan.rounds)
            yield Figure(f"{name} after {WAIT_MS} ms, the longest wait", "ms", longest, most=WAIT_MS + LATE_MS_MOST)
        yield Figure("an idle client with a timeout of 1 s", "ms", _until_closed(node), most=_TIMEOUT_MS + 1000)
