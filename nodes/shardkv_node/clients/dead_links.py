"""Finds a connection to another node that has died silently, for example because a firewall has forgotten it.

A forwarded or relayed request may block for any time. So its connection is judged by the answers of the other host's
TCP, which come however busy the node there is. The bus also has probes of its own (``shardkv/cluster/bus/probes.py``).
"""

import socket
from math import ceil
from typing import TYPE_CHECKING, Final

from ..platforms import TCP_KEEPIDLE

if TYPE_CHECKING:
    from trio.socket import SocketType

    from shardkv.config import Config

    from .polled import Polled

#: An idle connection ends after this many unanswered probes, one a second. Fewer would be lost by chance.
_PROBES: Final = 4
_LONGEST_IDLE_SECONDS: Final = 3600
#: In this time TCP sends the same data three times, so that chance does not explain their loss.
_LEAST_PATIENCE: Final = 1.0


def patience_of(config: Config) -> float:
    """Return after how many ``seconds_unanswered`` a connection counts as dead."""
    return max(config.cluster_node_timeout / 2000, _LEAST_PATIENCE)


def probe_when_idle(sock: Polled | SocketType, config: Config) -> None:
    """Have the kernel probe a connection that is idle for a node timeout, and end it if there is no answer."""
    idle = min(ceil(config.cluster_node_timeout / 1000) or 1, _LONGEST_IDLE_SECONDS)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in ((TCP_KEEPIDLE, idle), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, _PROBES)):
        sock.setsockopt(socket.IPPROTO_TCP, option, value)
