"""Ten million TS.ADD over 10,000 series with a retention period: does memory stay level, and do requests wait?"""

from __future__ import annotations

import math
import socket
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from tests.support.processes import Node
from tests.support.wire import request

from .modules import TIMEOUT, cpu_seconds, load, resident_bytes

SERIES: Final = 10_000
SAMPLES: Final = 1_000  #: per series, one a second
PIPELINE: Final = 200
#: Small chunks and a short period, so that each series frees many chunks; all series do that at the same moment.
SETTINGS: Final = ("RETENTION", 100_000, "CHUNK_SIZE", 256, "LABELS", "kind", "sensor")
MOST_GROWTH: Final = 1.05
MOST_WORK_MS: Final = 20.0


@dataclass(frozen=True, slots=True)
class Result:
    """Resident megabytes after each quarter; the node's most CPU time from one pipeline's end to the next."""

    megabytes: list[float]
    worked_ms: float


def measure(series: int, progress: Callable[[str], None]) -> Result:
    """Fills the series in turns. Housekeeping falls between the ends of two pipelines, so none is missed."""
    heads = [b"*4" + request("TS.ADD", f"sensor:{number}")[2:] for number in range(series)]
    batches = [[*heads[first : first + PIPELINE], b""] for first in range(0, series, PIPELINE)]
    megabytes, worst = [], 0.0
    with Node(save="") as node, socket.create_connection((node.host, node.port), TIMEOUT) as link:
        load(node, (("TS.CREATE", f"sensor:{number}", *SETTINGS) for number in range(series)))
        worked, replies = cpu_seconds(node), link.makefile("rb")
        for second in range(1, SAMPLES + 1):
            sample = request(1000 * second, f"{20 + math.sin(second):.2f}")[4:]
            for batch in batches:
                link.sendall(sample.join(batch))
                expected = b":%d\r\n" % (1000 * second) * (len(batch) - 1)
                assert replies.read(len(expected)) == expected
                before, worked = worked, cpu_seconds(node)
                worst = max(worst, worked - before)
            if second % (SAMPLES // 4) == 0:
                progress(f"retention: {second * series:,} samples")
                megabytes.append(resident_bytes(node) / 1e6)
        replies.close()
    return Result(megabytes, 1000 * worst)


def as_text(result: Result) -> str:
    """The result in two lines."""
    return (
        f"resident MB after each quarter: {', '.join(f'{size:.1f}' for size in result.megabytes)}\n"
        f"most CPU time for a pipeline of {PIPELINE}, housekeeping included: {result.worked_ms:.1f} ms"
    )


def missed(result: Result) -> list[str]:
    """A line for each budget that is exceeded."""
    complaints = []
    if (growth := result.megabytes[-1] / result.megabytes[0]) > MOST_GROWTH:
        complaints.append(f"retention: memory grew {growth:.2f} times after the first quarter")
    if result.worked_ms > MOST_WORK_MS:
        complaints.append(f"retention: a pipeline waited for {result.worked_ms:.0f} ms of work")
    return complaints
