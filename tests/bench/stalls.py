"""Client latency during mass deletion and expiry.

A client sends PING continuously and records the longest wait while a node frees a collection of ten million elements,
or a million keys expire in one second. A busy machine causes waits too, so the goal is for the node's
CPU time during a single wait. Both processes get real-time priority where permitted.
"""

import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.support.processes import Node

from .figures import Figure
from .measure import SETTINGS, Plan
from .pipelines import Words, send

#: Elements of a collection that is deleted, and keys that expire together.
ELEMENTS: Final = 10_000_000
KEYS: Final = 1_000_000
#: The longest that a client may wait, in milliseconds.
MOST_MS: Final = 10.0
#: Pause between PINGs. The kernel throttles real-time processes that never idle.
PAUSE_SECONDS: Final = 0.0005
LIMIT_SECONDS: Final = 300.0
AT_ONCE: Final = 1000  # elements in one request


@dataclass(frozen=True, slots=True)
class Case:
    """The data, and the request that starts its removal."""

    name: str
    data: Callable[[int], Iterator[Words]]
    end: Words
    scale: int


def _freed(node: Node) -> bool:
    with node.client() as client:
        return client("DBSIZE") == 0 and b"lazyfree_pending_objects:0\r\n" in client("INFO", "memory")


def _set(count: int) -> Iterator[Words]:
    for start in range(0, count, AT_ONCE):
        yield b"SADD", b"big", *(b"element:%d" % number for number in range(start, start + AT_ONCE))


def _list(count: int) -> Iterator[Words]:
    for start in range(0, count, AT_ONCE):
        yield b"RPUSH", b"big", *(b"element:%d" % number for number in range(start, start + AT_ONCE))


def _hash(count: int) -> Iterator[Words]:
    for start in range(0, count, AT_ONCE):
        numbers = range(start, start + AT_ONCE)
        yield b"HSET", b"big", *(word for number in numbers for word in (b"field:%d" % number, b"x"))


def _zset(count: int) -> Iterator[Words]:
    for start in range(0, count, AT_ONCE):
        numbers = range(start, start + AT_ONCE)
        yield b"ZADD", b"big", *(word for number in numbers for word in (b"%d" % number, b"member:%d" % number))


def _stream(count: int) -> Iterator[Words]:
    for number in range(count // 10):
        yield b"XADD", b"big", b"%d-1" % (number + 1), b"field", b"value"


def _read_stream(count: int) -> Iterator[Words]:
    """A stream whose entries all wait to be acknowledged."""
    yield b"XGROUP", b"CREATE", b"big", b"group", b"0", b"MKSTREAM"
    yield from _stream(count)
    for _ in range(0, count // 10, AT_ONCE):
        yield b"XREADGROUP", b"GROUP", b"group", b"me", b"COUNT", b"%d" % AT_ONCE, b"STREAMS", b"big", b">"


def _ending_hash(count: int) -> Iterator[Words]:
    """A hash whose fields all have a TTL."""
    for start in range(0, count // 10, AT_ONCE):
        numbers = [b"field:%d" % number for number in range(start, start + AT_ONCE)]
        yield b"HSET", b"big", *(word for field in numbers for word in (field, b"x"))
        yield b"HPEXPIRE", b"big", b"100000000", b"FIELDS", b"%d" % AT_ONCE, *numbers


def _ending_fields(count: int) -> Iterator[Words]:
    """Fields of one hash that expire soon after the last is written."""
    yield b"DEBUG", b"SET-ACTIVE-EXPIRE", b"0"
    at = b"%d" % (int(time.time() * 1000) + int(count * 0.03) + 5000)
    for start in range(0, count, AT_ONCE):
        fields = [b"field:%d" % number for number in range(start, start + AT_ONCE)]
        yield b"HSET", b"big", *(word for field in fields for word in (field, b"x"))
        yield b"HPEXPIREAT", b"big", at, b"FIELDS", b"%d" % AT_ONCE, *fields


def _long_string(count: int) -> Iterator[Words]:
    yield b"SET", b"big", b"x" * (count * 50)


def _keys(count: int) -> Iterator[Words]:
    for start in range(0, count, AT_ONCE):
        yield b"MSET", *(word for number in range(start, start + AT_ONCE) for word in (b"key:%d" % number, b"x"))


def _ending_keys(count: int) -> Iterator[Words]:
    """Keys that expire soon after the last is written."""
    yield b"DEBUG", b"SET-ACTIVE-EXPIRE", b"0"
    at = b"%d" % (int(time.time() * 1000) + int(count * 0.03) + 5000)
    for number in range(count):
        yield b"SET", b"key:%d" % number, b"x", b"PXAT", at


def cases(elements: int = ELEMENTS, keys: int = KEYS) -> list[Case]:
    """The deletion and expiry cases."""
    over: Words = (b"SET", b"big", b"x", b"PX", b"50")
    return [
        Case("UNLINK a set", _set, (b"UNLINK", b"big"), elements),
        Case("DEL a set", _set, (b"DEL", b"big"), elements),
        Case("SINTERSTORE over a set", _set, (b"SINTERSTORE", b"big", b"none"), elements),
        Case("a hash expires", _hash, (b"PEXPIRE", b"big", b"50"), elements),
        Case("DEL a hash of fields with times", _ending_hash, (b"DEL", b"big"), elements),
        Case("DEL a sorted set", _zset, (b"DEL", b"big"), elements),
        Case("SET over a list", _list, over, elements),
        Case("DEL a stream", _stream, (b"DEL", b"big"), elements),
        Case("SET over a stream that was read", _read_stream, over, elements),
        Case("DEL a string of 500 MB", _long_string, (b"DEL", b"big"), elements),
        Case("FLUSHALL", _keys, (b"FLUSHALL",), keys),
        Case("FLUSHALL ASYNC with a large set", _set, (b"FLUSHALL", b"ASYNC"), elements),
        Case("fields that end together", _ending_fields, (b"DEBUG", b"SET-ACTIVE-EXPIRE", b"1"), keys),
        Case("keys that end together", _ending_keys, (b"DEBUG", b"SET-ACTIVE-EXPIRE", b"1"), keys),
    ]


@contextmanager
def undisturbed(*pids: int) -> Iterator[None]:
    """Give these processes and this one real-time priority temporarily, where permitted."""
    before = {pid: (os.sched_getscheduler(pid), os.sched_getparam(pid)) for pid in (0, *pids)}
    try:
        for pid in before:
            os.sched_setscheduler(pid, os.SCHED_FIFO, os.sched_param(1))
    except PermissionError:
        pass  # other load may then show in the wall time columns
    try:
        yield
    finally:
        for pid, (policy, param) in before.items():
            if os.sched_getscheduler(pid) != policy:
                os.sched_setscheduler(pid, policy, param)


def _watched(node: Node, case: Case) -> Iterator[Figure]:
    def remove() -> None:
        send(node, [case.end])
        while not _freed(node):
            if time.perf_counter() - begun > LIMIT_SECONDS:
                raise TimeoutError(f"{case.name}: not over after {LIMIT_SECONDS:.0f} s")
            time.sleep(0.05)

    begun, waited, worked = time.perf_counter(), 0.0, 0.0
    with node.client() as client, ThreadPoolExecutor(1) as pool:
        removing = pool.submit(remove)
        while not removing.done():
            before, asked = worked_seconds(node.pid), time.perf_counter()
            client.must("PING")
            waited, worked = max(waited, time.perf_counter() - asked), max(worked, worked_seconds(node.pid) - before)
            time.sleep(PAUSE_SECONDS)
    removing.result()
    yield Figure(f"{case.name}: the node's CPU time during one wait", "ms", 1000 * worked, most=MOST_MS)
    yield Figure(f"{case.name}: the longest wait", "ms", 1000 * waited)


def worked_seconds(pid: int) -> float:
    """How long a process's main thread has been on a processor, to the nanosecond."""
    return int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9


def measure(case: Case) -> list[Figure]:
    """One case on a new node."""
    with Node(**SETTINGS, enable_debug_command="yes") as node:
        send(node, case.data(case.scale))
        with undisturbed(node.pid):
            return list(_watched(node, case))


def figures(plan: Plan) -> Iterator[Figure]:
    for case in cases(plan.size(ELEMENTS), plan.size(KEYS)):
        yield from measure(case) if plan.cases in case.name else ()
