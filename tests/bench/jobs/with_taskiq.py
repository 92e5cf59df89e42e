"""Jobs through taskiq, on a stream."""

import asyncio
import os
import time

from server_url import url
from taskiq.receiver import Receiver
from taskiq_redis import RedisAsyncResultBackend, RedisStreamBroker

n = int(os.environ["JOBS"])
broker = RedisStreamBroker(url()).with_result_backend(RedisAsyncResultBackend(url()))


@broker.task(task_name="add")
async def add(a, b):
    return a + b


async def main():
    await broker.startup()
    began = time.time()
    working = asyncio.create_task(Receiver(broker, max_async_tasks=10, run_startup=False).listen(asyncio.Event()))
    tasks = [await add.kiq(i, i) for i in range(n)]
    assert [(await task.wait_result(timeout=60)).return_value for task in tasks] == [2 * i for i in range(n)]
    assert not working.done()
    print(time.time() - began, flush=True)
    os._exit(0)


asyncio.run(main())
