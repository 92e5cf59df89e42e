"""When the engine learns of the end of the cluster machine's lease."""

from __future__ import annotations

from math import inf
from unittest.mock import Mock

import pytest
from shardkv_node.cluster import engine_lease

NOW = 100


@pytest.fixture
def lease(monkeypatch):
    monkeypatch.setattr(engine_lease.clock, "unix_ms", lambda: 1000 * NOW)
    engine, machine = Mock(), Mock(leased_until=inf)
    engine.scripts.running, machine.view.state = None, "ok"
    lease = engine_lease.EngineLease(engine, machine, lambda: NOW, lambda _: lease.follow())
    lease.follow()
    return lease


def seconds_left(lease):
    return lease.engine.time.lease / 1000 - NOW


@pytest.mark.parametrize("seconds", [2, -1])
def test_a_lease_that_gets_shorter_is_passed_on_at_once(lease, seconds):
    lease.machine.leased_until = NOW + seconds
    lease.follow()
    assert seconds_left(lease) == seconds


def test_the_lease_is_passed_on_as_soon_as_the_cluster_is_up(lease):
    lease.machine.view.state, lease.machine.leased_until = "fail", NOW + 2
    lease.follow()
    lease.machine.view.state = "ok"
    lease.follow()
    assert seconds_left(lease) == 2


def test_the_machine_hears_once_of_an_expiry_and_the_next_lease_counts_at_once(lease):
    lease.machine.leased_until = NOW - 1
    lease.handle_expiry()
    assert seconds_left(lease) > 3600
    lease.machine.leased_until = NOW + 2
    lease.follow()
    assert seconds_left(lease) == 2
