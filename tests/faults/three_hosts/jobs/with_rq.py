"""Jobs through RQ."""

import sys

import rq
from numbering import SENTINELS, finish, produce
from redis.sentinel import Sentinel

queue = rq.Queue(connection=Sentinel(SENTINELS).master_for("mymaster"))
if sys.argv[1:]:
    rq.SimpleWorker([queue], connection=queue.connection).work(logging_level="WARNING")
else:
    produce(lambda number: queue.enqueue(finish, number))
