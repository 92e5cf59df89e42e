"""How the cost of a request grows with its arguments: every command that repeats some, with 1,000 and 10,000.

It runs in process, with ``maxmemory``, a client that caches all keys, keyspace events and a replica's stream. The fast
path is off: it leaves long requests to Python, and that step would look like growth.
"""

import gc
import time
from collections.abc import Iterator
from itertools import chain, product
from typing import Final

from shardkv.declaration.grammar import Arg, Kind
from shardkv.declaration.spec import Command
from tests.support.command_tables import ALL_COMMANDS
from tests.support.engine_client import EngineClient

from .figures import Figure
from .measure import Plan

COUNTS: Final = (1_000, 10_000)
#: Allowed growth of the time for one argument. A quadratic request would approach 10.
MOST: Final = 3.0
#: By the prefix or the group of a command: a request that gives a key an element.
MAKING: Final = {
    "string": "SET {key} 1",
    "generic": "RPUSH {key} 1",
    "bitmap": "SET {key} 1",
    "hyperloglog": "PFADD {key} {n}",
    "list": "RPUSH {key} {n}",
    "set": "SADD {key} {n}",
    "hash": "HSET {key} {n} 1",
    "sorted-set": "ZADD {key} {n} {n}",
    "geo": "GEOADD {key} 1 1 {n}",
    "array": "ARSET {key} {n} 1",
    "stream": "XADD {key} {n} f v | XGROUP CREATE {key} 1 0 | XREADGROUP GROUP 1 1 STREAMS {key} >",
    "json": "JSON.SET {key} $ []",
    "ts": "TS.ADD {key} {n} 1",
    "bf": "BF.ADD {key} {n}",
    "cf": "CF.RESERVE {key} 100000",
    "cms": "CMS.INITBYDIM {key} 10 2",
    "topk": "TOPK.RESERVE {key} 3",
    "tdigest": "TDIGEST.CREATE {key} | TDIGEST.ADD {key} {n}",
}
#: Words by the name of their argument, where a number is not valid.
WORDS: Final = {
    "script": "return 1",
    "path": "$",
    "encoding": "u8",
    "longitude": "1",
    "latitude": "1",
    "quantile": "0.5",
    "seconds": "1000",
    "milliseconds": "1000000",
    "unix-time-seconds": "4000000000",
    "unix-time-milliseconds": "4000000000000",
}
#: They need another node, or end this one.
SKIPPED: Final = ("cluster", "migrate", "module", "debug", "shutdown", "trimslots")


def _repeats(arg: Arg) -> bool:
    return arg.many or any(map(_repeats, arg.parts))


def _words(arg: Arg, count: int, keys: list[str], number: int = 1) -> Iterator[str]:
    """An argument, ``count`` times if it can be repeated. Its keys are appended to ``keys``."""
    if arg.optional and not _repeats(arg):
        return
    for turn, each in enumerate(range(1, count + 1) if arg.many else (number,)):
        if arg.token is not None and (arg.each_token or not turn):
            yield arg.token
        if arg.kind is Kind.KEY:
            keys.append(f"key:{len(keys)}")
            yield keys[-1]
        elif arg.kind in (Kind.BLOCK, Kind.ONE_OF):
            for part in arg.parts if arg.kind is Kind.BLOCK else arg.parts[:1]:
                yield from _words(part, 1 if arg.many else count, keys, each)
        elif arg.kind is not Kind.TOKEN:
            yield str(count) if arg.name.startswith("num") else WORDS.get(arg.name, str(each))


def _observe(kv: EngineClient) -> None:
    kv("CONFIG", "SET", "maxmemory", "8gb", "maxmemory-policy", "allkeys-lru", "notify-keyspace-events", "KEA")
    kv.other(resp3=True)("CLIENT", "TRACKING", "ON", "BCAST")
    kv.other().send("PSUBSCRIBE", "__key*")
    kv.other().send("PSYNC", "?", -1)


def _time(command: Command, count: int) -> tuple[float, bool]:
    """Microseconds for each argument, and whether the reply is an error."""
    kv, keys = EngineClient(), list[str]()
    words = [*command.name.split("|"), *chain.from_iterable(_words(arg, count, keys) for arg in command.grammar)]
    making = MAKING.get(command.name.partition(".")[0]) or MAKING.get(command.group, "PING")
    elements = 1 if len(keys) >= count or command.group == "generic" else count
    for key, number in product(keys, range(1, elements + 1)):
        kv.pipeline(*map(str.split, making.format(key=key, n=number).split("|")))
    _observe(kv)
    gc.disable()
    try:
        started = time.process_time()
        reply = kv.raw(*words)
        return (time.process_time() - started) * 1e6 / count, reply.startswith(b"-")
    finally:
        gc.enable()


def figures(plan: Plan) -> Iterator[Figure]:
    """The time for an argument among many, beside that among few. A refused request shows only its parsing."""
    for name, command in ALL_COMMANDS.items():
        if any(map(_repeats, command.grammar)) and not name.startswith(SKIPPED) and plan.cases in name:
            (few, many), refused = zip(*(_time(command, plan.size(count)) for count in COUNTS), strict=True)
            yield Figure(name + ", refused" * any(refused), "µs", many, few, MOST)
