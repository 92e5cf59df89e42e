"""Clients that know what the node must have after a power cut."""

from dataclasses import dataclass
from random import Random

from tests.support.wire import Client
from tests.support.wire_replies import Refusal

#: Each writer overwrites so many keys in turn.
KEYS = 20
SCRIPT = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('INCR', KEYS[2])"


class Refused(Exception):
    """The node has not carried out a request."""


@dataclass
class Writer:
    """Its write number n sets one of its keys to a value that follows from n, and then increments its counter."""

    name: str
    sent: int = 0
    certain: int = 0  #: the last write that was acknowledged or read
    is_logged: bool = False  #: the node has acknowledged a write, so it has got an AOF since any full sync

    def value(self, number: int) -> bytes:
        """What a write stores. A few values are too large for the journal."""
        rng = Random(f"{self.name}/{number}")
        size = rng.choices((10, 500, 5000, 100_000, 600_000), (100, 50, 30, 15, 1))[0]
        return b"%d:" % number + rng.randbytes(size)

    def _requests(self, rng: Random) -> list[tuple]:
        self.sent += 1
        key, value = f"{self.name}:{self.sent % KEYS}", self.value(self.sent)
        plain = [("SET", key, value), ("INCR", self.name)]
        return rng.choice((plain, plain, [("MULTI",), *plain, ("EXEC",)], [("EVAL", SCRIPT, 2, key, self.name, value)]))

    def write(self, client: Client, rng: Random, *, on_replica: bool) -> None:
        """Send a few writes. With ``on_replica`` they only count if WAIT says that the replica has them."""
        requests = [words for _ in range(rng.choice((1, 1, 1, 5))) for words in self._requests(rng)]
        replies = client.pipeline([*requests, *[("WAIT", 1, 100)] * on_replica])
        if any(isinstance(reply, Refusal) for reply in replies):
            raise Refused(replies)
        if not on_replica or replies[-1] == 1:
            self.certain, self.is_logged = max(self.certain, self.sent), True

    def read(self, client: Client, rng: Random) -> None:
        """Look at the counter, through the fast path or not."""
        is_logged = self.is_logged
        reply = client(*rng.choice([("GET", self.name), ("EVAL", "return redis.call('GET', KEYS[1])", 1, self.name)]))
        if is_logged and isinstance(reply, bytes):
            self.certain = max(self.certain, int(reply))

    def check(self, client: Client) -> None:
        """Compare a node that has started again with what is certain, and go on from what it has."""
        count = int(client.must("GET", self.name) or 0)
        assert count >= self.certain, f"{self.name} has lost writes {count + 1} to {self.certain}"
        assert count <= self.sent, f"{self.name} has {count} writes, of {self.sent} that were sent"
        for number in range(max(1, count - KEYS + 1), count + 1):
            value = client.must("GET", f"{self.name}:{number % KEYS}")
            # The next write may have set its key without reaching its INCR.
            allowed = [number] if number != count + 1 - KEYS else [number, count + 1]
            assert value in map(self.value, allowed), f"the value of write {number} of {self.name} is damaged"
        self.sent, self.certain, self.is_logged = count, count, False
