"""Messages through a consumer group of FastStream."""

import asyncio
import os
import time

from faststream.redis import RedisBroker, StreamSub
from server_url import url

n = int(os.environ["JOBS"])
broker = RedisBroker(url(), logger=None)
results, finished = [], asyncio.Event()


@broker.subscriber(stream=StreamSub("jobs", group="workers", consumer="one"))
async def add(a: int, b: int):
    results.append(a + b)
    if len(results) == n:
        finished.set()


async def main():
    await broker.start()
    began = time.time()
    for i in range(n):
        await broker.publish({"a": i, "b": i}, stream="jobs")
    await finished.wait()
    assert results == [2 * i for i in range(n)]
    print(time.time() - began)
    await broker.stop()


asyncio.run(main())
