"""Jobs through streaq."""

import asyncio
import os
import time

from server_url import url
from streaq import Worker

n = int(os.environ["JOBS"])
worker, producer = (Worker(redis_url=url(), handle_signals=False) for _ in range(2))


async def add(a, b):
    return a + b


worker.task(add)
enqueue = producer.task(add).enqueue


async def main():
    async with producer:
        began = time.time()
        working = asyncio.create_task(worker.run_async())
        tasks = [await enqueue(i, i) for i in range(n)]
        assert [(await task.result(timeout=60)).result for task in tasks] == [2 * i for i in range(n)]
        assert not working.done()
        print(time.time() - began, flush=True)
        os._exit(0)


asyncio.run(main())
