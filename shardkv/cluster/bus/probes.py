"""Probes, by which the two ends of a link show each other that it works.

Many links are idle for good, because their nodes do not ping each other (``liveness/watching.py``). The kernel cannot
judge them: a TCP proxy that is stuck still answers its keepalives, and a busy node reads nothing from a healthy link.
So the bus itself answers a frame of one byte, which never reaches the cluster machine and therefore costs little.

The bus checks its links once a second, and counts these checks in place of the time. A node that has stood still
therefore does not hold that against its peers.
"""

from dataclasses import dataclass
from enum import Enum
from math import ceil
from typing import Final

from ..timing import SILENCE

CHECK_SECONDS: Final = 1.0
DEAD_SECONDS: Final = 4
"""A link is dead if it has been silent for a node timeout and this many seconds."""


class Signal(Enum):
    """The payloads that are no messages. A message is an array of at least two items, so it is longer."""

    PROBE = b"?"
    ANSWER = b"!"


@dataclass(frozen=True, slots=True)
class Schedule:
    """After how many checks without input a link is probed, and after how many it is closed."""

    probe: int
    close: int


def schedule_of(node_timeout: float, *, is_outbound: bool) -> Schedule:
    """The node that has accepted a link waits twice as long, so it sends no probes while those of its peer arrive."""
    close = (max(int(node_timeout), 1) + DEAD_SECONDS) * (1 if is_outbound else 2)
    return Schedule(close - max(DEAD_SECONDS - 1, ceil(node_timeout * SILENCE)), close)
