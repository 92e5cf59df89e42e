"""Periodic jobs in virtual time."""

import pytest
import trio
from shardkv_node.process.periodic import (
    HAS_WORK,
    UNTIL_WOKEN,
    Alarm,
    Rest,
    pass_slowly,
    poll,
    repeat,
    scheduler,
    this_task_is_routine,
    wake_jobs,
    while_true,
)
from trio.testing import MockClock


def test_jobs_run_at_multiples_of_their_interval_until_cancelled() -> None:
    slow: list[float] = []
    fast: list[float] = []

    async def main() -> None:
        with trio.move_on_after(1.05):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(repeat, 0.5, lambda: slow.append(trio.current_time()))
                await trio.sleep(0.63)
                await repeat(0.1, lambda: fast.append(trio.current_time()))
        await trio.sleep(5)

    trio.run(main, clock=MockClock(autojump_threshold=0))
    assert slow == pytest.approx([0.5, 1.0])
    assert fast == pytest.approx([0.7, 0.8, 0.9, 1.0])


def test_polling_ends_with_the_condition_or_its_error() -> None:
    async def main() -> None:
        await poll(1, lambda: trio.current_time() > 2.5)
        assert trio.current_time() == 3
        with pytest.raises(ValueError, match="invalid literal"):
            await poll(1, lambda: int("x"))
        with trio.CancelScope() as scope:
            await repeat(1, scope.cancel)
        assert trio.current_time() == 5

    trio.run(main, clock=MockClock(autojump_threshold=0))


def test_a_task_that_is_awake_calls_due_jobs_once() -> None:
    calls: list[float] = []
    clock = MockClock(autojump_threshold=0)

    async def main() -> None:
        with trio.move_on_after(2.5):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(repeat, 1, lambda: calls.append(trio.current_time()))
                await trio.sleep(0.5)
                assert not scheduler().call_due()
                clock.jump(0.75)
                assert scheduler().call_due()
                assert calls == [1.25]

    trio.run(main, clock=clock)
    assert calls == [1.25, 2.0]


@pytest.mark.parametrize(("interval", "expected"), [(0.1, [0.06, 0.2]), (0.01, [0.006, 0.02]), (1, [1, 2])])
def test_a_task_that_is_awake_calls_jobs_a_little_early_and_no_more_often(interval, expected) -> None:
    calls: list[float] = []

    async def main() -> None:
        with trio.move_on_after(2.5 * interval):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(repeat, interval, lambda: calls.append(trio.current_time()))
                for _ in range(4):
                    await trio.sleep(0.3 * interval)
                    scheduler().call_early()

    trio.run(main, clock=MockClock(autojump_threshold=0))
    assert calls == pytest.approx(expected)


def calls_of_a_job(rest, story, seconds):
    """When a job with an interval of 0.1 s is called, while a routine task plays a story."""
    calls = []

    async def play():
        this_task_is_routine()
        await story()
        await trio.sleep_forever()

    async def main():
        with trio.move_on_after(seconds):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(play)
                await repeat(0.1, lambda: calls.append(round(trio.current_time(), 3)), rest)

    trio.run(main, clock=MockClock(autojump_threshold=0))
    return calls


def at(moments, event):
    async def story():
        for moment in moments:
            await trio.sleep_until(moment)
            event()

    return story


@pytest.mark.parametrize(
    ("rest", "expected"),
    [
        (UNTIL_WOKEN, [0.1]),
        (Rest(0.75), [0.1, 0.85, 1.6]),
        (Rest(0.01, every=1), [round(0.1 * beat, 3) for beat in range(1, 21)]),
        (Rest(every=1), [0.1, 1, 2]),
        (Rest(under_requests=0.5), [0.1]),
    ],
)
def test_a_job_rests_as_long_as_it_says(rest, expected):
    assert calls_of_a_job(lambda: rest, at([], None), 2.05) == expected


def test_an_event_has_a_resting_job_called_once_within_its_interval():
    assert calls_of_a_job(lambda: UNTIL_WOKEN, at([1.12, 1.13, 1.31], wake_jobs), 3) == [0.1, 1.2, 1.4]


def test_each_step_of_a_task_is_an_event_unless_the_task_is_routine():
    async def story():
        await trio.sleep_until(0.55)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(trio.sleep, 1)

    assert calls_of_a_job(lambda: UNTIL_WOKEN, story, 3) == [0.1, 0.6, 1.6]


@pytest.mark.parametrize(("rest", "expected"), [(UNTIL_WOKEN, []), (Rest(under_requests=0.5), [1.5, 2, 2.5])])
def test_requests_concern_only_a_job_that_asks_and_are_followed_by_one_more_call(rest, expected):
    story = at([1.12, 1.3, 1.7], lambda: scheduler().note_requests())
    assert calls_of_a_job(lambda: rest, story, 5) == [0.1, *expected]


def test_the_slow_pass_finds_work_for_which_no_event_came(monkeypatch):
    has_work = []

    async def story():
        await at([1.1], lambda: has_work.append(True))()
        await pass_slowly()

    monkeypatch.delenv("SHARDKV_CHECK_JOBS")
    assert calls_of_a_job(while_true(lambda: has_work), story, 10.25) == [0.1, 10.1, 10.2]


def test_in_tests_such_work_is_a_fault():
    rests = [UNTIL_WOKEN]

    def forget_the_event():
        scheduler().check_rests()
        rests.append(HAS_WORK)
        scheduler().check_rests()
        with pytest.raises(AssertionError, match="No event has woken"):
            scheduler().check_rests()
        wake_jobs()
        scheduler().check_rests()

    assert calls_of_a_job(lambda: rests[-1], at([1.15], forget_the_event), 1.25) == [0.1, 1.2]


def test_an_alarm_is_punctual_and_takes_a_job_with_a_period_along() -> None:
    rings: list[float] = []

    def ring() -> None:
        rings.append(trio.current_time())
        alarm.set(0.4)

    async def story() -> None:
        await trio.sleep(0.3)
        await alarm.run()

    alarm = Alarm(ring)
    assert calls_of_a_job(lambda: Rest(every=1), story, 2.0) == [0.1, 0.7, 1.5]
    assert rings == pytest.approx([0.3, 0.7, 1.1, 1.5, 1.9])


def test_a_busy_task_calls_the_alarms_first_and_serves_its_clients_between_the_jobs() -> None:
    calls: list[str] = []
    clock = MockClock(autojump_threshold=0)
    alarm = Alarm(lambda: calls.append("alarm"))

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            for _ in range(3):
                nursery.start_soon(repeat, 1, lambda: calls.append("job"))
            nursery.start_soon(alarm.run)
            await trio.sleep(0.5)
            calls.clear()
            alarm.set(0.5)
            clock.jump(0.5)
            scheduler().call_due(lambda: calls.append("round"))
            nursery.cancel_scope.cancel()

    trio.run(main, clock=clock)
    assert calls == ["alarm", *["job", "round"] * 3]


def test_a_job_is_not_called_if_a_request_has_just_cancelled_it() -> None:
    calls: list[str] = []
    clock = MockClock(autojump_threshold=0)

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            for _ in range(2):
                nursery.start_soon(repeat, 1, lambda: calls.append("job"))
            await trio.sleep(0.5)
            clock.jump(0.5)
            scheduler().call_due(nursery.cancel_scope.cancel)

    trio.run(main, clock=clock)
    assert calls == ["job"]


def test_the_time_is_renewed_before_jobs_and_before_other_tasks() -> None:
    noted, ages = [0.0], []

    def work() -> None:
        ages.append(trio.current_time() - noted[-1])

    async def main() -> None:
        scheduler().before_work = lambda: noted.append(trio.current_time())
        with trio.move_on_after(2.5):
            await repeat(1.0, work)
        await trio.sleep(7)
        work()

    trio.run(main, clock=MockClock(autojump_threshold=0))
    assert ages == [0.0] * 3
