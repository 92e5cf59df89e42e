"""Rate limits: ``LIMIT.TAKE user:7 100 60`` allows 100 requests per minute.

Load it with ``shardkv-node --loadmodule examples/modules/rate_limiter.py``. A key holds the time at which its budget is
full again (the generic cell rate algorithm), and expires then.
"""

from math import ceil
from typing import Annotated

from shardkv.module import Between, Changes, Context, Module, ReplyError

module = Module("limit", version="1.0.0")

Positive = Annotated[int, Between(1, 10**9)]


@module.command("LIMIT.TAKE")
def take(ctx: Context, key: Changes, limit: Positive, seconds: Positive, *, cost: Positive = 1) -> list[int]:
    """Takes from a budget that refills evenly. Returns 1 and 0, or 0 and the milliseconds to wait."""
    stored = ctx.read_string(key) or b"0"
    if not stored.isdigit():
        raise ReplyError("ERR the key does not hold a rate limit")
    now, window = ctx.now * 1000, seconds * 1_000_000  # in microseconds, for limits above 1,000 a second
    full_at = max(now, int(stored)) + max(1, cost * window // limit)
    wait = full_at - now - window
    if wait > 0:
        return [0, ceil(wait / 1000)]
    expiry = ceil(full_at / 1000)
    ctx.store(key, full_at)
    ctx.expire_at(key, expiry)
    ctx.touch(key, "limit.take")
    ctx.replicate(b"SET", key, b"%d" % full_at, b"PXAT", b"%d" % expiry)  # the result: a replica's clock differs
    return [1, 0]
