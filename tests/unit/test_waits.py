"""Each wait that shardkv adds to a request has a latency event."""

from collections.abc import Callable
from functools import partial
from math import inf

import pytest

from shardkv.cluster.quorum.in_sync import AwaitCopies, Copy
from shardkv.engine.engine import Engine
from shardkv.keyspace.slots import key_slot
from shardkv.state.client_pause import FOREVER, Reason
from shardkv.state.replication.held_replies import HeldReplies, Recipient
from shardkv.state.replication.reply_waits import ReplyWaits
from shardkv.state.replication.synced_writes import SyncedWrites
from shardkv.state.sharding.locks import Hold
from tests.support.engine_client import EngineClient

FAST, SLOW = Copy("fast", "1"), Copy("slow", "1")


def pause(engine: Engine, reason: Reason) -> Callable[[], object]:
    engine.readiness.pause(FOREVER, True, reason)
    return partial(engine.readiness.unpause, reason)


def gather(engine: Engine, renewing: bool) -> Callable[[], object]:
    engine.replication.downstream.await_copies(AwaitCopies((), 0, inf, gathering=True, renewing=renewing))
    return partial(engine.replication.downstream.await_copies, AwaitCopies((), 0, inf))


def hand_over(engine: Engine) -> Callable[[], object]:
    engine.sharding.migrating_keys.shut([key_slot(b"k")])
    return partial(engine.sharding.migrating_keys.open, [key_slot(b"k")])


def lock(engine: Engine) -> Callable[[], object]:
    locks, hold = engine.sharding.locks, Hold(b"id", 0, 0, 0, engine.time.now, logged=False)
    locks.take(hold, [b"k"], whole=False)
    locks.publish()
    return lambda: (locks.free(hold), locks.advance(engine.time.now))


@pytest.fixture
def kv() -> EngineClient:
    kv = EngineClient()
    kv.engine.time.stopwatch = lambda: kv.now / 1000
    kv("CONFIG", "SET", "latency-monitor-threshold", 500)
    return kv


def longest(kv: EngineClient) -> dict[str, int]:
    """The longest spike of each event, in seconds."""
    return {event: round(most / 1000) for event, _, _, most in kv.engine.statistics.instruments.latency.latest()}


@pytest.mark.parametrize("gives_up", [False, True])
@pytest.mark.parametrize(
    ("obstruct", "event"),
    [
        (partial(gather, renewing=False), "quorum-wait"),
        (partial(gather, renewing=True), "lease-wait"),
        (partial(pause, reason=Reason.FAILOVER), "handover-wait"),
        (hand_over, "handover-wait"),
        (lock, "lock-wait"),
        (partial(pause, reason=Reason.CLIENT), ""),
    ],
)
def test_a_postponed_request_records_its_whole_wait(
    kv: EngineClient, obstruct: Callable[[Engine], Callable[[], object]], event: str, gives_up: bool
) -> None:
    writer, clear = kv.other(), obstruct(kv.engine)
    writer.send("SET", "k", 1)
    kv.wait(1000)
    kv.engine.readiness.unpause(Reason.SHUTDOWN)  # Paused requests run, and are postponed again.
    kv.settle()
    kv.wait(1000)
    if gives_up:
        kv.engine.clients.disconnect(writer.session)
    clear()
    kv.settle()
    assert writer.taken() == (b"" if gives_up else b"+OK\r\n")
    assert longest(kv) == ({event: 2} if event else {})
    assert kv("SLOWLOG", "LEN") == 0


@pytest.mark.parametrize("end", ["acknowledged", "left out", "lease renewed"])
def test_a_held_reply_blames_what_it_has_waited_for(kv: EngineClient, end: str) -> None:
    acks, client = kv.engine.replication.quorum_acks, Recipient()
    held = HeldReplies(acks, SyncedWrites(int, lambda words: None))
    waits = ReplyWaits(held, kv.engine.statistics)
    acks.apply_order(AwaitCopies((FAST, SLOW), 0, 9.0 if end == "lease renewed" else inf))
    acks.wrote(100, b"")
    for piece in b"+O", b"K\r\n":
        held.keep(client, piece, 100, 10.0)
    acks.acknowledged(FAST, 100, 10.0)
    if end != "left out":
        acks.acknowledged(SLOW, 100, 12.0 if end == "acknowledged" else 10.0)
    if end != "acknowledged":
        waits.before_order(12.0)
        acks.apply_order(AwaitCopies((FAST,), 1, inf))
        waits.after_order(12.0)
    assert len(list(held.due(partial(waits.count, now=12.0)))) == 2
    assert longest(kv) == {"lease-wait" if end == "lease renewed" else "quorum-wait": 2}
    report, histogram = kv.raw("LATENCY", "DOCTOR"), kv.engine.statistics.stats.quorum_waits
    assert (b"2000 ms for the replica slow" in report) == (end != "lease renewed")
    assert b"replica fast" not in report
    assert (sum(histogram.counts), sum(histogram.seconds)) == (1, 2.0)
