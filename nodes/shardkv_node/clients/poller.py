"""The readiness of many sockets behind one descriptor that trio can wait for: epoll where there is one, else kqueue.

Both kinds of kernel queue can be waited for themselves, which is what lets one trio task own all client sockets.
"""

import select
from typing import Any, Final, Protocol

from ..platforms import MULTIPLEXING

#: Its attributes differ by platform.
_select: Final[Any] = select

READ = 1
WRITE = 4
#: Descriptors per round. With more, clients and server wait for each other; fewer cost more system calls.
ROUND_MAX = 32


class Poller(Protocol):
    """Register descriptors with READ and WRITE bits."""

    followed: int  #: the interest to register for what ``follow`` makes of READ

    def fileno(self) -> int:
        """The descriptor that is readable while anything is ready."""

    def register(self, fd: int, interest: int) -> None:
        """Begin to watch."""

    def modify(self, fd: int, interest: int) -> None:
        """Change what is watched for."""

    def follow(self, fd: int, interest: int) -> None:
        """Like ``modify``, but READ alone is edge-triggered, so clients are reported in order of arrival. Call it again
        after leaving input, or the end of input, unread."""

    def unregister(self, fd: int) -> None:
        """Stop watching."""

    def poll(self, seconds: float) -> list[tuple[int, int]]:
        """What is ready within ``seconds``: (descriptor, bits); a bit that is neither READ nor WRITE is an error or a
        hang-up."""

    def close(self) -> None:
        """Close the descriptor."""


class EpollPoller:
    """epoll, whose event bits equal READ and WRITE."""

    __slots__ = ("_epoll", "followed", "modify", "register", "unregister")

    def __init__(self) -> None:
        self._epoll = _select.epoll()
        # With level triggering, a client that was just served would stay ahead of clients whose requests arrived
        # before its next one.
        self.followed = READ | _select.EPOLLET | _select.EPOLLRDHUP
        self.register = self._epoll.register
        self.modify = self._epoll.modify
        self.unregister = self._epoll.unregister

    def fileno(self) -> int:
        """See Poller."""
        return int(self._epoll.fileno())

    def follow(self, fd: int, interest: int) -> None:
        """See Poller."""
        self._epoll.modify(fd, self.followed if interest == READ else interest)

    def poll(self, seconds: float) -> list[tuple[int, int]]:
        """See Poller."""
        ready: list[tuple[int, int]] = self._epoll.poll(seconds, ROUND_MAX)
        return ready

    def close(self) -> None:
        """See Poller."""
        self._epoll.close()


class KqueuePoller:
    """kqueue: reading and writing are two filters."""

    followed = READ

    def __init__(self) -> None:
        self._queue = _select.kqueue()
        self._interest: dict[int, int] = {}

    def fileno(self) -> int:
        """See Poller."""
        return int(self._queue.fileno())

    def register(self, fd: int, interest: int) -> None:
        """See Poller."""
        self._interest[fd] = 0
        self.modify(fd, interest)

    def modify(self, fd: int, interest: int) -> None:
        """See Poller."""
        held = self._interest[fd]
        changes = []
        for bit, kind in ((READ, _select.KQ_FILTER_READ), (WRITE, _select.KQ_FILTER_WRITE)):
            if interest & bit and not held & bit:
                changes.append(_select.kevent(fd, kind, _select.KQ_EV_ADD))
            elif held & bit and not interest & bit:
                changes.append(_select.kevent(fd, kind, _select.KQ_EV_DELETE))
        self._interest[fd] = interest
        if changes:
            self._queue.control(changes, 0, 0)

    def follow(self, fd: int, interest: int) -> None:
        """See Poller."""
        self.modify(fd, interest)

    def unregister(self, fd: int) -> None:
        """See Poller."""
        self.modify(fd, 0)
        del self._interest[fd]

    def poll(self, seconds: float) -> list[tuple[int, int]]:
        """See Poller."""
        bits = {_select.KQ_FILTER_READ: READ, _select.KQ_FILTER_WRITE: WRITE}
        return [(int(event.ident), bits[event.filter]) for event in self._queue.control(None, ROUND_MAX, seconds)]

    def close(self) -> None:
        """See Poller."""
        self._queue.close()


def make_poller() -> Poller:
    """The poller of this system."""
    return EpollPoller() if MULTIPLEXING == "epoll" else KqueuePoller()
