"""For each built-in type, the resident memory of a full cache whose values change in size."""

from collections.abc import Iterator
from random import Random
from typing import Final

from shardkv.resp.request_bytes import pack_request
from tests.support.processes import Node
from tests.support.replication import replication
from tests.support.sized_values import TYPES, Words

from .figures import Figure
from .measure import Plan, resident
from .pipelines import Pipelines

LIMIT: Final = 200 * 2**20
#: docs/sizing.md advises this factor, plus ``BESIDE``, except for the types of ``FACTORS``.
FACTOR: Final = 1.25
BESIDE: Final = 100 * 2**20
FACTORS: Final = dict.fromkeys(("time series", "Bloom filter", "count-min sketch", "top-k", "t-digest"), 1.5)
#: The size of the values in each phase, and how much is written in it, as a share of the limit.
PHASES: Final = ((300, 0.8), (3000, 1.3), (1000, 1.3))
#: Values in one pipeline. All pipelines of a phase have the same values under new keys.
_BATCH: Final = 200
_MARK: Final = b"########"


def _requests(kind: str, key: bytes, size: int, rng: Random) -> list[Words]:
    """Requests that fail if their key is evicted between them are sent as a transaction."""
    requests = TYPES[kind](key, rng.randint(size * 9 // 10, size * 11 // 10), rng)
    return [(b"MULTI",), *requests, (b"EXEC",)] if kind in ("count-min sketch", "top-k", "t-digest") else requests


def highest_resident(kind: str, limit: int) -> int:
    """The most bytes that the node's process holds."""
    rng, highest, batches = Random(1), 0, 0
    with Node(save="", maxmemory=limit, maxmemory_policy="allkeys-lfu") as node, node.client() as client:
        for size, share in PHASES:
            keys = [b"%b:%d" % (_MARK, number) for number in range(_BATCH)]
            requests = [words for key in keys for words in _requests(kind, key, size, rng)]
            template, written, batch_bytes = b"".join(map(pack_request, requests)), 0, 0
            with Pipelines(node) as writer:
                while written < share * limit:
                    batches += 1
                    writer.run(template.replace(_MARK, b"%08d" % batches), len(requests))
                    if not batch_bytes:
                        usages = client.pipeline(
                            ("MEMORY", "USAGE", key.replace(_MARK, b"%08d" % batches)) for key in keys
                        )
                        counted = [usage for usage in usages if usage]  # some may have been evicted
                        batch_bytes = sum(counted) * _BATCH // len(counted)
                    written += batch_bytes
                    highest = max(highest, resident(node))
        assert int(replication(client, "stats")["evicted_keys"])
    return highest


def figures(plan: Plan) -> Iterator[Figure]:
    """The goal is what the manual advises. ``plan.cases`` has parts of the types' names, separated by commas."""
    limit = plan.size(LIMIT)
    for kind in TYPES:
        if any(case in kind for case in plan.cases.split(",")):
            factor = (highest_resident(kind, limit) - BESIDE) / limit
            yield Figure(f"{kind}: memory beyond 100 MB", "times maxmemory", factor, most=FACTORS.get(kind, FACTOR))
