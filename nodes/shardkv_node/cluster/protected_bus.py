"""Protected mode on the cluster bus: a node that asks its peers for no proof takes links only from its own host."""

from collections.abc import Callable
from math import inf
from socket import socket

from shardkv.cluster.timing import LOG_INTERVAL

from ..process.clock import stopwatch


class ProtectedBus:
    """Stands between the bus port and the bus."""

    def __init__(
        self, take: Callable[[socket], None], denies: Callable[[object], bool], log: Callable[[str, str], None]
    ) -> None:
        """``denies``: whether protected mode keeps a peer's address out."""
        self._take = take
        self._denies = denies
        self._log = log
        self._logged_at = -inf

    def take(self, sock: socket) -> None:
        """Pass a new connection on, or close it. Nodes of one host may know each other by its outer address."""
        try:
            peer, own = sock.getpeername(), sock.getsockname()
        except OSError:
            sock.close()
            return
        if peer[0] == own[0] or not self._denies(peer):
            self._take(sock)
            return
        sock.close()
        if stopwatch() >= self._logged_at + LOG_INTERVAL:
            self._logged_at = stopwatch()
            self._log(
                "warning",
                f"A node at {peer[0]} cannot join, because this one is in protected mode. Give all nodes the same "
                "cluster-auth-secret or requirepass, or set protected-mode no.",
            )
