"""A primary's view of its replicas: when keepalives are due."""

from dataclasses import replace

from shardkv.replication.primary import Due, Ping, Primary, Replica, Rules

RULES = Rules(
    timeout=60_000, ping_period=10_000, backlog_ttl=0, diskless=True, diskless_delay=5_000, diskless_max=0, max_lag=10
)
BEGIN = 1_700_000_000_000


def due(primary: Primary, now: int) -> list[Due]:
    """What is to be done at a time."""
    return primary.due(now, RULES, quiet=False, has_backlog=True)


def test_the_first_ping_comes_a_period_after_the_first_replica() -> None:
    primary = Primary()
    primary.attach_online(Replica(1, speaks=False), 0, BEGIN)
    assert due(primary, BEGIN + 100) == []
    primary.attach_online(Replica(2, speaks=False), 0, BEGIN + 5_000)
    assert due(primary, BEGIN + 9_999) == []
    assert due(primary, BEGIN + 10_000) == [Ping()]
    assert due(primary, BEGIN + 10_100) == []


def test_the_wait_for_more_replicas_ends_when_all_that_are_known_are_there() -> None:
    """A replica that resyncs partially counts; a client that only fetches a snapshot does not."""
    primary, rules = Primary(), replace(RULES, followers=3)

    def begins(now: int, rules: Rules = rules) -> int:
        snapshot = primary.snapshot_due(now, rules)
        return 0 if snapshot is None else len(snapshot.replicas)

    primary.attach_waiting(Replica(1, takes_mark=True), BEGIN)
    primary.attach_online(Replica(2), 0, BEGIN)
    primary.attach_waiting(Replica(3, takes_mark=True, snapshot_only=True), BEGIN)
    assert begins(BEGIN + 4_999) == 0
    assert begins(BEGIN + 5_000) == 2
    primary.attach_waiting(Replica(4, takes_mark=True), BEGIN + 100)
    assert begins(BEGIN + 100) == 3
    assert begins(BEGIN + 100, RULES) == 0
