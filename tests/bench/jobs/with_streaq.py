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


async def check_result(task, expected, turns):
    # streaq sleeps 0.1 s after each result. One at a time, the run would mostly measure an idle server.
    async with turns:
        assert (await task.result(timeout=60)).result == expected


async def main():
    async with producer:
        began = time.time()
        working = asyncio.create_task(worker.run_async())
        tasks = [await enqueue(i, i) for i in range(n)]
        turns = asyncio.Semaphore(40)
        await asyncio.gather(*(check_result(task, 2 * i, turns) for i, task in enumerate(tasks)))
        assert not working.done()
        print(time.time() - began, flush=True)
        os._exit(0)


asyncio.run(main())
