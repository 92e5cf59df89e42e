"""For each built-in type, the memory that a snapshot copies although no client writes."""

import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Final

from tests.support.processes import Node, wait_for
from tests.support.replication import replication
from tests.support.sized_values import TYPES
from tests.support.wire import Client

from .figures import Figure
from .measure import Plan

DATA: Final = 64 * 2**20
#: The bytes of a value. Collections and JSON documents of the first size have their compact encodings.
SIZES: Final = (1000, 30_000)
#: For each type, a command that reads a value, and its arguments after the key.
READS: Final = {
    "string": "GET",
    "appended string": "GET",
    "list": "LRANGE 0 -1",
    "set": "SMEMBERS",
    "sorted set": "ZRANGE 0 -1",
    "hash": "HGETALL",
    "JSON string": "JSON.GET",
    "JSON object": "JSON.GET",
    "stream": "XRANGE - +",
    "array": "ARGETRANGE 0 999",
    "HyperLogLog": "GET",
    "time series": "TS.RANGE - +",
    "Bloom filter": "BF.EXISTS a",
    "Cuckoo filter": "CF.EXISTS a",
    "count-min sketch": "CMS.QUERY a",
    "top-k": "TOPK.LIST",
    "t-digest": "TDIGEST.MAX",
    "vector set": "VEMB 0",
}


def _used(client: Client) -> int:
    return int(replication(client, "memory")["used_memory"])


def _private_bytes(pid: int) -> int:
    return 1024 * int(re.findall(r"Private_Dirty:\s+(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text())[0])


def _copied_by_child(client: Client) -> int:
    client.must("BGSAVE")
    wait_for(lambda: replication(client, "persistence")["rdb_bgsave_in_progress"] == "0", 300)
    return int(replication(client, "persistence")["rdb_last_cow_size"])


def copied_shares(kind: str, size: int, total: int) -> tuple[float, float]:
    """The shares of the data that the child copies by itself, and that reading every key copies."""
    requests, (name, *arguments) = TYPES[kind](b"key", size, Random(1)), READS[kind].split()
    with Node(save="", maxmemory="8gb", maxmemory_policy="allkeys-lru") as node, node.client(timeout=300) as client:
        client.must("SET", "first", 1)
        empty, fixed, batches = _used(client), _copied_by_child(client), []
        while (data := _used(client) - empty) < total:
            batches.append(keys := [b"%d:%d" % (len(batches), number) for number in range(300_000 // size)])
            client.pipeline([key if word == b"key" else word for word in words] for key in keys for words in requests)
        by_child = max(0, _copied_by_child(client) - fixed)
        client.must("CONFIG", "SET", "rdb-key-save-delay", 10**9)
        client.must("BGSAVE")
        child = int(Path(f"/proc/{node.pid}/task/{node.pid}/children").read_text())
        os.kill(child, signal.SIGSTOP)
        try:
            client.must(name, batches[0][0], *arguments)
            before = _private_bytes(child)
            for keys in batches:
                client.pipeline((name, key, *arguments) for key in keys)
            return by_child / data, (_private_bytes(child) - before) / data
        finally:
            os.kill(child, signal.SIGKILL)


def figures(plan: Plan) -> Iterator[Figure]:
    """``plan.cases`` has parts of the types' names, separated by commas."""
    for kind in TYPES:
        for size in SIZES if any(case in kind for case in plan.cases.split(",")) else ():
            for cause, share in zip(("the child", "reads"), copied_shares(kind, size, plan.size(DATA)), strict=True):
                yield Figure(f"{kind} of {size} bytes: copied by {cause}", "times the data", share)
