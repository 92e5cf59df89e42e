"""BullMQ's Python client runs the same Lua scripts as the one for Node.js."""

import asyncio
import os
import time

from bullmq import Queue, Worker
from server_url import url

JOBS = int(os.environ["JOBS"])
OPTIONS = {"connection": url(), "prefix": os.environ.get("PREFIX", "bull")}


async def main():
    queue, began = Queue("mail", OPTIONS), time.time()
    for i in range(JOBS):
        await queue.add("send", {"to": f"user{i}@example.org", "i": i, "body": "x" * 100})

    async def double(job, token):
        return job.data["i"] * 2

    completed = asyncio.Queue()
    worker = Worker("mail", double, OPTIONS | {"concurrency": 5})
    worker.on("completed", lambda job, result: completed.put_nowait(result))
    assert sorted([await completed.get() for _ in range(JOBS)]) == [2 * i for i in range(JOBS)]
    print(time.time() - began, flush=True)
    os._exit(0)  # an orderly close waits for the worker's blocking call


asyncio.run(main())
