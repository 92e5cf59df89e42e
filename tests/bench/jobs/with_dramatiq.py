"""Jobs through dramatiq."""

import os
import time

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend
from server_url import url

n = int(os.environ["JOBS"])
broker = RedisBroker(url=url())
broker.add_middleware(Results(backend=RedisBackend(url=url())))
dramatiq.set_broker(broker)


@dramatiq.actor(store_results=True)
def add(a, b):
    return a + b


began = time.time()
messages = [add.send(i, i) for i in range(n)]
worker = dramatiq.Worker(broker, worker_threads=2)
worker.start()
assert [message.get_result(block=True, timeout=60000) for message in messages] == [2 * i for i in range(n)]
print(time.time() - began, flush=True)
os._exit(0)
