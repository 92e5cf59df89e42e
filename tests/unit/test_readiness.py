"""Each part adds and removes its own reason for checks, and the node skips them while there is none."""

from itertools import permutations

import pytest

from shardkv.state.readiness import CheckReason
from tests.support.engine_client import EngineClient

#: The requests that add and remove each reason for checks.
CAUSES = {
    CheckReason.PAUSED: ("CLIENT PAUSE 1000 WRITE", "CLIENT UNPAUSE"),
    CheckReason.MONITORED: ("MONITOR", "RESET"),
    CheckReason.INSTRUMENTED: ("CONFIG SET slowlog-log-slower-than 0", "CONFIG SET slowlog-log-slower-than 10000"),
    CheckReason.MAXMEMORY: ("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0"),
    CheckReason.REPLICA: ("REPLICAOF primary.invalid 1", "REPLICAOF NO ONE"),
}


@pytest.mark.parametrize(("first", "second"), list(permutations(CAUSES, 2)), ids=lambda reason: reason.name)
def test_removing_one_reason_leaves_the_other(first: CheckReason, second: CheckReason) -> None:
    kv = EngineClient()
    kv("CONFIG", "SET", "replica-ignore-maxmemory", "no", "replica-serve-stale-data", "yes")
    readiness, clients = kv.engine.readiness, {first: kv.other(), second: kv.other()}
    for reason, step, left in (
        (first, 0, {first}),
        (second, 0, {first, second}),
        (first, 1, {second}),
        (second, 1, set()),
    ):
        clients[reason].send(*CAUSES[reason][step].split())
        assert (readiness.check_reasons, readiness.skips_checks) == (left, not left)


def test_a_stale_replica_stops_objecting_when_it_is_promoted() -> None:
    kv = EngineClient()
    kv("REPLICAOF", "primary.invalid", 1)
    assert not kv.engine.readiness.serves_replica_reads
    kv("CONFIG", "SET", "replica-serve-stale-data", "yes")
    assert kv.engine.readiness.serves_replica_reads
    kv("CONFIG", "SET", "replica-serve-stale-data", "no")
    assert kv.engine.readiness.check_reasons == {CheckReason.REPLICA, CheckReason.STALE}
    kv("REPLICAOF", "NO", "ONE")
    assert kv.engine.readiness.skips_checks


@pytest.mark.parametrize("request_", ["WATCH a", "BLPOP a 0", "CLIENT TRACKING ON"])
def test_writes_are_reported_until_the_last_observer_disconnects(request_: str) -> None:
    kv = EngineClient()
    clients = [kv.other(), kv.other()]
    for client in clients:
        client.send(*request_.split())
    for client in clients:
        assert (kv.engine.observers.interests.observed, kv.db.observed) == (True, True)
        kv.engine.clients.disconnect(client.session)
    kv.engine.tick(kv.engine.time.now)
    assert (kv.engine.observers.interests.observed, kv.db.observed) == (False, False)
