"""One client's socket, with what was read of a request and what is still to be sent."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from .poller import READ

if TYPE_CHECKING:
    import socket

    from shardkv.resp.parser import RequestParser
    from shardkv.state.session import Session

    from .tls import SecureSocket

#: One write, and how much of large replies clients are sent in a round.
SEND: Final = 256 * 1024
#: So much each of them is sent at least, however many they are.
SEND_LEAST: Final = 64 * 1024


class Connection:
    """One client socket: its parser, its session, and the replies that it has not taken yet."""

    __slots__ = (
        "follow",
        "held",
        "interest",
        "kept",
        "parser",
        "receive",
        "send",
        "session",
        "sock",
        "unsent",
        "unsent_at",
    )

    def __init__(self, sock: socket.socket | SecureSocket, session: Session, parser: RequestParser) -> None:
        self.sock = sock
        self.receive = sock.recv
        self.send = sock.send
        self.session = session
        self.parser = parser
        self.unsent: deque[bytes] = deque()
        self.unsent_at = 0  #: bytes of the first piece that are sent already
        self.held = 0  #: bytes of replies that wait until they are safe
        self.interest = READ
        self.follow: Callable[[int, int], None]  #: how the poller is told what this client is watched for
        self.kept = b""  #: half a request that the compiled rounds have read

    def rearm(self) -> None:
        """Have the poller report this connection again if it is ready."""
        self.follow(self.sock.fileno(), self.interest)

    def keep(self, size: int) -> None:
        """Put what has gathered in the session, ``size`` bytes, behind what is to be sent."""
        session = self.session
        self.unsent.extend(session.out)
        session.unsent += size
        session.out.clear()

    def push(self, most: int) -> int:
        """Send about ``most`` bytes of what was kept, or what the socket takes; how many it took. Raises OSError when
        the peer is gone."""
        session, unsent = self.session, self.unsent
        pushed = 0
        while unsent and pushed < most:
            if not self.unsent_at:
                _join_first(unsent)
            first, at = unsent[0], self.unsent_at
            piece = memoryview(first)[at : at + min(SEND, most - pushed)]
            try:
                sent = self.send(piece)
            except BlockingIOError:
                break
            pushed += sent
            session.unsent -= sent
            if at + sent == len(first):
                self.unsent_at = 0
                del unsent[0]
                continue
            self.unsent_at = at + sent
            if sent < len(piece):
                break
        return pushed


def _join_first(unsent: deque[bytes]) -> None:
    """Make one of the small pieces in front, so that a long queue costs few system calls."""
    size = 0
    small: list[bytes] = []
    while unsent and (size := size + len(unsent[0])) <= SEND:
        small.append(unsent.popleft())
    if small:
        unsent.appendleft(b"".join(small))
