"""Jobs through RQ."""

import operator
import os
import time

import redis
import rq
from server_url import url

n, client = int(os.environ["JOBS"]), redis.from_url(url())
queue, began = rq.Queue(connection=client), time.time()
jobs = [queue.enqueue(operator.add, i, i) for i in range(n)]
worker = rq.SimpleWorker([queue], connection=client)
worker.unsubscribe = lambda: None  # it waits a minute if its thread reads the reply before being told to stop
worker.work(burst=True, logging_level="WARNING")
assert [job.return_value() for job in jobs] == [2 * i for i in range(n)]
print(time.time() - began)
