"""What a full cache needs of its machine: memory and disk, as multiples of ``maxmemory``."""

import contextlib
import re
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Final

from tests.support.processes import Node
from tests.support.replication import link_to, replication

from .figures import Figure
from .measure import Plan, memory_with_children, resident
from .pipelines import send

LIMIT: Final = 500 * 2**20
#: The most that a node may grow by while it does not save.
MOST: Final = 1.25
#: Writes between two measurements take this share (1/n) of the limit.
PORTIONS: Final = 100


def _writes(rng: Random, size: int, count: int, keys: int) -> Iterator[tuple[bytes, ...]]:
    """Values of about ``size`` bytes, which cannot be compressed."""
    for _ in range(count):
        yield (
            b"SET",
            b"%d:%d" % (size, rng.randrange(keys)),
            rng.randbytes(rng.randint(size * 9 // 10, size * 11 // 10)),
        )


def _disk(node: Node) -> int:
    total = 0
    for path in node.folder.rglob("*"):
        with contextlib.suppress(OSError):
            total += path.stat().st_size
    return total


def figures(plan: Plan) -> Iterator[Figure]:
    """The growth of memory and the size of the files in each situation."""
    limit, rng, found = plan.size(LIMIT, 5), Random(1), dict[str, float]()

    def note(name: str, size: int) -> None:
        found[name] = max(found.get(name, 0), size / limit)

    def write(size: int) -> None:
        send(node, _writes(rng, size, limit // PORTIONS // size, 2 * limit // size))

    options = {"save": "", "maxmemory": limit, "maxmemory_policy": "allkeys-lru", "repl_diskless_sync_delay": 0}
    with Node(**options) as node, node.client(timeout=120) as client:
        empty, shared = resident(node), memory_with_children(node.pid)
        for name, size in (("full", 300), ("values change in size", 3000), ("values change in size", 1000)):
            for _ in range(2 * PORTIONS):
                write(size)
                note(f"memory: {name}", resident(node) - empty)
        client.must("BGSAVE")
        while replication(client, "persistence")["rdb_bgsave_in_progress"] == "1":
            write(1000)
            note("memory: with the child that saves", memory_with_children(node.pid) - shared)
        note("disk: a snapshot", _disk(node))
        for mode in ("disabled", "swapdb"):
            with Node(**options, repl_diskless_load=mode) as replica, replica.client(timeout=120) as copy:
                before = resident(replica)
                link_to(node, copy, 120)
                copy.must("REPLICAOF", "NO", "ONE")
                link_to(node, copy, 120)
                peak = int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{replica.pid}/status").read_text())[0]) * 1024
                note(f"memory: a replica's second full sync, repl-diskless-load {mode}", peak - before)
        (node.folder / "dump.rdb").unlink()
        client.must("CONFIG", "SET", "appendonly", "yes")
        rewrites = 0
        while rewrites < 2:
            state = replication(client, "persistence")
            if state["aof_rewrite_in_progress"] == "0":
                rewrites = int(state["aof_rewrites"])
                write(1000)
            note("disk: the AOF, without writes during its rewrite", _disk(node))
    for name, share in found.items():
        without_copy = name in ("memory: full", "memory: values change in size")
        yield Figure(name, "times maxmemory", share, most=MOST if without_copy else None)
