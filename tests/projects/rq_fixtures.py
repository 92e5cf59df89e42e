"""A pytest plugin for rq's suite, which otherwise stalls on every server.

A worker of rq unsubscribes before it stops its subscriber thread. If that thread reads the confirmation in between, it
sleeps for the minute that rq allows it, and redis-py 8.2 waits for it in ``stop``. So the sleep is shortened here.
"""

from typing import Any, Final

from redis.client import PubSub

SLEEP_SECONDS_MAX: Final = 0.5


def pytest_configure() -> None:
    run_in_thread = PubSub.run_in_thread

    def run_with_short_sleeps(pubsub: PubSub, sleep_time: float = 0.0, *more: Any, **named: Any) -> Any:
        return run_in_thread(pubsub, min(sleep_time, SLEEP_SECONDS_MAX), *more, **named)

    PubSub.run_in_thread = run_with_short_sleeps
