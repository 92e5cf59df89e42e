"""kill -9 of a primary or its replica at random moments: the pair converges, nothing acknowledged is lost, and the
replica never shows what the primary never had."""

import random
import threading
from collections.abc import Iterable
from typing import Any

import pytest

from tests.support.oracle import SETTINGS
from tests.support.processes import Node, wait_for
from tests.support.replication import digests_agree, link_is_up
from tests.support.wire import Client
from tests.support.wire_replies import Refusal
from tests.support.writers import Writer

pytestmark = pytest.mark.wire

#: The primary keeps what it acknowledges; the replica has nothing but what it is sent.
PRIMARY = {**SETTINGS, "appendonly": "yes", "appendfsync": "always", "repl_diskless_sync_delay": 0}
REPLICA = {**SETTINGS, "repl_diskless_sync_delay": 0, "repl_diskless_load": "swapdb"}


def _count(client: Client, numbers: range) -> Iterable[int]:
    """Sets two keys to a number, in one transaction."""
    (number,) = numbers
    writes = [("SET", "one", number), ("RPUSH", f"list{number % 50}", number), ("SET", "two", number)]
    return () if isinstance(client.pipeline([("MULTI",), *writes, ("EXEC",)])[-1], Refusal) else numbers


def _look(replica: Node, writer: Writer) -> None:
    """What the replica shows is a state of the primary: both counters are one number, which was sent."""
    try:
        with replica.client(timeout=5) as client:
            reply: Any = client("MGET", "one", "two")
    except OSError:
        return
    if isinstance(reply, Refusal):
        assert reply.code in ("LOADING", "MASTERDOWN")
        return
    one, two = reply
    assert one == two
    assert one is None or int(one) <= writer.sent


def _crash(rounds: int, seed: int) -> None:
    rng = random.Random(seed)
    with Node(**PRIMARY) as primary, Node(**REPLICA, replicaof=(primary.host, primary.port)) as replica:
        with Writer(lambda: primary.client(timeout=5), _count) as writer:
            for _ in range(rounds):
                victim = rng.choice((primary, replica))
                wait = rng.choice((0.0, 0.05, 0.3, 1.0))
                threading.Event().wait(wait * rng.random())
                _look(replica, writer)
                kept = writer.latest
                victim.kill()
                if victim is primary:
                    _look(replica, writer)
                victim.start()
                _look(replica, writer)
                if victim is primary:
                    with primary.client() as client:
                        held: Any = client("GET", "one")
                        assert int(held or 0) >= kept, "an acknowledged write is lost"
        with primary.client() as one, replica.client() as two:
            wait_for(lambda: link_is_up(two), 30)
            wait_for(lambda: digests_agree(one, two), 20)
            held = one("GET", "one")
            assert writer.latest <= int(held or 0) <= writer.sent
        for node in (primary, replica):
            assert "BUG" not in node.log
            assert "Traceback" not in node.log


def test_a_pair_survives_kills_of_either_side() -> None:
    _crash(4, seed=1)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2, 12))
def test_a_pair_survives_hundreds_of_kills(seed: int) -> None:
    _crash(25, seed)
