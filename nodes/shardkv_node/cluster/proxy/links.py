"""The connections on which ``cluster-proxy`` forwards requests to other nodes.

The reactor polls them like clients, so requests and replies are forwarded in the round in which they arrive. All
clients share one pipelined connection per node; a blocking client gets its own.
"""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

import trio
from hiredis import pack_command

from shardkv.cluster.proxy.remote_requests import RemoteRequest
from shardkv.observation.slow_log_senders import CAPABILITY, SlowNotice
from shardkv.resp.reply_cutter import NotAReply, ReplyCutter

from ...platforms import seconds_unanswered

if TYPE_CHECKING:
    from shardkv.cluster.topology.nodes import Node, NodeId
    from shardkv.state.session import Session

    from ...clients.polled import Polled
    from ...clients.reactor import Reactor
    from ..dialling import Dialler

RECEIVE: Final = 256 * 1024
SEND: Final = 1024 * 1024
#: The timeout for connecting and authenticating, in seconds.
GREETING_SECONDS: Final = 5.0
_ERROR: Final = ord("-")
_PUSH: Final = ord(">")


@dataclass(slots=True, eq=False)
class Delivery:
    """A remote request in flight. ``returned`` is called with its replies, or with None if the connection is lost.
    ``left`` then indicates whether any of it may have arrived."""

    remote: RemoteRequest
    returned: Callable[[Delivery, list[bytes] | None], None]
    sender_of: Callable[[int], Session] | None = None  #: the client of each of its requests, by index
    asking: bool = False
    requests: Sequence[bytes] = ()  #: as they are sent
    noticed: int = 0  #: the index after the last one that the peer has reported as slow
    replies: list[bytes] = field(default_factory=list)
    start: int = 0  #: its offset in the connection's output
    left: bool = False
    refused_for: bytes = b""  #: why the peer refused the connection
    to: NodeId = ""


class LinkProtocol(NamedTuple):
    """The RESP version and the database that a connection uses."""

    resp3: bool
    database: int
    purpose: str = ""  #: names a connection of the transaction machine, which stays open while it is idle


class Link:
    """A connection to another node, or to this one. Requests can be queued before it is established."""

    def __init__(self, node: Node, protocol: LinkProtocol, reactor: Reactor, *, shared: bool = False) -> None:
        self.pushed: Callable[[bytes], None] = lambda push: None
        #: called when the peer has logged a client's request as slow, with this link, the entry's ID and the client
        self.logged: Callable[[Link, int, Session], None] = lambda link, entry, client: None
        self.ended: Callable[[], None] = lambda: None  #: called when it closes
        self._shared = shared
        self.node = node
        self.protocol = protocol
        self.was_opened = self.closed = False
        self.client_id = b""  #: its CLIENT ID on the peer
        self.used = trio.current_time()
        self.refusal = b""  #: why the peer refused the connection
        self._reactor = reactor
        self._sock: Polled | None = None
        self._cutter = ReplyCutter()
        self._greetings = 0  #: handshake replies outstanding; requests wait for them
        self._awaited: deque[Delivery] = deque()
        self._unsent = bytearray()
        self._given = self._sent = 0
        self._blocked = False  #: the socket's send buffer is full

    @property
    def idle(self) -> bool:
        """Whether no replies are outstanding."""
        return not self._awaited

    @property
    def may_be_abandoned(self) -> bool:
        """Whether replies are outstanding, all to reads, which can be sent again, or to requests for all shards, whose
        client gets an error."""
        remotes = (sent.remote for sent in self._awaited)
        return not self.idle and all((each.repeatable or each.all_replies) and not each.private for each in remotes)

    @property
    def backlog(self) -> int:
        """Bytes not sent yet."""
        return len(self._unsent)

    def is_dead(self, patience: float) -> bool:
        """Whether the other host has not acknowledged this connection's output for so many seconds."""
        return self._sock is not None and not self.closed and seconds_unanswered(self._sock.fileno()) >= patience

    # ---- sending

    def give(self, delivery: Delivery) -> None:
        """Queue a request for ``flush``."""
        requests = [*map(pack_command, map(tuple, delivery.remote.requests))]  # type: ignore[arg-type]  # stub: a tuple of one
        self.give_encoded(delivery, [b"*1\r\n$6\r\nASKING\r\n", *requests] if delivery.asking else requests)

    def give_encoded(self, delivery: Delivery, requests: list[bytes]) -> None:
        """``give`` with the bytes of its requests."""
        packed = b"".join(requests)
        delivery.start, delivery.requests, delivery.noticed = self._given, requests, 0
        self._given += len(packed)
        self._unsent += packed
        self._awaited.append(delivery)

    def tell(self, words: Sequence[bytes]) -> None:
        """Send a request whose reply does not matter."""
        self.give(Delivery(RemoteRequest((words,), repeatable=True), lambda delivery, replies: None))
        self.flush()

    def flush(self) -> None:
        """Send as much as the socket accepts."""
        if self._sock is None or self._greetings or not self._unsent or self.closed:
            return
        try:
            sent = self._sock.send(memoryview(self._unsent)[:SEND])
        except BlockingIOError:
            sent = 0
        except OSError:
            self.close()
            return
        self._sent += sent
        del self._unsent[:sent]
        if bool(self._unsent) != self._blocked:
            self._blocked = bool(self._unsent)
            self._reactor.poll_writable(self._sock.fileno(), self._blocked)

    # ---- receiving

    def _ready(self) -> None:
        """Handle a readable or writable socket."""
        if self._sock is None:
            return
        if self._blocked:
            self.flush()
        try:
            data = self._sock.recv(RECEIVE)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        try:
            replies = self._cutter.feed(data) if data else None
        except NotAReply:
            replies = None
        if replies is None:
            self.close()
            return
        awaited = self._awaited
        for reply in replies:
            if reply[0] == _PUSH:
                self._take_push(reply)
            elif self._greetings:
                self._greeted(reply)
            elif not awaited:
                self.close()
            else:
                delivery = awaited[0]
                delivery.replies.append(reply)
                if len(delivery.replies) == len(delivery.requests):
                    awaited.popleft()
                    delivery.returned(delivery, delivery.replies[delivery.asking :])

    def _take_push(self, push: bytes) -> None:
        notice = SlowNotice.parse(push)
        if notice is None:
            self.pushed(push)
        elif (client := self._sender_of(notice)) is not None:
            self.logged(self, notice.entry, client)

    def _sender_of(self, notice: SlowNotice) -> Session | None:
        """Return the client of the awaited request that the peer has reported as slow, if there is one."""
        for delivery in self._awaited:
            # One client's requests may be a transaction, whose commands are answered with QUEUED before they run.
            answered = 0 if delivery.remote.requests else len(delivery.replies)
            for place in range(max(delivery.noticed, answered), len(delivery.requests)):
                if delivery.sender_of is not None and notice.is_about(delivery.requests[place]):
                    delivery.noticed = place + 1
                    return delivery.sender_of(place)
        return None

    def _greeted(self, reply: bytes) -> None:
        self._greetings -= 1
        # A shared connection can do without its name and ID, and has to reach a busy script to kill it.
        optional = self._shared and self._greetings < 2 and reply.startswith(b"-BUSY")
        if reply[0] == _ERROR and not (self.refusal or optional or reply.startswith(b"-ERR unknown subcommand")):
            self.refusal = reply
        if reply[0] == ord(":"):
            self.client_id = reply[1:-2]
        if not self._greetings:
            self.close() if self.refusal else self.flush()

    # ---- opening and closing

    async def open(self, dialler: Dialler) -> None:
        """Connect and authenticate. Queued requests are sent once the peer accepts."""
        try:
            with trio.fail_after(GREETING_SECONDS):
                sock = await dialler.polled(self.node)
        except OSError, trio.TooSlowError:
            self.close()
            return
        if self.closed:
            sock.close()
            return
        self._sock = sock
        self._reactor.add_reader(sock.fileno(), self._ready, self.close)
        self._greet(sock, self._greeting(dialler))
        self.was_opened = True

    def switch(self, protocol: LinkProtocol) -> None:
        """Go on with another protocol or database, which keeps the watches. A connection that is in use closes."""
        if self._sock is None or self._greetings or self._awaited:
            self.close()
            return
        self.protocol = protocol
        self._greet(self._sock, [[b"HELLO", b"3" if protocol.resp3 else b"2"], [b"SELECT", b"%d" % protocol.database]])

    def _greet(self, sock: Polled, greetings: Sequence[Sequence[bytes]]) -> None:
        self._greetings = len(greetings)
        try:
            sock.send(b"".join([pack_command(tuple(words)) for words in greetings]))  # type: ignore[arg-type]  # as above
        except OSError:
            self.close()

    def _greeting(self, dialler: Dialler) -> Sequence[Sequence[bytes]]:
        words: list[Sequence[bytes]] = [*dialler.login(self.node)]
        if self.protocol.resp3:
            words.append([b"HELLO", b"3"])
        if self.protocol.database:
            words.append([b"SELECT", b"%d" % self.protocol.database])
        abilities = [*[b"shared-link", b"unlimited"] * self._shared, *[CAPABILITY] * (not self.protocol.purpose)]
        return [
            *words,
            [b"CLIENT", b"CAPA", b"cluster", *abilities],  # This keeps the peer from proxying our requests in turn.
            [b"CLIENT", b"SETNAME", b"cluster-proxy"],
            [b"CLIENT", b"ID"],
        ]

    def close(self) -> None:
        """Close the connection and fail its outstanding requests."""
        if self.closed:
            return
        self.closed = True
        if self._sock is not None:
            self._reactor.remove_reader(self._sock.fileno())
            self._sock.close()
        awaited = list(self._awaited)
        self._awaited.clear()
        self.ended()
        for delivery in awaited:
            delivery.left = delivery.start < self._sent
            delivery.refused_for = self.refusal
            delivery.returned(delivery, None)
