"""A job is a page: a session, a view counter, five fragments (a miss stores them), sometimes an invalidation."""

import os
import random
import time

import django
from django.conf import settings
from django.core.cache import cache
from server_url import url

settings.configure(
    CACHES={
        "default": {
            "BACKEND": "django.core.cache.backends.redis.RedisCache",
            "LOCATION": url(1),
        }
    }
)
django.setup()

n, rng, began = int(os.environ["JOBS"]), random.Random(1), time.time()
cache.add("views", 0, None)
for i in range(n):
    session = f"session:{rng.randrange(300)}"
    cache.get_or_set(session, {"user": i, "cart": list(range(20))}, 3600)
    cache.touch(session, 3600)
    cache.incr("views")
    names = [f"fragment:{rng.randrange(1000)}" for _ in range(5)]
    found = cache.get_many(names)
    assert all(text.startswith(name) for name, text in found.items())
    if missing := {name: name + "<p>text</p>" * 200 for name in names if name not in found}:
        cache.set_many(missing, 300)
    if i % 10 == 0:
        cache.delete_many(names)
assert cache.get("views") == n
print(time.time() - began)
