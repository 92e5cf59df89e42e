"""Jobs through docket."""

import asyncio
import os
import time

from docket import Docket, Worker
from server_url import url

n = int(os.environ["JOBS"])
results = []


async def add(a, b):
    results.append(a + b)


async def main():
    async with Docket(url=url()) as docket, Worker(docket) as worker:
        began = time.time()
        for i in range(n):
            await docket.add(add)(i, i)
        await worker.run_until_finished()
        assert sorted(results) == [2 * i for i in range(n)]
        print(time.time() - began)


asyncio.run(main())
