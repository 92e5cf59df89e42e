"""Clients that read and write registers in a cluster, and record a history for the linearizability check.

They follow MOVED and ASK by themselves and never send a write twice, so that each value is written once at most: that
is what ``contradiction`` needs. A register is the last element of a list, which keeps the order of its writes. Each set
of registers is used for a limited time.
"""

import itertools
import random
import threading
import time
from collections.abc import Sequence
from contextlib import closing, nullcontext, suppress
from types import TracebackType
from typing import Self

from tests.support.anomalies import contradiction
from tests.support.history import Operation
from tests.support.namespaces import Network, Side
from tests.support.wire import Client
from tests.support.wire_replies import Refusal, Reply

PATIENCE = 1.0  # seconds without an answer
PAUSE = 0.005
LASTS = 10.0  # seconds after which clients go on to the next registers: long enough for a failover
AT_ONCE = 12
HOPS = 5
READS = 0.6  # of all operations


class Caller:
    """A client of a cluster. ``home`` is where it goes if others do not answer. ``greeting`` is sent on each
    connection."""

    def __init__(
        self, addresses: Sequence[tuple[str, int]], home: tuple[str, int], rng: random.Random, *greeting: str
    ) -> None:
        self._greeting = greeting
        self._addresses = addresses
        self._home = home
        self._rng = rng
        self._places: dict[str, tuple[str, int]] = {}
        self._clients: dict[tuple[str, int], Client] = {}

    def ask(self, tag: str, *words: str | int) -> Reply:
        """The reply of the node that serves the slot of a tag. Raises OSError if there is none: a write may have
        happened."""
        asked = None
        for _ in range(HOPS):
            place = asked or self._places.get(tag, self._home)
            try:
                client = self._clients.get(place)
                if client is None:
                    client = self._clients[place] = Client(*place, timeout=PATIENCE)
                    if self._greeting:
                        client(*self._greeting)
                if asked:
                    client("ASKING")
                reply = client(*words)
            except OSError:
                if place in self._clients:
                    self._clients.pop(place).close()
                self._places[tag] = self._rng.choice([self._home, *self._addresses])
                raise
            if not (isinstance(reply, Refusal) and reply.code in ("MOVED", "ASK")):
                break
            host, _, port = reply.text.rpartition(" ")[2].rpartition(":")
            asked = (host, int(port)) if reply.code == "ASK" else None
            if asked is None:
                self._places[tag] = host, int(port)
        if isinstance(reply, Refusal):
            self._places[tag] = self._rng.choice(self._addresses)
        return reply

    def close(self) -> None:
        """Closes its connections."""
        for client in self._clients.values():
            client.close()


class Registers:
    """Clients at each of ``sides``, from ``with`` to its end."""

    def __init__(
        self,
        addresses: Sequence[tuple[str, int]],
        tags: Sequence[str],
        seed: int,
        network: Network | None = None,
        sides: Sequence[Side] = ("right",),
    ) -> None:
        self.operations: list[Operation] = []
        self._addresses = list(addresses)
        self._tags = tags
        self._network = network
        self._values = itertools.count(1)
        self._began = time.monotonic()
        self._stopping = threading.Event()
        self._threads = [
            threading.Thread(target=self._live, args=(side, random.Random(f"{seed} {number}")), daemon=True)
            for number, side in enumerate(sides)
        ]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join(30)

    def _tag(self, key: int) -> str:
        return self._tags[key % len(self._tags)]

    def _name(self, key: int) -> str:
        return f"{{{self._tag(key)}}}:register:{key}"

    def _live(self, side: Side, rng: random.Random) -> None:
        with self._network.inside(side) if self._network is not None else nullcontext():
            host = self._network.address(side) if self._network is not None else ""
            home = next((place for place in self._addresses if place[0] == host), rng.choice(self._addresses))
            caller = Caller(self._addresses, home, rng)
            while not self._stopping.is_set():
                turn = int((time.monotonic() - self._began) / LASTS)
                self._operate(caller, turn * AT_ONCE + rng.randrange(AT_ONCE), rng.random() < READS)
                time.sleep(PAUSE)
            caller.close()

    def _operate(self, caller: Caller, key: int, reads: bool) -> None:
        operation = Operation(key, None if reads else next(self._values), time.monotonic(), reads=reads)
        try:
            if reads:
                reply = caller.ask(self._tag(key), "LINDEX", self._name(key), -1)
            else:
                reply = caller.ask(self._tag(key), "RPUSH", self._name(key), operation.value or 0)
        except OSError:
            self.operations.append(operation)
            return
        if isinstance(reply, Refusal):
            return
        operation.ended = time.monotonic()
        if reads:
            operation.value = int(reply) if isinstance(reply, bytes) else None
        self.operations.append(operation)

    def judge(self) -> tuple[int, list[str]]:
        """The number of registers, and the violations in their histories.

        All are read once more, by a client that can reach every node.
        """
        keys, wrong = sorted({operation.key for operation in self.operations}), []
        with closing(Caller(self._addresses, self._addresses[0], random.Random(0))) as caller:
            for key in keys:
                if why := contradiction(self.operations, key, self._final(caller, key)):
                    wrong.append(f"{self._name(key)}: {why[:1000]}")
        return len(keys), wrong

    def _final(self, caller: Caller, key: int) -> list[int]:
        while True:
            with suppress(OSError):
                if isinstance(reply := caller.ask(self._tag(key), "LRANGE", self._name(key), 0, -1), list):
                    return [*map(int, reply)]
            time.sleep(PAUSE)
