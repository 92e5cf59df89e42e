"""Vector sets beside redis-server's: the CPU time of VADD and VSIM, and how many of the nearest are found."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from random import Random
from typing import Final

from shardkv.types.vectors.codes import singles
from tests.support.oracle import RedisOfWheel
from tests.support.processes import Node, Server

ELEMENTS: Final = 5_000
SEARCHES: Final = 2_000
#: Dimensions, and options of VADD.
FORMS: Final = ((100, ()), (768, ()), (100, ("NOQUANT",)), (768, ("BIN",)))
#: Limits: CPU time as a multiple of redis-server's, and the allowed loss of recall.
MOST: Final = {"VADD": 2.5, "VSIM": 1.5}
LESS: Final = 0.02


@dataclass(frozen=True, slots=True)
class Figures:
    """Of one server: microseconds of CPU time, and the share of the ten nearest that VSIM finds."""

    add: float
    search: float
    recall: float


@dataclass(frozen=True, slots=True)
class Row:
    """One form of vectors."""

    form: str
    ours: Figures
    theirs: Figures


def _vectors(random: Random, dimension: int) -> Iterator[bytes]:
    """Vectors around a hundred centres, like text embeddings."""
    centres = [[random.gauss(0, 1) for _ in range(dimension)] for _ in range(100)]
    while True:
        yield singles(random.gauss(middle, 1.0) for middle in random.choice(centres)).tobytes()


def _measure(server: Server, dimension: int, options: Sequence[str], elements: int) -> Figures:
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
    return Figures((added - began) / elements * 1e6, (searched - added) / SEARCHES * 1e6, hits / SEARCHES / 10)


def compare(elements: int, progress: Callable[[str], None]) -> list[Row]:
    """All forms, on both servers one after the other."""
    rows = []
    with Node(save="") as ours, RedisOfWheel(save="") as theirs:
        for dimension, options in FORMS:
            form = f"{dimension} dimensions {' '.join(options)}".rstrip()
            progress(form)
            rows.append(Row(form, *(_measure(server, dimension, options, elements) for server in (ours, theirs))))
    return rows


def as_table(rows: Sequence[Row]) -> str:
    """A text table: ours / redis-server's."""
    lines = [f"{'vector sets, microseconds of CPU':34} {'VADD':>13} {'VSIM':>13} {'recall':>15}"]
    for row in rows:
        add, search = (f"{getattr(row.ours, what):.0f} / {getattr(row.theirs, what):.0f}" for what in ("add", "search"))
        lines.append(f"{row.form:34} {add:>13} {search:>13} {row.ours.recall:7.3f} / {row.theirs.recall:.3f}")
    return "\n".join(lines)


def missed(rows: Sequence[Row]) -> list[str]:
    """The missed targets."""
    complaints = []
    for row in rows:
        for name, ours, theirs in (
            ("VADD", row.ours.add, row.theirs.add),
            ("VSIM", row.ours.search, row.theirs.search),
        ):
            if ours > MOST[name] * theirs:
                times = f"{ours / theirs:.1f} times redis-server's CPU, promised {MOST[name]}"
                complaints.append(f"{name}, {row.form}: {times}")
        if row.ours.recall < row.theirs.recall - LESS:
            complaints.append(f"VSIM, {row.form}: finds {row.ours.recall:.3f}, redis-server {row.theirs.recall:.3f}")
    return complaints
