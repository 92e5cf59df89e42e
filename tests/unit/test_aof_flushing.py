"""When the AOF is written, fsynced and rewritten."""

import pytest

from shardkv.persist.aof.flushing import ALWAYS, EVERYSEC, INTERVAL, PATIENCE, SLOW_SYNC, Flushing
from shardkv.persist.aof.state import FAILURES_MAX, AofState


@pytest.mark.parametrize("policy", [ALWAYS, EVERYSEC])
def test_an_fsync_has_its_turn_once_a_second(policy: str) -> None:
    flushing = Flushing()
    flushing.size += 5
    assert flushing.may_sync(policy, 10.0)
    flushing.began(10.0)
    flushing.size += 5
    assert not flushing.may_sync(policy, 10.0 + INTERVAL)
    flushing.ended(0.01, ok=True)
    assert flushing.synced == 5
    assert not flushing.may_sync(policy, 10.5)
    assert flushing.may_sync(policy, 10.0 + INTERVAL)


def test_a_failed_fsync_covers_nothing() -> None:
    flushing = Flushing()
    flushing.size += 5
    flushing.began(10.0)
    flushing.ended(0.01, ok=False)
    assert flushing.synced == 0


def test_no_leaves_it_to_the_kernel() -> None:
    assert not Flushing().may_sync("no", 10.0)


def test_a_write_waits_only_for_a_slow_fsync_or_for_the_one_after_it() -> None:
    flushing = Flushing()
    for now, seconds, may_write in ((10, 0.01, True), (11, 0.9, True), (12, 0.01, False), (13, 0.01, True)):
        flushing.began(now)
        assert flushing.may_write(EVERYSEC, now + 0.005) == may_write
        assert seconds < SLOW_SYNC or not flushing.may_write(EVERYSEC, now + SLOW_SYNC)
        flushing.ended(seconds, ok=True)


def test_a_write_waits_for_the_thread_for_two_seconds_and_no_longer() -> None:
    flushing = Flushing()
    assert flushing.may_write(EVERYSEC, 9.0)
    flushing.size += 5
    flushing.began(9.0)
    assert not flushing.may_write(EVERYSEC, 10.1)
    assert not flushing.may_write(EVERYSEC, 10.1 + PATIENCE - 0.01)
    assert flushing.delayed == 0
    assert flushing.may_write(EVERYSEC, 10.1 + PATIENCE)
    assert flushing.delayed == 1
    assert not flushing.may_write(EVERYSEC, 12.2)
    flushing.ended(0.01, ok=True)
    assert flushing.may_write(EVERYSEC, 12.3)


@pytest.mark.parametrize("policy", [ALWAYS, "no"])
def test_the_other_policies_never_wait(policy: str) -> None:
    flushing = Flushing()
    flushing.began(9.0)
    assert flushing.may_write(policy, 10.1)


def test_another_file_begins_on_disk() -> None:
    flushing = Flushing()
    flushing.size += 5
    flushing.began(9.0)
    flushing.open(70)
    assert flushing.may_write(EVERYSEC, 10.1)
    flushing.ended(0.01, ok=True)
    assert (flushing.size, flushing.synced) == (70, 70)


def test_a_write_that_fails_is_complained_of_now_and_then_and_tried_once_a_second() -> None:
    flushing = Flushing()
    assert flushing.complains(10.0)
    assert not flushing.may_retry(10.9)
    assert flushing.may_retry(11.0)
    assert not flushing.complains(39.0)
    assert flushing.complains(41.0)
    flushing.recovered()
    assert flushing.complains(42.0)


# ---- rewriting


def _enabled(**fields: int) -> AofState:
    state = AofState(enabled=True)
    for name, value in fields.items():
        setattr(state, name, value)
    return state


def test_growth_triggers_an_aof_rewrite() -> None:
    assert _enabled(size=2000, base_size=1000).grown(100, 64) == 100
    assert _enabled(size=1999, base_size=1000).grown(100, 64) is None
    assert _enabled(size=2000, base_size=1000).grown(0, 64) is None
    assert _enabled(size=60, base_size=10).grown(100, 64) is None
    assert _enabled(size=500, base_size=0).grown(100, 64) == 49900
    assert AofState(size=2000, base_size=1000).grown(100, 64) is None


def test_rewrites_that_keep_failing_are_tried_less_and_less() -> None:
    state = _enabled()
    for _ in range(FAILURES_MAX):
        assert not state.limited(1000)
        state.began()
        state.ended(1.0, 0, ok=False)
    assert not state.rewrite_ok
    assert state.limited(1000)
    assert state.minutes_to_wait == 1
    assert state.limited(1059)
    assert not state.limited(1060)
    state.ended(1.0, 0, ok=False)
    assert state.limited(1060)
    assert state.minutes_to_wait == 2
    state.ended(1.0, 0, ok=True)
    assert not state.limited(1061)
    assert (state.failures, state.rewrite_ok) == (0, True)


def test_to_end_a_rewrite_on_purpose_is_no_failure() -> None:
    state = _enabled()
    state.ended(1.0, 0, ok=False, aborted=True)
    assert (state.failures, state.rewrite_ok, state.scheduled) == (0, True, False)


def test_a_log_that_has_no_base_yet_tries_until_it_has() -> None:
    state = AofState(enabled=True, awaiting_base=True)
    state.began()
    state.ended(1.0, 0, ok=False)
    assert state.scheduled


def test_writes_are_refused_while_the_log_cannot_be_written() -> None:
    state = _enabled()
    assert state.refusal is None
    state.write_fault = "No space left on device"
    assert state.refusal == "MISCONF Errors writing to the AOF file: No space left on device"
    state.enabled = False
    assert state.refusal is None


def test_a_rewrite_that_clients_wait_for_is_tried_again_within_seconds() -> None:
    state = AofState(failures=10, lasting_fault="Input/output error")
    assert [state.limited(now) for now in (1000, 1001, 1010)] == [True, True, False]
