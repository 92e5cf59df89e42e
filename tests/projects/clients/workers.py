"""A queue with workers that use redis-py, and whose jobs are counted."""

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import count
from typing import Final, Self

import redis

from tests.support.processes import wait_for

from .applications import PATIENCE, one_in_each_third

QUEUES: Final = one_in_each_third([f"queue:{number}" for number in range(30)])
_ERRORS: Final = (redis.RedisError, redis.exceptions.RedisClusterException, OSError)
#: Seconds that a job takes, and that a producer rests. So the workers block about half of the time.
_WORK: Final = 0.05
_REST: Final = 0.1


class Workers:
    """Each of ``connectors`` makes clients, for one producer and for one worker of each queue."""

    def __init__(self, connectors: Sequence[Callable[[], redis.Redis | redis.RedisCluster]]) -> None:
        self.done: set[bytes] = set()
        self._acknowledged: set[bytes] = set()
        self._numbers = count()
        self._connect = connectors[0]
        self._producing, self._ending = threading.Lock(), threading.Event()
        loops = [(self._work, connect, queue, _WORK) for connect in connectors for queue in QUEUES]
        loops += [(self._produce, connect, "", _REST) for connect in connectors]
        self._threads = [threading.Thread(target=self._repeat, args=loop, daemon=True) for loop in loops]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ending.set()
        for thread in self._threads:
            thread.join(PATIENCE)

    def _repeat(self, step: Callable[..., None], connect: Callable[[], redis.Redis], queue: str, pause: float) -> None:
        while not self._ending.wait(0.1):
            with suppress(*_ERRORS), connect() as client:
                while not self._ending.wait(pause):
                    step(client, queue)

    def _work(self, client: redis.Redis, queue: str) -> None:
        if job := client.blpop([queue], 1):
            self.done.add(job[1])

    def _produce(self, client: redis.Redis, _: str) -> None:
        for queue in QUEUES if not self._producing.locked() else ():
            client.rpush(queue, job := b"%d" % next(self._numbers))
            self._acknowledged.add(job)

    def take_lost(self) -> int:
        """How many acknowledged jobs have been lost since the last call. The cluster must be healthy."""
        with self._producing, self._connect() as client:
            expected = set(self._acknowledged)
            wait_for(lambda: not any(map(client.llen, QUEUES)), PATIENCE, "the queues are empty")
            # A job that has left its queue may still be on its way.
            deadline = time.monotonic() + 5
            while (lost := expected - self.done) and time.monotonic() < deadline:
                time.sleep(0.05)
        self._acknowledged -= expected
        return len(lost)
