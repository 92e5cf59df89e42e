"""The keyspace events of the fast path's write handlers.

The fast path reports a change for a handler that is listed here, if the dirty count has grown: the event, then a second
one that the handler has set (``next_event``), then ``del`` if the key is gone. Other writes are left to their Python
commands while a key concerns other clients.
"""

from typing import Final, Literal

_COMMANDS: Final = {
    "append": "append",
    "del": "del unlink delex",
    "expire": "expire pexpire pexpireat",
    "hdel": "hdel",
    "hexpire": "hexpire hpexpire hexpireat hpexpireat hgetex",
    "hincrby": "hincrby",
    "hincrbyfloat": "hincrbyfloat",
    "hset": "hset hmset hsetnx hsetex",
    "incrby": "incr decr incrby decrby",
    "incrbyfloat": "incrbyfloat",
    "lpop": "lpop",
    "lpush": "lpush",
    "lrem": "lrem",
    "lset": "lset",
    "persist": "persist",
    "pfadd": "pfadd pfmerge",
    "restore": "restore",
    "rpop": "rpop",
    "rpush": "rpush",
    "sadd": "sadd",
    "set": "set setex psetex setnx getset",
    "setrange": "setrange",
    "spop": "spop",
    "srem": "srem",
    "xadd": "xadd",
    "xdel": "xdel xackdel",
    "xtrim": "xtrim",
    "zadd": "zadd geoadd",
    "zincr": "zincrby",
    "zpopmax": "zpopmax",
    "zpopmin": "zpopmin",
    "zrem": "zrem",
    "zremrangebyrank": "zremrangebyrank",
    "zremrangebyscore": "zremrangebyscore",
}

#: The event of each command. False means that the command's change is not reported to anyone.
EVENTS: Final[dict[str, str | Literal[False]]] = {
    **dict.fromkeys(("xack", "xautoclaim", "xclaim"), False),
    **{name: event for event, names in _COMMANDS.items() for name in names.split()},
}
