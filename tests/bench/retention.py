"""Ten million TS.ADD over 10,000 series with a retention period: does memory stay level, and do requests wait?"""

import math
import socket
from collections.abc import Iterator
from typing import Final

from tests.support.processes import Node
from tests.support.wire import request

from .figures import Figure
from .measure import Plan, cpu_seconds, resident
from .modules import TIMEOUT, load

SERIES: Final = 10_000
SAMPLES: Final = 1_000  #: per series, one a second
PIPELINE: Final = 200
#: Small chunks and a short period, so that each series frees many chunks; all series do that at the same moment.
_SERIES_OPTIONS: Final = ("RETENTION", 100_000, "CHUNK_SIZE", 256, "LABELS", "kind", "sensor")
MOST_GROWTH: Final = 1.05
MOST_WORK_MS: Final = 20.0


def figures(plan: Plan) -> Iterator[Figure]:
    """Fills the series in turns. Housekeeping falls between the ends of two pipelines, so none is missed."""
    series = plan.size(SERIES)
    heads = [b"*4" + request("TS.ADD", f"sensor:{number}")[2:] for number in range(series)]
    batches = [[*heads[first : first + PIPELINE], b""] for first in range(0, series, PIPELINE)]
    megabytes, worst = [], 0.0
    with Node(save="") as node, socket.create_connection((node.host, node.port), TIMEOUT) as link:
        load(node, (("TS.CREATE", f"sensor:{number}", *_SERIES_OPTIONS) for number in range(series)))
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
                megabytes.append(resident(node) / 1e6)
        replies.close()
    yield Figure("resident memory at the end and after a quarter", "MB", megabytes[-1], megabytes[0], MOST_GROWTH)
    yield Figure(f"the most CPU time for a pipeline of {PIPELINE}", "ms", 1000 * worst, most=MOST_WORK_MS)
