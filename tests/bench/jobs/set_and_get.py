"""The control: a job is a SET and a GET. It shows what a busy machine adds to the other ratios."""

import os
import time

import redis
from server_url import url

n, client, began = int(os.environ["JOBS"]), redis.from_url(url()), time.time()
for i in range(n):
    assert client.set(f"key:{i}", i)
    assert int(client.get(f"key:{i}")) == i
print(time.time() - began)
