"""One client's socket, with its buffered input and output."""

import os
import socket
from collections import deque
from collections.abc import Callable, Collection
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final, cast

from shardkv.extensions import SharedField
from shardkv.state.replication.held_replies import Recipient

from .poller import READ, WRITE

if TYPE_CHECKING:
    from shardkv.resp.parser import RequestParser
    from shardkv.state.clients.output_memory import OutputMemory
    from shardkv.state.session import Session

    from .tls import SecureSocket, Sharing

#: Bytes of buffered output that all clients together are sent in a round, and the least share of each.
SEND: Final = 1024 * 1024
SEND_LEAST: Final = 32 * 1024
#: Pieces of output are joined up to this size; larger ones are sent from where they are.
JOIN: Final = 32 * 1024
#: Pieces per system call.
PIECES: Final = 256


class Connection(Recipient):
    """One client socket: its parser, its session, and its unsent replies."""

    __slots__ = (
        "_counted",
        "_memory",
        "ended",
        "follow",
        "held_before_input",
        "interest",
        "is_finishing",
        "parser",
        "partial_request",
        "prefetched",
        "recall",
        "receive",
        "send",
        "session",
        "sock",
        "unacknowledged",
        "unsent",
        "unsent_at",
    )

    def __init__(
        self, sock: socket.SocketType | SecureSocket, session: Session, parser: RequestParser, memory: OutputMemory
    ) -> None:
        super().__init__()
        self.sock: SharedField[socket.SocketType | SecureSocket] = sock
        self.receive = sock.recv
        self.send: Callable[[bytes | memoryview], int] = sock.send
        self.session: SharedField[Session] = session
        self.parser = parser
        self.unsent: SharedField[deque[bytes]] = deque()
        self.unsent_at = 0  #: bytes of the first piece that are sent already
        self._memory = memory
        self._counted = 0  #: So many of the first pieces of ``unsent`` are counted in ``_memory``.
        self.interest = READ
        #: The socket is not read until this many bytes of the client's held replies have been released.
        self.held_before_input: SharedField[int] = 0
        self.ended = 0.0  #: after the end of its input: when its requests last made progress
        self.is_finishing = False  #: Its input has ended, but its client may still wait for replies.
        self.unacknowledged = 0  #: while it is finishing: the bytes that its socket held at the last sweep
        self.follow: Callable[[int, int], None]  #: sets the events that the socket is polled for
        self.partial_request: SharedField[bytes] = b""  #: an incomplete request that the fast path has left
        self.prefetched: SharedField[bytes] = b""  #: input that an I/O thread has read; it follows ``partial_request``
        self.recall: Callable[[], None] | None = None  #: while an I/O thread has the socket: takes it back

    def duplicate(self) -> Sharing:
        """A second handle for sending, which the caller closes. Raises OSError."""
        if not isinstance(self.sock, socket.SocketType):
            return self.sock.dup()
        sock = socket.socket(fileno=os.dup(self.sock.fileno()))
        sock.setblocking(False)
        return sock

    def rearm(self) -> None:
        """Have the poller report this connection again if it is ready."""
        if self.recall is not None:
            self.recall()
        if not self.ended:
            self.follow(self.sock.fileno(), self.interest)

    def buffered_events(self) -> int:
        """The events to handle for input and output that came back from an I/O thread."""
        if self.session.closed:
            return 0
        return (READ if self.prefetched else 0) | (WRITE if self.unsent else 0)

    def cut_off(self) -> None:
        """Let no further byte reach the client, whoever sends it. The poller then reports the connection's end."""
        self.session.close_after_reply = True
        self.session.refresh()
        with suppress(OSError):
            self.sock.shutdown(socket.SHUT_RDWR)

    def keep(self, size: int) -> None:
        """Move the session's replies, ``size`` bytes, to the output buffer."""
        session = self.session
        self.unsent.extend(session.out)
        session.unsent += size
        session.out.clear()

    def count_unsent(self) -> None:
        """Count the output that the socket has not accepted in ``used_memory``. That of a replica is counted apart."""
        if len(self.unsent) > self._counted and not (self.session.is_replica or self.session.closed):
            self._memory.add(islice(reversed(self.unsent), len(self.unsent) - self._counted))
            self._counted = len(self.unsent)

    def discard_unsent(self) -> None:
        """Free the output that cannot be sent any more."""
        self._uncount(self.unsent)
        self.unsent.clear()
        self.unsent_at = 0

    def _uncount(self, first_pieces: Collection[bytes]) -> None:
        if self._counted:
            self._memory.remove(islice(first_pieces, self._counted))
            self._counted = max(0, self._counted - len(first_pieces))

    def push(self, most: int) -> int:
        """Send up to ``most`` buffered bytes; returns how many the socket accepted. Raises OSError."""
        unsent = self.unsent
        pushed = 0
        while unsent and pushed < most:
            pieces, size = self._next_pieces(most - pushed)
            try:
                sent = self.send(pieces[0]) if len(pieces) == 1 else cast("socket.socket", self.sock).sendmsg(pieces)
            except BlockingIOError:
                break
            pushed += sent
            self.session.unsent -= sent
            at, done = self.unsent_at + sent, []
            while unsent and at >= len(unsent[0]):
                done.append(unsent.popleft())
                at -= len(done[-1])
            self._uncount(done)
            self.unsent_at = at
            if sent < size:
                break
        return pushed

    def _next_pieces(self, most: int) -> tuple[list[bytes | memoryview], int]:
        """The output for one system call, and its size. TLS takes a single piece."""
        if not self.unsent_at:
            self._join_first()
        pieces: list[bytes | memoryview] = []
        size = -self.unsent_at
        for piece in islice(self.unsent, 1 if self.session.secure else PIECES):
            size += len(piece)
            if size >= most:
                pieces.append(memoryview(piece)[: len(piece) - (size - most)])
                break
            pieces.append(piece)
        if self.unsent_at:
            pieces[0] = memoryview(pieces[0])[self.unsent_at :]
        return pieces, min(size, most)

    def _join_first(self) -> None:
        """Join the small pieces in front, so that a long queue costs few system calls."""
        unsent, size = self.unsent, 0
        small: list[bytes] = []
        while unsent and (size := size + len(unsent[0])) <= JOIN:
            small.append(unsent.popleft())
        if small:
            self._uncount(small)
            unsent.appendleft(b"".join(small))
            if self._counted:
                self._memory.add((unsent[0],))
                self._counted += 1
