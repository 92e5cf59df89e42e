"""Applications that keep using a launched cluster, and record each failed request, wrong reply and lost message."""

import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import Final, NamedTuple, Self

from shardkv.keyspace.slots import SLOT_COUNT, key_slot
from tests.projects.clients.applications import HABITS, Access, running
from tests.projects.clients.cluster_libraries import CLUSTER_LIBRARIES
from tests.projects.clients.clusters import store_constants
from tests.support.launched import Launched
from tests.support.processes import wait_for
from tests.wire.manual.periodic_client import PeriodicClient, SlotMap

_PATIENCE: Final = 120
_PAUSE: Final = 0.2
_PARTS: Final = 12
#: A hash tag in each twelfth of the slots, so that each of three or four shards has some.
TAGS: Final = [
    next(f"{{{number}}}" for number in count() if key_slot(b"%d" % number) * _PARTS // SLOT_COUNT == part)
    for part in range(_PARTS)
]


class Failure(NamedTuple):
    """A failed request or a wrong reply."""

    time: str
    application: str
    error: Exception

    def __str__(self) -> str:
        return f"{self.time} {self.application}: {type(self.error).__name__}: {self.error}"


class Applications:
    """They run during a ``with`` block, with the password that the cluster has at its beginning.

    One imitates Lettuce and Redisson with ``periodic_client.py``, which reads its map every ``period`` seconds. It also
    publishes, to a subscriber on each host. The others have the named ``libraries``, with their default options.
    """

    def __init__(self, cluster: Launched, period: float, libraries: Sequence[str]) -> None:
        self.failures: list[Failure] = []
        self._cluster, self._period, self._libraries, self._password = cluster, period, libraries, cluster.password
        self._rounds: Counter[str] = Counter()
        self._published: dict[int, str] = {}  #: the time and the node of each acknowledged message
        self._subscriptions: list[tuple[str, set[int]]] = []  #: the node and the messages of each connection
        self._ending = threading.Event()
        self._stack = ExitStack()
        self.slots = SlotMap(lambda place: cluster.connect(place, self._password, timeout=_PATIENCE), [cluster.seed])

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            self._stack = stack
            for host in self._cluster.hosts[:3]:
                self._start(partial(self._subscribe, host.nodes[0]))
            wait_for(lambda: len(self._subscriptions) >= 3, _PATIENCE)
            self._repeat("the map", lambda _: self.slots.refresh(), self._period)
            for tag in TAGS:
                client = stack.enter_context(closing(PeriodicClient(self.slots)))
                self._repeat(f"periodic {tag}", partial(self._count, client, f"{tag}{self._password}"))
            self._repeat("publisher", partial(self._publish, stack.enter_context(closing(PeriodicClient(self.slots)))))
            store_constants(access := Access([self._cluster.seed], self._password, self._cluster.folder, has_tls=True))
            programs = {name: CLUSTER_LIBRARIES[name](Path(sys.prefix)) for name in self._libraries}
            self._real = stack.enter_context(running(programs, access, HABITS[:1]))
            self.go_on()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def go_on(self) -> None:
        """Wait until each application has begun and ended another round."""
        before = dict(self._rounds)
        del before["the map"]
        wait_for(lambda: all(self._rounds[name] > rounds + 1 for name, rounds in before.items()), _PATIENCE, "requests")
        self._real.go_on()

    def harm(self) -> list[object]:
        """All that has gone wrong so far."""
        self.go_on()
        return [*self.failures, *self._real.harm, *self._lost_messages()]

    def _lost_messages(self) -> list[str]:
        """The acknowledged messages that reach nobody, or that a subscriber misses while it is connected."""
        published = set(self._published)

        def lost() -> list[str]:
            heard = [(place, set(numbers)) for place, numbers in self._subscriptions if numbers]
            missed = [("all", number) for number in published.difference(*(numbers for _, numbers in heard))]
            for place, numbers in heard:
                missed += [(place, gap) for gap in published.intersection(range(min(numbers), max(numbers))) - numbers]
            return [f"{number}, published {self._published[number]}, by {place}" for place, number in missed]

        with suppress(AssertionError):
            wait_for(lambda: not lost(), 30)
        return lost()

    def _start(self, work: Callable[[], None]) -> None:
        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        self._stack.callback(thread.join, _PATIENCE)
        self._stack.callback(self._ending.set)

    def _repeat(self, name: str, step: Callable[[int], None], pause: float = _PAUSE) -> None:
        def run() -> None:
            while not self._ending.wait(pause):
                try:
                    step(self._rounds[name])
                except (OSError, AssertionError) as error:
                    self._fail(name, error)
                self._rounds[name] += 1

        self._rounds[name] = 0
        self._start(run)

    def _fail(self, name: str, error: Exception) -> None:
        self.failures.append(Failure(time.strftime("%X"), name, error))

    def _count(self, client: PeriodicClient, key: str, number: int) -> None:
        """The primary must have the number of the last round. A replica may lag, but must have the key."""
        before = client.write("SET", key, number, "GET")
        if number == 0:
            wait_for(lambda: all(client.read("GET", key) for _ in range(4)), _PATIENCE)
        elif not self.failures:  # A request whose connection has failed is repeated, and may run twice.
            assert before in (b"%d" % (number - 1), b"%d" % number), f"{key} was {before} in round {number}"
        found = client.read("GET", key)
        assert found is not None, f"a replica lacks {key}"
        assert int(found) <= number

    def _publish(self, client: PeriodicClient, number: int) -> None:
        place, _ = self.slots.nodes_of(self._password)
        client.write("PUBLISH", self._password, number)
        self._published[number] = f"{time.strftime('%X')} at {place}"

    def _subscribe(self, place: str) -> None:
        while not self._ending.wait(_PAUSE):
            with suppress(OSError), self.slots.connect(place) as client:
                client("SUBSCRIBE", self._password)
                self._subscriptions.append((place, received := set()))
                while not self._ending.is_set():
                    if client.pending(_PAUSE):
                        received.add(int(client.read()[2]))
