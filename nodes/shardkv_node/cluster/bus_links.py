"""The bus's limits, statistics and per-connection state."""

from collections import deque
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import trio

from shardkv.cluster.admin.describe import LinkRecord
from shardkv.cluster.bus.handshake import SEAL_OVERHEAD, Sealer
from shardkv.cluster.bus.headers import LinkDecoder
from shardkv.cluster.bus.messages import Header
from shardkv.cluster.bus.wire import HEADER, FrameReader, frame
from shardkv.cluster.events import Credential, LinkId, is_outbound
from shardkv.cluster.timing import LONGEST_HANDSHAKE

if TYPE_CHECKING:
    from ..clients.polled import Polled
    from .send_window import SendWindow

# The limit in bytes when cluster-link-sendbuf-limit is 0, so that one peer cannot exhaust memory. The largest
# publishable message fits.
SENDBUF_CEILING = 1024 * 1024 * 1024

# Messages are coalesced into sends of up to this many bytes. Larger ones are sent uncopied.
TOGETHER = 64 * 1024

# The kernel's buffer at each end of a link, in bytes. What is in there cannot be overtaken. A pub/sub link has
# nothing that must overtake, so the kernel sizes its buffers to fit the distance.
SOCKET_BUFFER = 128 * 1024

# A link gets a pub/sub link when more bytes than this are queued on it.
PUBSUB_BACKLOG = 1024 * 1024

# Publishers wait while more bytes than this are queued on a link.
LONG_BACKLOG = 4 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class BusLimits:
    """Resource limits for peers. Sizes in bytes, times in seconds."""

    links: int = 4096
    """Established inbound links: one or two per peer, and as many again while it reconnects."""
    strangers: int = 128
    """Inbound links in handshake. Beyond this the oldest is closed; a real node needs milliseconds."""
    setup_timeout: float = LONGEST_HANDSHAKE
    """From the start of a connect, or the accept, to the end of the handshake. When a hundred nodes on one host
    connect to each other, that takes many seconds."""
    sendbuf: int = 0
    """cluster-link-sendbuf-limit: the most that is queued for a slow peer. 0: ``SENDBUF_CEILING``."""
    longest_delay: float = 0.2
    """For how long published messages may hold up other packets on a slow path (``send_window.py``)."""


def by_peer(record: LinkRecord) -> tuple[str, bool, LinkId]:
    """The sort key for CLUSTER LINKS: by peer, outbound before inbound."""
    return record.node, record.direction == "from", record.link


@dataclass(frozen=True, slots=True)
class BusStatistics:
    """Counters since startup, and the established links by peer. ``sent`` and ``received`` are keyed by message
    name."""

    sent: dict[str, int]
    received: dict[str, int]
    bytes_sent: int
    bytes_received: int
    links_refused: int
    """Inbound: over a limit, handshake timeout, or wrong secret."""
    garbage: int
    """Links closed because of an invalid frame."""
    sendbuf_exceeded: int
    """total_cluster_links_buffer_limit_exceeded."""
    skipped: int
    """Frames of a type that only a newer version knows."""
    oversized: int
    """Messages not sent because they exceed the frame limit."""
    strangers: int
    """Inbound links in handshake."""
    links: tuple[LinkRecord, ...]


@dataclass(slots=True, eq=False)
class Link:
    """One connection, from its dial or accept until it is closed. A pub/sub link has the number of its main link."""

    number: LinkId
    node: str
    created: float
    scope: trio.CancelScope = field(default_factory=trio.CancelScope)
    has_ended: trio.Event = field(default_factory=trio.Event)
    ready: bool = False
    sock: Polled | None = None  # while it is served
    dropped: bool = False  # closed by the machine, so no LinkLost is reported
    sealer: Sealer | None = None
    credential: Credential = Credential.NOT_NEEDED
    secret: bytes = field(default=b"", repr=False)  # the one that was proven, if any
    queue: deque[bytes] = field(default_factory=deque)
    backlog: deque[tuple[bytes, int]] = field(default_factory=deque)  # payloads, each with its ``count_published``
    queued: int = 0  # bytes in both, and in the send under way
    moved_at: float = 0.0  # when a send last began or ended, or the peer last answered on a pub/sub link
    nursery: trio.Nursery | None = None  # for the task that waits while the socket is full
    decoder: LinkDecoder = field(default_factory=LinkDecoder)
    reader: FrameReader | None = None
    last_header: Header | None = None  # the last one sent
    peer_ip: str = ""
    local_ip: str = ""
    address: tuple[str, int] = ("", 0)  # where it was dialled to
    nonce: bytes = b""  # that of the dialer, by which a pub/sub link names it
    silent_checks: int = 0  # since the last input
    probes: int = 0  # those that the peer has not answered yet
    answered_at: float = 0.0  # when this node last sent an answer
    main: Link | None = None  # only on a pub/sub link
    pubsub: Link | None = None  # from its dial or accept
    pubsub_dialled_at: float = 0.0
    carrier: Link | None = None  # the pub/sub link, once it has taken over the published messages
    window: SendWindow | None = None  # of an outbound pub/sub link
    has_published: bool = False  # a published message has been queued on it
    is_held: bool = False  # a pub/sub link waits for the messages that its main link has sent

    @property
    def is_outbound(self) -> bool:
        """Whether this node has dialled the link."""
        return is_outbound(self.number)

    def add(self, payload: bytes, published: int | None) -> None:
        """Queue a payload. One with published messages goes to the backlog, where all links share its memory."""
        self.queued += self._size_of(payload)
        if published is None:
            self.queue.append(self._frame(payload))
        else:
            self.backlog.append((payload, published))
            self.has_published = True

    def pass_backlog(self, other: Link) -> None:
        """Move the published messages that wait to the end of another link's backlog."""
        while self.backlog:
            payload, published = self.backlog.popleft()
            self.queued -= self._size_of(payload)
            other.add(payload, published)

    def _size_of(self, payload: bytes) -> int:
        return HEADER + len(payload) + (0 if self.sealer is None else SEAL_OVERHEAD)

    def _frame(self, payload: bytes) -> bytes:
        return frame(payload if self.sealer is None else self.sealer.seal(payload))

    def next(self) -> bytes:
        """The next bytes to send, of which there must be some."""
        room = 0 if self.queue else TOGETHER
        while self.backlog and room > 0:
            self.queue.append(self._frame(self.backlog.popleft()[0]))
            room -= len(self.queue[-1])
        first = self.queue.popleft()
        size, batch = len(first), [first]
        while self.queue and size + len(self.queue[0]) <= TOGETHER:
            size += len(self.queue[0])
            batch.append(self.queue.popleft())
        return b"".join(batch) if len(batch) > 1 else first

    def record(self) -> LinkRecord:
        """Its entry in CLUSTER LINKS, which includes its pub/sub link."""
        queued = self.queued + (0 if self.pubsub is None else self.pubsub.queued)
        return LinkRecord(
            link=self.number,
            direction="to" if self.is_outbound else "from",
            node=self.node,
            create_time=int(self.created * 1000),
            events="rw" if queued else "r",
            send_buffer_allocated=queued,
            send_buffer_used=queued,
        )
