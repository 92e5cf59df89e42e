"""Periodic jobs in virtual time."""

from __future__ import annotations

import pytest
import trio
from shardkv_node.process.periodic import Alarm, call_due_jobs, call_jobs_early, poll, repeat, slow_down, still_idle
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
                assert not call_due_jobs()
                clock.jump(0.75)
                assert call_due_jobs()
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
                    call_jobs_early()

    trio.run(main, clock=MockClock(autojump_threshold=0))
    assert calls == pytest.approx(expected)


def test_slowed_jobs_return_to_their_interval_at_once() -> None:
    calls: list[float] = []

    async def main() -> None:
        slow_down(0.5, lambda: trio.current_time() < 1.1)
        assert still_idle()
        with trio.move_on_after(1.35):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(repeat, 0.1, lambda: calls.append(trio.current_time()))
                await trio.sleep(1.15)
                assert not still_idle()

    trio.run(main, clock=MockClock(autojump_threshold=0))
    assert calls == pytest.approx([0.5, 1.0, 1.2, 1.3])


def test_an_alarm_is_punctual_and_takes_slowed_jobs_along() -> None:
    rings: list[float] = []
    calls: list[float] = []

    def ring() -> None:
        rings.append(trio.current_time())
        alarm.set(0.4)

    async def main() -> None:
        slow_down(1.0, lambda: True)
        with trio.move_on_after(2.0):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(repeat, 0.1, lambda: calls.append(trio.current_time()))
                await trio.sleep(0.3)
                await alarm.run()

    alarm = Alarm(ring)
    trio.run(main, clock=MockClock(autojump_threshold=0))
    assert rings == pytest.approx([0.3, 0.7, 1.1, 1.5, 1.9])
    assert calls == pytest.approx([0.3, 1.1])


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
            call_due_jobs(lambda: calls.append("round"))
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
            call_due_jobs(nursery.cancel_scope.cancel)

    trio.run(main, clock=clock)
    assert calls == ["job"]
