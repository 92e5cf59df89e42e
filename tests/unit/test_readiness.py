"""Each part raises and withdraws its own objection, and the node is calm while there is none."""

from __future__ import annotations

from itertools import permutations

import pytest

from shardkv.state.readiness import Objection
from tests.support.engine_client import EngineClient

#: The requests that raise and withdraw each objection.
CAUSES = {
    Objection.PAUSED: ("CLIENT PAUSE 1000 WRITE", "CLIENT UNPAUSE"),
    Objection.MONITORED: ("MONITOR", "RESET"),
    Objection.INSTRUMENTED: ("CONFIG SET slowlog-log-slower-than 0", "CONFIG SET slowlog-log-slower-than 10000"),
    Objection.MAXMEMORY: ("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0"),
    Objection.REPLICA: ("REPLICAOF primary.invalid 1", "REPLICAOF NO ONE"),
}


@pytest.mark.parametrize(("first", "second"), list(permutations(CAUSES, 2)), ids=lambda objection: objection.name)
def test_withdrawing_one_objection_leaves_the_other(first: Objection, second: Objection) -> None:
    kv = EngineClient()
    kv("CONFIG", "SET", "replica-ignore-maxmemory", "no")
    readiness, clients = kv.engine.readiness, {first: kv.other(), second: kv.other()}
    for objection, step, left in (
        (first, 0, {first}),
        (second, 0, {first, second}),
        (first, 1, {second}),
        (second, 1, set()),
    ):
        clients[objection].send(*CAUSES[objection][step].split())
        assert (readiness.objections, readiness.calm) == (left, not left)


def test_a_stale_replica_stops_objecting_when_it_is_promoted() -> None:
    kv = EngineClient()
    kv("REPLICAOF", "primary.invalid", 1)
    assert kv.engine.readiness.serves_replica_reads
    kv("CONFIG", "SET", "replica-serve-stale-data", "no")
    assert kv.engine.readiness.objections == {Objection.REPLICA, Objection.STALE}
    kv("REPLICAOF", "NO", "ONE")
    assert kv.engine.readiness.calm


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
