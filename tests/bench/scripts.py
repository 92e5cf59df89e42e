"""What scripts cost beside redis-server: EVALSHA of one GET, of ten INCRs, of a plain loop; and ten thousand scripts in
the cache."""

from collections.abc import Iterator
from functools import partial
from hashlib import sha1
from itertools import product
from typing import Final

from tests.support.oracle import Redis
from tests.support.processes import Node

from .figures import Figure
from .measure import SETTINGS, Plan, in_turns, resident, run
from .workloads import Workload

SCRIPTS: Final = {
    "one GET": "return redis.call('get', KEYS[1])",
    "ten INCRs": "for i = 1, 10 do redis.call('incr', KEYS[1]) end return 1",
    "a loop of 1,000": "local sum = 0 for i = 1, 1000 do sum = sum + i end return sum",
}
#: The time that a script may take, as a multiple of redis-server's.
MOST: Final = {"one GET": 1.5, "ten INCRs": 1.5, "a loop of 1,000": 2.0}
#: Scripts in the cache, and the bytes that each may take.
CACHED: Final = 10_000
BYTES_MOST: Final = 4096


def _sha(script: str) -> str:
    return sha1(script.encode()).hexdigest()


def _library(script: str) -> str:
    """A library with the script as a function, both named by its SHA-1."""
    return f"#!lua name={_sha(script)}\nredis.register_function('{_sha(script)}', function(KEYS) {script} end)"


def figures(plan: Plan) -> Iterator[Figure]:
    with Node(**SETTINGS) as node, Redis(**SETTINGS) as redis:
        for server in (node, redis):
            with plan.pinned(server).client() as client:
                client.must("SET", "text", "xxx")
                for script in SCRIPTS.values():
                    client.must("SCRIPT", "LOAD", script)
                    client.must("FUNCTION", "LOAD", _library(script))
        for depth, (name, script), command in product(plan.requests, SCRIPTS.items(), ("EVALSHA", "FCALL")):
            words = (command, _sha(script), "1", "text" if "get" in script else "number")
            workload = Workload(name, words, weight=2 if name == "one GET" else 10)
            ours, theirs = in_turns(plan.rounds, partial(run, workload=workload, depth=depth, plan=plan), node, redis)
            yield Figure(f"{command} of {name}, depth {depth}", "µs", ours.cpu_us, theirs.cpu_us, MOST[name])
    with Node(**SETTINGS) as node, node.client() as client:
        client.must("EVAL", "return 1", 0)
        before = resident(node)
        client.pipeline([("SCRIPT", "LOAD", f"return redis.call('get', 'key:{n}')") for n in range(CACHED)])
        yield Figure("a script in the cache", "bytes", (resident(node) - before) / CACHED, most=BYTES_MOST)
