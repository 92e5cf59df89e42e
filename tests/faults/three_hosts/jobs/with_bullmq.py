"""Jobs through BullMQ's Python client."""

import asyncio
import sys

from bullmq import Queue, Worker
from numbering import SENTINELS, finish, produce
from redis.asyncio.sentinel import Sentinel


def options():
    return {"connection": Sentinel(SENTINELS).master_for("mymaster", decode_responses=True)}


async def work():
    async def process(job, token):
        finish(job.data["number"])

    await Worker("jobs", process, options() | {"autorun": False}).run()


if sys.argv[1:]:
    asyncio.run(work())
else:
    with asyncio.Runner() as runner:
        queue = Queue("jobs", options())
        produce(lambda number: runner.run(queue.add("job", {"number": number})))
