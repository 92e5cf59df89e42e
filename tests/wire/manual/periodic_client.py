"""A cluster client that behaves as Redisson and Lettuce do, which cannot be installed for the tests.

It reads the slot map only periodically, follows MOVED and ASK for each request without learning from them, repeats a
request only at the same address, and reads from replicas.
"""

import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from itertools import count
from typing import Final

from shardkv_cli.survey.view import parse_nodes

from shardkv.keyspace.slots import SLOT_COUNT, key_slot
from tests.support.wire import Client, Word
from tests.support.wire_replies import Refusal, Reply

#: The most redirections of one request. Those of Lettuce are the same.
_REDIRECTIONS: Final = 5


class Unreachable(ConnectionError):
    """A node of the map has closed its port. ``silence`` is the seconds since it was last sent a request in time."""

    def __init__(self, place: str, silence: float) -> None:
        super().__init__(f"{place} is closed, {silence:.1f} s after its last request")
        self.silence = silence


class SlotMap:
    """What the threads of one application share."""

    def __init__(self, connect: Callable[[str], Client], seeds: Iterable[str]) -> None:
        self.connect = connect
        self.used_at: dict[str, float] = {}  #: when each node was sent the last request that it has answered
        self._places = list(seeds)
        self._shards: list[tuple[int, int, str, list[str]]] = []
        self._turns = count()
        self.refresh()

    def refresh(self) -> None:
        """Read the map from the next node that answers and knows all slots."""
        for _ in self._places:
            with suppress(OSError), self.connect(self._places[next(self._turns) % len(self._places)]) as client:
                lines = parse_nodes(client.must("CLUSTER", "NODES").decode())
                if sum(last - first + 1 for line in lines for first, last in line.slots) < SLOT_COUNT:
                    continue
                healthy = [line for line in lines if {"fail", "fail?", "handshake", "noaddr"}.isdisjoint(line.flags)]
                self._shards = [
                    (*run, str(head.address), [str(line.address) for line in healthy if line.primary == head.id])
                    for head in lines
                    for run in head.slots
                ]
                self._places = sorted(str(line.address) for line in healthy)
                return

    @property
    def primaries(self) -> set[str]:
        return {primary for _, _, primary, _ in self._shards}

    def nodes_of(self, key: str) -> tuple[str, list[str]]:
        """The primary of a key, and its replicas."""
        slot = key_slot(key.encode())
        return next((primary, replicas) for first, last, primary, replicas in self._shards if first <= slot <= last)


class PeriodicClient:
    """The connections of one thread. An error reply raises AssertionError."""

    def __init__(self, slots: SlotMap) -> None:
        self._slots = slots
        self._links: dict[str, Client] = {}
        self._turns = count()

    def close(self) -> None:
        for link in self._links.values():
            link.close()

    def write(self, *words: Word) -> Reply:
        """Send a request to the primary of its first argument."""
        return self._follow(self._slots.nodes_of(str(words[1]))[0], words)

    def read(self, *words: Word) -> Reply:
        """Send a request to the replicas of its first argument in turn."""
        primary, replicas = self._slots.nodes_of(str(words[1]))
        return self._follow(replicas[next(self._turns) % len(replicas)] if replicas else primary, words)

    def _follow(self, place: str, words: tuple[Word, ...]) -> Reply:
        path, requests = [place], [words]
        for _ in range(_REDIRECTIONS + 1):
            reply = self._send(path[-1], requests)
            if not isinstance(reply, Refusal):
                return reply
            if reply.code not in ("MOVED", "ASK"):
                break
            path.append(reply.text.split()[2])
            requests = [("ASKING",), words] if reply.code == "ASK" else [words]
        raise AssertionError(f"{words} by {path}: {reply.text}")

    def _send(self, place: str, requests: list[tuple[Word, ...]]) -> Reply:
        while True:
            sent, is_new = time.monotonic(), place not in self._links
            try:
                if is_new:
                    self._links[place] = self._slots.connect(place)
                    self._links[place].must("READONLY")
                reply = self._links[place].pipeline(requests)[-1]
            except OSError:
                if link := self._links.pop(place, None):
                    link.close()
                if is_new:
                    raise Unreachable(place, time.monotonic() - self._slots.used_at.get(place, 0)) from None
            else:
                self._slots.used_at[place] = max(sent, self._slots.used_at.get(place, 0))
                return reply
