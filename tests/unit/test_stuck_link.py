"""When a replica gives up a link that is stuck."""

import pytest

from shardkv.replication.replica import ReplicaLink, Settings, State
from shardkv.replication.stuck_link import OutageWatch, SilenceWatch

BACK = 30.0


def verdicts(state, *, last_io=0.0, offset=90, heard=True, outage=True):
    """How often it is found stuck in the ten seconds after an outage. The primary has the offset 100."""
    link, watch = ReplicaLink(Settings(60, b"", b"", b"", 0), 0.0), OutageWatch()
    link.state, link.last_io, link.up_since = state, last_io, 0.0
    assert not watch.finds_stuck(link, BACK - 1, (offset, 100), suspected=outage, heard=heard)
    return sum(watch.finds_stuck(link, BACK + at, (offset, 100), suspected=False, heard=heard) for at in range(10))


@pytest.mark.parametrize("state", [State.CONNECT, State.CONNECTING, State.PSYNC, State.TRANSFER, State.CONNECTED])
def test_a_link_that_stays_silent_is_replaced_once(state):
    assert verdicts(state) == 1
    assert verdicts(state, last_io=BACK + 1) == 0
    assert verdicts(state, outage=False) == 0


def test_a_silent_link_stays_if_the_replica_lacks_nothing_or_is_loading():
    assert verdicts(State.CONNECTED, offset=100) == 0
    assert verdicts(State.LOADING) == 0


def test_a_link_is_replaced_if_the_primary_gets_no_acknowledgements():
    assert verdicts(State.CONNECTED, last_io=BACK + 1, offset=100, heard=False) == 1


def redials(state, *, is_behind=True, primary_runs=True, step=0.1):
    """How often a link on which nothing arrives is found dead within one node timeout of 2 s."""
    link, watch = ReplicaLink(Settings(60, b"", b"", b"", 0), 0.0), SilenceWatch()
    link.state = state
    times = [BACK + step * number for number in range(int(2 / step) + 1)]
    heard = times if primary_runs else [BACK] * len(times)
    return sum(
        watch.finds_dead(link, now, 2.0, is_behind=is_behind, heard_at=at) for now, at in zip(times, heard, strict=True)
    )


@pytest.mark.parametrize("state", [State.CONNECTING, State.GREETING, State.CONNECTED])
def test_a_link_that_owes_bytes_is_dead_only_if_both_nodes_are_running(state):
    assert redials(state) == 1
    assert redials(state, primary_runs=False) == 0
    assert redials(state, step=1.0) == 0


def test_an_idle_link_and_a_full_sync_may_be_silent():
    assert redials(State.CONNECTED, is_behind=False) == redials(State.TRANSFER) == 0
