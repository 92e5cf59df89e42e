"""Clients whose TLS handshakes have not finished.

A step of a handshake takes as long as a thousand requests. So these clients are polled apart, in two queues that each
count as one descriptor of the reactor's: a storm of reconnects then delays the bus, the replicas and connected clients
by two steps a round. One queue is for the first step and one for the rest, or no handshake would end before all had
begun.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, cast

from .poller import READ, Poller, make_poller

if TYPE_CHECKING:
    from .connection import Connection
    from .tls import SecureSocket


class _Queue:
    def __init__(self) -> None:
        self.poller = make_poller()
        self._ready: list[tuple[int, int]] = []

    def next_ready(self) -> int:
        """A descriptor that has or has had input; -1 if there is none."""
        self._ready = self._ready or self.poller.poll(0)
        return self._ready.pop(0)[0] if self._ready else -1


class Handshakes:
    """``poller`` is the reactor's. ``drop`` closes a connection whose handshake has failed."""

    def __init__(self, poller: Poller, drop: Callable[[Connection], None]) -> None:
        self._drop = drop
        self._new, self._begun = _Queue(), _Queue()
        self._by_fd: dict[int, tuple[Connection, _Queue]] = {}
        self.queues = {queue.poller.fileno(): queue for queue in (self._new, self._begun)}
        for fd in self.queues:
            poller.register(fd, READ)

    def add(self, fd: int, connection: Connection, *, begun: bool = False) -> None:
        """Take a client, which the reactor does not poll for input yet."""
        queue = self._begun if begun else self._new
        queue.poller.register(fd, READ)
        self._by_fd[fd] = connection, queue

    def discard(self, fd: int) -> None:
        """Forget a client, if it is here."""
        if fd in self._by_fd:
            self._by_fd.pop(fd)[1].poller.unregister(fd)

    def step(self, queue: int) -> None:
        """Go on with the next client of the queue with this descriptor."""
        fd = self.queues[queue].next_ready()
        if fd not in self._by_fd:
            return
        connection = self._by_fd[fd][0]
        self.discard(fd)
        try:
            cast("SecureSocket", connection.sock).shake_hands()
        except BlockingIOError:
            self.add(fd, connection, begun=True)
        except OSError:
            self._drop(connection)
        else:
            connection.rearm()

    def close(self) -> None:
        """Close the queues' descriptors."""
        for queue in self.queues.values():
            queue.poller.close()
