"""Vector sets beside redis-server's: the CPU time of VADD and VSIM, and how many of the nearest are found."""

from collections.abc import Iterator, Sequence
from random import Random
from typing import Final

from shardkv.types.vectors.codes import singles
from tests.support.oracle import RedisOfWheel
from tests.support.processes import Node, Server

from .figures import Figure
from .measure import Plan

ELEMENTS: Final = 5_000
SEARCHES: Final = 2_000
#: Dimensions, and options of VADD.
FORMS: Final = ((100, ()), (768, ()), (100, ("NOQUANT",)), (768, ("BIN",)))
#: The unit and the goal of each figure, as a multiple of redis-server's.
GOALS: Final = {"VADD": ("µs", 2.5, None), "VSIM": ("µs", 1.5, None), "recall": ("", None, 0.98)}


def _vectors(random: Random, dimension: int) -> Iterator[bytes]:
    """Vectors around a hundred centres, like text embeddings."""
    centres = [[random.gauss(0, 1) for _ in range(dimension)] for _ in range(100)]
    while True:
        yield singles(random.gauss(middle, 1.0) for middle in random.choice(centres)).tobytes()


def _measure(server: Server, dimension: int, options: Sequence[str], elements: int) -> tuple[float, ...]:
    """The CPU time of VADD and of VSIM, and the share of the ten nearest that VSIM finds."""
    vectors = _vectors(Random(dimension), dimension)
    with server.client(timeout=120) as client:
        client.must("FLUSHALL")
        began = server.cpu_seconds()
        for name in range(elements):
            client.must("VADD", "v", "FP32", next(vectors), name, *options)
        added = server.cpu_seconds()
        wanted = [next(vectors) for _ in range(SEARCHES)]
        found = [client.must("VSIM", "v", "FP32", vector) for vector in wanted]
        searched = server.cpu_seconds()
        truth = [client.must("VSIM", "v", "FP32", vector, "TRUTH") for vector in wanted]
    hits = sum(len({*some} & {*best}) for some, best in zip(found, truth, strict=True))
    return (added - began) / elements * 1e6, (searched - added) / SEARCHES * 1e6, hits / SEARCHES / 10


def figures(plan: Plan) -> Iterator[Figure]:
    with Node(save="") as ours, RedisOfWheel(save="") as theirs:
        for dimension, options in FORMS:
            sides = (_measure(server, dimension, options, plan.size(ELEMENTS)) for server in (ours, theirs))
            for (what, (unit, most, least)), *pair in zip(GOALS.items(), *sides, strict=True):
                yield Figure(" ".join([f"{what}, {dimension} dimensions", *options]), unit, *pair, most, least)
