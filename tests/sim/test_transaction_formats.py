"""What transactions send and store: earlier and later releases can read it, and a fault is blamed on its cause."""

from collections.abc import Callable
from typing import Any

import msgpack
import pytest

from shardkv.engine.cluster.transactions import messages as m
from shardkv.engine.cluster.transactions.record import VERSION
from shardkv.engine.cluster.transactions.wire import decode_answers, decode_message, decode_notice, make_packer
from shardkv.state.sharding.ledger import Stored
from tests.sim.transaction_world import TransactionWorld

#: The slots of the keys b and a.
B, A = 3300, 15495
REQUEST = [[["eval", 0, [b"EVAL"], ["sha", b"code", 1]]], [b"k"], True, None, False, True, False, [], None]
GRANT = [1, 2, b"", False, [b"x"], [], b""]
#: As the first release with transactions encodes them.
MESSAGES = {
    m.Lock: [0, b"id", 1, [b"k"], False, True, -1, 2, False, True, [[b"k", 0, "node", 7]], b""],
    m.Run: [1, b"id", 1, 2, 3, None, [[0, ["get", 0, False, [b"GET", b"k"], None]]]],
    m.Release: [2, b"id"],
    m.Known: [3, b"id", 1],
    m.Wound: [4, b"id", [b"other"]],
    m.Wait: [5, b"token", 0, [b"k"], "blpop", False],
    m.Unwait: [6, b"token"],
    m.Submit: [7, b"token", REQUEST],
    m.Cancel: [8, b"token", True],
    m.Kill: [9],
    m.Mark: [10],
    m.Listen: [11, [[0, b"channel"]]],
    m.Track: [12, [b"k"]],
    m.AboutScans: [13, 0, b"about"],
    m.Adjust: [14, [[0, b"channel"]], True],
}
ANSWERS = [
    (m.Lock, m.Locked, [0, GRANT]),
    (m.Run, m.Ran, [0, [b"+OK\r\n"]]),
    (m.Known, m.Truth, [0, True]),
    (m.Release, m.Done, [0]),
    (m.Lock, m.Queued, [1, [[b"id", 1]]]),
    (m.Lock, m.Busy, [2]),
    (m.Lock, m.Later, [3]),
    (m.Lock, m.Ask, [4, [[b"k", "node"]]]),
    (m.Lock, m.Changed, [5]),
    (m.Run, m.Lost, [6]),
]
NOTICES = {
    m.Granted: [0, b"id", 1, [0, GRANT]],
    m.Woken: [1, b"token"],
    m.Finished: [2, b"token", [9, None, b"", [1]]],
}


def test_messages_answers_and_notices_keep_their_released_bytes() -> None:
    for decode, samples in ((decode_message, MESSAGES), (decode_notice, NOTICES)):
        for kind, values in samples.items():
            decoded = decode(msgpack.packb(values))
            assert (type(decoded), make_packer()(decoded)) == (kind, msgpack.packb(values))
            assert decode(msgpack.packb([*values, "of a later release"])) == decoded
    for asked, kind, values in ANSWERS:
        answers = decode_answers(msgpack.packb([values]), [asked])
        assert (type(answers[0]), make_packer()(answers)) == (kind, msgpack.packb([values]))
    assert decode_answers(msgpack.packb([[1]]), [m.Submit]) == [m.Queued()]


def send(world: TransactionWorld, *messages: object) -> bytes:
    replies: list[bytes] = []
    world.connect(world.owner(B)).request([[b"_TXN", *map(msgpack.packb, messages)]], replies.extend)
    world.run(1000, lambda: replies)
    return replies[0]


def test_an_invalid_message_is_refused_before_any_of_its_batch_is_served(seed: int) -> None:
    lock = [0, b"id", B, [b"b"], False, True]
    invalid = [[], 5, [99], [-1], [2], [2, "id"], [3, b"id", 16384], [12, [1]], [7, b"token", REQUEST[:3]], [11, [[0]]]]
    with TransactionWorld(seed) as world:
        for message in invalid:
            assert send(world, lock, message).startswith(b"-ERR invalid message"), message
        assert (world.lines, world.owner(B).engine.sharding.locks.holds) == ([], {})


def test_the_fault_of_a_handler_is_logged_and_spares_the_other_messages(seed: int) -> None:
    with TransactionWorld(seed) as world:
        world.owner(B).transactions._handlers[m.Mark] = lambda session, message: len(None)
        assert send(world, [10], [9]).endswith(msgpack.packb([[3], [0, False]]) + b"\r\n")
        assert "The message Mark of a transaction failed" in world.lines[0]
        assert "TypeError" in world.lines[-1]


@pytest.mark.parametrize(
    ("change", "count", "logged", "stays"),
    [
        (lambda stored: stored.named.clear(), b"1", "", False),
        (lambda stored: stored.named.update(later="field"), b"1", "", False),
        (lambda stored: stored.named.update(version=VERSION + 1), None, "until this node is upgraded", True),
        (lambda stored: stored.values.pop(), None, "its record is invalid", False),
    ],
    ids=["earlier release", "further field", "later version", "damaged"],
)
def test_a_successor_finishes_the_records_that_it_understands(
    seed: int, change: Callable[[Stored], Any], count: bytes | None, logged: str, stays: bool
) -> None:
    with TransactionWorld(seed) as world:
        old, other = world.owner(B), world.owner(A).engine
        world.connect(old).request([b"MSET b 1 a 1".split()], lambda replies: None)
        world.run(1000, lambda: old.engine.sharding.ledger.records)
        old.acknowledged = len(old.stream)
        old.kill()
        world.fail_over(0, kill=True)
        change(*world.owner(B).engine.sharding.ledger.records.values())
        world.run(5000)
        assert bool(other.sharding.locks.holds) == stays
        assert other.keys.databases.open(0).size == (count is not None)
        assert [logged in line for line in world.lines] == [True] * bool(logged)
