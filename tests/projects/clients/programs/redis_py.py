"""Steps with redis-py."""

import itertools
import os
import sys
import time

import redis

way = sys.argv[1]
places = [(host, int(port)) for host, port in (place.split(":") for place in sys.argv[2:])]
if way == "endpoint":
    client = redis.Redis(*places[0], db=3, socket_timeout=1)
else:
    sentinel = redis.Sentinel(places, socket_timeout=1)
    client = sentinel.master_for("mymaster", db=3) if way == "sentinel" else sentinel.slave_for("mymaster", db=3)

for number in itertools.count():
    try:
        assert client.mget("a", "b") == [b"1", b"2"]
        if way != "replica":
            client.sadd(os.environ["KEY"], number)
        print("ok", client.role()[0].decode() if way == "replica" else number, flush=True)
    except redis.RedisError as error:
        print("error", error, flush=True)
    time.sleep(0.02)
