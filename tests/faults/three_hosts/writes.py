"""Clients on every host write through a fault. What have they lost, and how long have they waited?"""

import signal
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import cycle
from typing import Final

from tests.faults.world import NODE_TIMEOUT_MS
from tests.support.wire import Client
from tests.support.writers import Writer

from .deployments import HOSTS, NAME, Trio

#: Seconds: of load before and after a fault, of a fault, and that a client waits for a reply.
WARM: Final = 1.0
OUTAGE: Final = 4 * NODE_TIMEOUT_MS / 1000
PATIENCE: Final = 0.3
#: Seconds for which a slow replica stands still.
STALL: Final = 0.1


def _writer(trio: Trio, host: int) -> Writer:
    """A Sentinel client on a host. It asks its own host first, and the next after each failure."""
    sentinels = cycle(trio.sentinels[host:] + trio.sentinels[:host])

    def connect() -> Client:
        sentinel = next(sentinels)
        with trio.connect(sentinel.host, sentinel.port, PATIENCE) as asking:
            place = asking("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
        assert isinstance(place, list)
        return trio.connect(place[0].decode(), int(place[1]), PATIENCE)

    def add(client: Client, numbers: range) -> range:
        assert client("SADD", "all", f"{host}:{numbers[0]}") == 1
        return numbers

    return Writer(connect, add, pause=0.002, place=trio.network.inside(HOSTS[host]))


def lose_host(trio: Trio, host: int) -> None:
    for process in trio.processes(host):
        process.kill()
    time.sleep(OUTAGE)
    trio.start(host)


def freeze_host(trio: Trio, host: int) -> None:
    for number, seconds in ((signal.SIGSTOP, OUTAGE), (signal.SIGCONT, 0)):
        for process in trio.processes(host):
            process.signal(number)
        time.sleep(seconds)


def lose_host_beside_a_slow_one(trio: Trio, host: int) -> None:
    """Another replica has just stood still, so under ``durability quorum`` it is a standby."""
    slow = trio.servers[min({0, 1, 2} - {host, trio.primary()})]
    slow.pause()
    time.sleep(STALL)
    slow.resume()
    lose_host(trio, host)


def cut_host_off(trio: Trio, host: int) -> None:
    trio.network.cut(HOSTS[host])
    time.sleep(OUTAGE)
    trio.network.heal(HOSTS[host])


def mute_host(trio: Trio, host: int) -> None:
    trio.network.mute(HOSTS[host])
    time.sleep(OUTAGE)
    trio.network.unmute(HOSTS[host])


def stop_server(trio: Trio, host: int) -> None:
    trio.servers[host].terminate(30)
    time.sleep(OUTAGE)
    trio.start(host)


def restart_all(trio: Trio, host: int) -> None:
    for step in (1, 2, 0):
        trio.servers[(host + step) % 3].terminate(30)
        trio.start((host + step) % 3)
        trio.primary()
        time.sleep(WARM)


#: Each fault, and the host that it strikes, counted from the primary's.
STORIES: Final[dict[str, tuple[Callable[[Trio, int], None], int]]] = {
    "kill -9 of the primary's host": (lose_host, 0),
    "kill -9 of a replica's host": (lose_host, 1),
    "kill -9: primary, slow replica": (lose_host_beside_a_slow_one, 0),
    "kill -9: the faster replica": (lose_host_beside_a_slow_one, 1),
    "SIGSTOP of the primary's host": (freeze_host, 0),
    "the primary's host cut off": (cut_host_off, 0),
    "the primary's host muted": (mute_host, 0),
    "a replica's host cut off": (cut_host_off, 1),
    "SIGTERM of the primary": (stop_server, 0),
    "rolling restart": (restart_all, 0),
}


@dataclass(frozen=True)
class Outcome:
    acknowledged: int
    lost: int
    pause: float  #: the longest, in seconds, of the clients on the hosts that were not struck


def tell(trio: Trio, story: str) -> Outcome:
    """Play a story, and leave the deployment whole and empty."""
    fault, distance = STORIES[story]
    struck = (trio.primary() + distance) % len(HOSTS)
    with ExitStack() as stack:
        writers = [stack.enter_context(_writer(trio, host)) for host in range(len(HOSTS))]
        time.sleep(WARM)
        fault(trio, struck)
        trio.primary()
        time.sleep(WARM)
        ended = time.monotonic()
    with trio.servers[trio.primary()].client() as client:
        kept = set(client.must("SMEMBERS", "all"))
        client.must("DEL", "all")
    done = {b"%d:%d" % (host, number) for host, writer in enumerate(writers) for number in writer.numbers}
    spared = (writer for host, writer in enumerate(writers) if host != struck)
    pause = max(writer.longest_pause(writer.acknowledged[0][1], ended) for writer in spared)
    return Outcome(len(done), len(done - kept), pause)
