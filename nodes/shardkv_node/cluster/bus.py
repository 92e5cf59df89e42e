"""The cluster bus: TCP links to peers. Connects, runs handshakes, and passes messages to the machine.

The cluster machine decides when to connect and disconnect (see ``shardkv.cluster.effects``). This module protects the
node from its peers: handshakes time out, inbound links are limited, buffers are bounded in both directions, and invalid
input closes the link, is counted and logs one line.

Published messages wait in a backlog of their own, which all other messages overtake. The sockets have small buffers, so
that little of it is ever ahead of a lease. While a backlog is long, its publishers wait (``congested_nodes``).
A link that cannot keep up gets a second connection for these messages (``pubsub_links.py``).
"""

import os
from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from socket import IPPROTO_TCP, SO_RCVBUF, SO_SNDBUF, SOL_SOCKET, TCP_NODELAY, socket

import trio

from shardkv.cluster.bus.handshake import NONCE_SIZE, SEAL_OVERHEAD, Handshake, Role, refusal
from shardkv.cluster.bus.headers import pack_after
from shardkv.cluster.bus.messages import (
    COUNTER_NAMES,
    Header,
    Message,
    Published,
    count_published,
)
from shardkv.cluster.bus.probes import Signal, schedule_of
from shardkv.cluster.bus.wire import FrameReader
from shardkv.cluster.effects import Connect, Level
from shardkv.cluster.events import Credential, Dropped, Event, LinkAccepted, LinkId, LinkLost, LinkUp, Received
from shardkv.releases import REFUSAL

from ..clients.polled import Polled, receive, send_all
from ..clients.readers import read_until
from ..clients.tls import Tls
from ..process.tasks import start_task
from .bus_links import (
    LONG_BACKLOG,
    PUBSUB_BACKLOG,
    SENDBUF_CEILING,
    SOCKET_BUFFER,
    BusLimits,
    BusStatistics,
    Link,
    by_peer,
)
from .bus_writers import Writers
from .dialling import dial, unwrapped
from .last_messages import LastMessages
from .pubsub_links import PubSubLinks

RECEIVE_SIZE = 64 * 1024  # per turn, so that a flood on one link cannot stall clients
_GATHERED_BYTES = 8 * 1024  # per link
QUIET = 10.0  # seconds before the same warning about the same address is logged again
WARNINGS_MAX = 256  # warnings remembered for that


class Bus:
    """All links of one node. Runs in one trio thread; ``connect``, ``disconnect`` and ``send`` never block."""

    def __init__(
        self,
        *,
        deliver: Callable[[Event], object],
        log: Callable[[Level, str], None],
        clock: Callable[[], float],
        secret: bytes = b"",
        passwords: Callable[[], Sequence[bytes]] = tuple,
        limits: BusLimits | None = None,
        source: Callable[[], str | None] = lambda: None,
        nonce: Callable[[int], bytes] = os.urandom,
        tls: Callable[[], Tls | None] = lambda: None,
        after_messages: Callable[[], None] = lambda: None,
        keep_alive: Callable[[Polled], None] = lambda sock: None,
    ) -> None:
        """``deliver`` receives link events (``ClusterDriver.submit``). ``clock``: seconds since the epoch. ``secret``:
        empty for none; then new links prove one of the current ``passwords``. ``source``: an optional local address to
        connect from. ``nonce(n)`` returns n random bytes. ``tls``: the current TLS setup for new links, if any.
        ``after_messages`` is called when the messages of one read have been delivered. ``keep_alive`` sets up the
        kernel's probes of a new link.
        """
        self.limits = limits or BusLimits()
        self.unreachable: frozenset[str] = frozenset()  #: the nodes that DEBUG PARTITION has cut off
        self._deliver = deliver
        self._after_messages = after_messages
        self._keep_alive = keep_alive
        self._log = log
        self._clock = clock
        self._secret, self._accepted_secret = secret, b""
        self._passwords = passwords
        self._source = source
        self._nonce = nonce
        self._tls = tls
        self._nursery: trio.Nursery | None = None
        self._links: dict[LinkId, Link] = {}
        self._strangers: dict[Link, None] = {}  # oldest first
        self._handshake_turns = trio.Lock()
        self._inbound = 0
        self._accepted = 0
        self._packed: tuple[Message | None, Header | None, bytes] = (None, None, b"")
        self._ready: set[Link] = set()
        self._writers = Writers(clock, lambda: self.limits.longest_delay)
        self._pubsub = PubSubLinks(self._writers, self._start_dial, clock)
        self.last_messages = LastMessages(self._ready, self._writers, clock)
        self._gathered: dict[Link, None] | None = None  # the links with messages that wait for the end of ``gather``
        self._tellings: dict[str, float] = {}
        self._sent = dict.fromkeys(COUNTER_NAMES.values(), 0)
        self._received = dict.fromkeys(COUNTER_NAMES.values(), 0)
        self._bytes_received = 0
        self._refused = self._garbage = self.sendbuf_exceeded = self._skipped = self._oversized = 0

    def start(self, nursery: trio.Nursery) -> None:
        """Call this before ``connect`` and ``take``."""
        self._nursery = nursery

    # ---------------------------------------------------------------- effects

    def connect(self, order: Connect) -> None:
        """Start connecting. ``LinkUp`` or ``LinkLost`` follows."""
        link = self._links[order.link] = Link(order.link, order.node, self._clock(), address=(order.ip, order.port))
        self._start_dial(link)

    def disconnect(self, number: LinkId) -> None:
        """Close a link or cancel its connect, and drop its queue. Does nothing if it is already closed."""
        link = self._links.pop(number, None)
        if link is not None:
            self._writers.flush(link)
            link.dropped = True
            link.scope.cancel()

    def send(self, number: LinkId, message: Message) -> None:
        """Queues a message. Dropped if the link isn't there; a link whose queue would overflow is closed."""
        link = self._links.get(number)
        published = count_published(message) if isinstance(message, Published) else None
        if link is None or not link.ready or link.node in self.unreachable:
            self._report_dropped(published)
            return
        # A published message may be overtaken, so it refers to the header before it in place of its own.
        last = link.last_header if published is None or link.last_header is None else message.header
        if message is not self._packed[0] or last is not self._packed[1]:  # a broadcast repeats
            try:
                self._packed = message, last, pack_after(message, last)
            except ValueError as why:
                self._oversized += 1
                self._log("warning", f"A cluster bus message was not sent: {why}")
                return
        payload = self._packed[2]
        if published is None:
            link.last_header = message.header
        carrier = link if published is None or link.carrier is None else link.carrier
        carrier.add(payload, published)
        if carrier.queued > (self.limits.sendbuf or SENDBUF_CEILING):
            self.sendbuf_exceeded += 1
            self._log(
                "warning",
                f"Closing the cluster link with {link.node or link.peer_ip}: {carrier.queued} bytes are queued for it",
            )
            del self._links[number]
            link.scope.cancel()
            return
        self._sent[COUNTER_NAMES[type(message)]] += 1
        if link.queued > PUBSUB_BACKLOG:
            self._pubsub.open(link)
        if self._gathered is None or carrier.queued > _GATHERED_BYTES or self.limits.sendbuf:
            self._writers.flush(carrier)
        else:
            self._gathered[carrier] = None

    def gather(self, work: Callable[[], object]) -> None:
        """Call ``work``, and send each link's messages together afterwards."""
        outer = self._gathered
        gathered = self._gathered = {}
        try:
            work()
        finally:
            self._gathered = outer
            for link in gathered:
                self._writers.flush(link)

    def use_secrets(self, secret: bytes, accepted: bytes) -> None:
        """Prove ``secret`` on new links, and accept either. Links that rest on another secret are closed."""
        self._secret, self._accepted_secret = secret, accepted
        for link in (*self._links.values(), *self._ready):
            if link.secret not in (b"", secret, accepted):
                link.scope.cancel()

    def renew_keep_alive(self) -> None:
        """Call ``keep_alive`` again for the established links, because the node timeout has changed."""
        for sock in filter(None, (link.sock for link in self._ready)):
            with suppress(OSError):  # The link is about to end.
                self._keep_alive(sock)

    def congested_nodes(self) -> list[str]:
        """Return the peers for whose links publishers should wait. They do not wait for a link that stands still, whose
        peer may have failed."""
        return self._writers.congested_nodes(min(self.limits.sendbuf // 2 or LONG_BACKLOG, LONG_BACKLOG))

    def totals(self) -> tuple[int, int]:
        """Return the number of established links, and the bytes that are queued on them."""
        return sum(link.main is None for link in self._ready), self._writers.queued()

    def statistics(self) -> BusStatistics:
        """The current counters and links."""
        return BusStatistics(
            sent=dict(self._sent),
            received=dict(self._received),
            bytes_sent=self._writers.bytes_sent,
            bytes_received=self._bytes_received,
            links_refused=self._refused,
            garbage=self._garbage,
            sendbuf_exceeded=self.sendbuf_exceeded,
            skipped=self._skipped,
            oversized=self._oversized,
            strangers=len(self._strangers),
            links=tuple(sorted((link.record() for link in self._links.values() if link.ready), key=by_peer)),
        )

    # ---------------------------------------------------------------- probes

    def check_links(self, node_timeout: float, is_excused: Callable[[str], bool]) -> None:
        """Probe the silent links, and close the dead ones. Call this every ``probes.CHECK_SECONDS``. While a node
        ``is_excused``, the time for its answer does not begin."""
        outbound, inbound = (schedule_of(node_timeout, is_outbound=each) for each in (True, False))
        is_beat = int(self._clock()) % outbound.probe == 0  # All nodes probe together, which saves them wake-ups.
        for link in self._ready:
            link.silent_checks += 1
            schedule = outbound if link.is_outbound else inbound
            if link.silent_checks < schedule.probe:
                if is_beat and link.is_outbound and link.silent_checks > 1 and not link.probes:
                    self._writers.signal(link, Signal.PROBE)
            elif not link.probes or is_excused(link.node):
                link.silent_checks = schedule.probe
                if not link.probes:
                    self._writers.signal(link, Signal.PROBE)
            elif link.silent_checks >= schedule.close:
                self._log("debug", f"Closing the cluster link with {link.node or link.peer_ip}, which does not answer")
                link.scope.cancel()

    def _take_signal(self, link: Link, signal: Signal) -> None:
        if signal is Signal.PROBE:
            self._writers.signal(link, Signal.ANSWER)
        else:
            link.probes = max(link.probes - 1, 0)
            self._pubsub.note_answer(link)

    # ---------------------------------------------------------------- outbound links

    def _start_dial(self, link: Link) -> None:
        assert self._nursery is not None, "the bus is not running"
        start_task(self._nursery, "An outbound bus link", self._dial, link, afterwards=partial(self._ended, link))

    async def _dial(self, link: Link) -> None:
        with link.scope:
            # one deadline for both connect and handshake
            deadline = trio.current_time() + self.limits.setup_timeout
            sock = None
            with trio.move_on_at(deadline):
                sock = await self._connected(link, *link.address)
            if sock is not None:
                with closing(sock):
                    if (early := await self._set_up(link, sock, Role.DIALER, deadline)) is not None:
                        link.ready = True
                        if link.main is None:
                            self._deliver(LinkUp(link.number, link.credential))
                        else:
                            self._writers.signal(link, Signal.PROBE)
                        await self._serve(link, sock, early)

    async def _connected(self, link: Link, ip: str, port: int) -> Polled | None:
        """A connection, or None. ``ip`` is a host name if the peer announces one."""
        try:
            sock = unwrapped(await dial(self._source(), ip, port, is_peer=True))
            if link.main is None:
                self._deliver(LinkAccepted(link.number))
            return sock if (tls := self._tls()) is None else await self._in_turn(tls.enter, sock)
        except OSError as why:
            self._log("debug", f"Unable to connect to the cluster bus at {ip[:64]!r}:{port}: {why}")
            return None

    def _ended(self, link: Link) -> None:
        self._writers.forget(link)
        link.has_ended.set()
        if link.main is not None:
            self._pubsub.end(link)
            return
        if self._links.get(link.number) is link:
            del self._links[link.number]
        if link.pubsub is not None:
            self._pubsub.end(link.pubsub)
        self._report_dropped(sum(count for _, count in link.backlog))
        if not link.dropped:
            self._deliver(LinkLost(link.number))

    def _report_dropped(self, count: int | None) -> None:
        if count:
            self._deliver(Dropped(count))

    # ---------------------------------------------------------------- inbound links

    def take(self, sock: socket) -> None:
        """Serve a connection that has been accepted on the bus port."""
        assert self._nursery is not None, "the bus is not running"
        link = Link(0, "", self._clock())
        end = partial(self._end_inbound, link, sock)
        start_task(self._nursery, "An inbound bus link", self._serve_inbound, link, sock, afterwards=end)

    async def _serve_inbound(self, link: Link, accepted: socket) -> None:
        self._make_room()
        self._strangers[link] = None
        with link.scope, accepted:
            deadline = trio.current_time() + self.limits.setup_timeout
            if (sock := await self._secured(accepted, deadline)) is not None:
                with closing(sock):
                    early = await self._set_up(link, sock, Role.ACCEPTOR, deadline)
                    if early is not None and self._admit(link):
                        await self._serve(link, sock, early)

    def _end_inbound(self, link: Link, accepted: socket) -> None:
        accepted.close()
        self._strangers.pop(link, None)
        self._inbound -= link.ready
        if link.ready or link.main is not None:
            self._ended(link)

    async def _secured(self, sock: socket, deadline: float) -> Polled | None:
        """An accepted connection, after its TLS handshake if one is needed; None if that fails."""
        with trio.move_on_at(deadline), suppress(OSError):
            sock.setblocking(False)
            return sock if (tls := self._tls()) is None else await self._in_turn(tls.admit, sock)
        self._refused += 1
        return None

    def _make_room(self) -> None:
        """Close the oldest link in handshake, so that silent connections cannot lock out real nodes."""
        if len(self._strangers) >= self.limits.strangers:
            oldest = next(iter(self._strangers))
            del self._strangers[oldest]
            oldest.scope.cancel()
            self._refused += 1

    def _admit(self, link: Link) -> bool:
        """Number an inbound link after its handshake, unless the limit is reached."""
        self._strangers.pop(link, None)
        if self._inbound >= self.limits.links:
            self._refused += 1
            self._warn("warning", link.peer_ip, f"there are {self._inbound} inbound links already")
            return False
        self._inbound += 1
        link.ready = True
        if link.main is None:
            self._accepted += 1
            link.number = -self._accepted
            self._links[link.number] = link
        return True

    # ---------------------------------------------------------------- both kinds

    async def _in_turn(self, shake_hands: Callable[[socket], Awaitable[Polled]], sock: socket) -> Polled:
        """Begin one TLS handshake in each pass of the event loop, so that the established links are served in between.
        A hundred at once would keep a voter from renewing leases, and might all time out together."""
        with ExitStack() as if_cancelled:
            if_cancelled.enter_context(sock)
            async with self._handshake_turns:
                if_cancelled.pop_all()
        return await shake_hands(sock)

    async def _set_up(self, link: Link, sock: Polled, role: Role, deadline: float) -> bytes | None:
        """Run the handshake and return the bytes that followed it. Failures are counted and logged, and return None."""
        nonce = self._nonce(NONCE_SIZE)
        joins = b"" if link.main is None else link.main.nonce
        handshake = Handshake(
            role, nonce, self._secret, passwords=self._passwords(), accepted=self._accepted_secret, joins=joins
        )
        with trio.move_on_at(deadline) as timer:
            try:
                link.peer_ip = _plain_ip(sock.getpeername()[0])
                link.local_ip = _plain_ip(sock.getsockname()[0])
                self._keep_alive(sock)
                sock.setsockopt(IPPROTO_TCP, TCP_NODELAY, 1)
                await send_all(sock, handshake.start())
                while handshake.agreed is None and handshake.fault is None:
                    if not (data := await receive(sock, RECEIVE_SIZE)):
                        return None
                    await send_all(sock, handshake.feed(data))
                if handshake.agreed is not None and not handshake.dialers_hello.joins:
                    sock.setsockopt(SOL_SOCKET, SO_SNDBUF, SOCKET_BUFFER)
                    sock.setsockopt(SOL_SOCKET, SO_RCVBUF, SOCKET_BUFFER)
            except OSError:
                return None
        if handshake.agreed is not None and not timer.cancelled_caught:
            return handshake.rest if self._establish(link, role, handshake) else None
        self._garbage += handshake.garbage
        self._refused += not handshake.garbage and role is Role.ACCEPTOR
        self._warn("warning", link.peer_ip, handshake.fault or "the handshake timed out")
        return None

    def _establish(self, link: Link, role: Role, handshake: Handshake) -> bool:
        """Apply what a handshake has agreed. Returns False for a pub/sub link that belongs to no link."""
        hello = handshake.dialers_hello
        link.sealer, link.credential, link.secret = handshake.sealer, handshake.credential, handshake.proven_secret
        link.nonce = hello.nonce
        if role is Role.ACCEPTOR and hello.joins and not self._pubsub.join(link, hello.joins, self._links.values()):
            self._refused += 1
            return False
        unseal, overhead = (None, 0) if handshake.unsealer is None else (handshake.unsealer.unseal, SEAL_OVERHEAD)
        link.reader = FrameReader(link.decoder, unseal, overhead, is_shared=link.main is not None)
        return True

    async def _serve(self, link: Link, sock: Polled, early: bytes) -> None:
        async with trio.open_nursery() as nursery:
            link.sock, link.nursery = sock, nursery
            self._ready.add(link)
            self._writers.flush(link)
            try:
                if self._take_in(link, early):
                    await read_until(sock.fileno(), partial(self._read, link, sock))
            finally:
                link.sock = link.nursery = None
                self._ready.discard(link)
            if self._writers.is_writing(link):
                nursery.cancel_scope.cancel()
        await self._pubsub.drain(link)

    def _read(self, link: Link, sock: Polled) -> bool:
        """Read once. Returns whether the link has ended."""
        try:
            data = sock.recv(RECEIVE_SIZE)
        except OSError as error:
            return not isinstance(error, BlockingIOError)
        self._bytes_received += len(data)
        link.silent_checks = 0
        if link.main is not None:
            self._pubsub.note_input(link)
        return not (data and self._take_in(link, data))

    def _take_in(self, link: Link, data: bytes) -> bool:
        """Deliver the messages that these bytes complete. Returns whether the link may go on."""
        reader = link.reader
        assert reader is not None
        skipped = reader.skipped
        messages = reader.feed(data)
        if len(messages) > 1:
            self.gather(partial(self._deliver_each, link, messages))
        else:
            self._deliver_each(link, messages)
        self._after_messages()
        self._skipped += reader.skipped - skipped
        if reader.outdated is not None:
            self._refuse_outdated(link, reader.outdated.bus_port)
        elif reader.fault is not None:
            self._garbage += 1
            self._warn("warning", link.peer_ip, reader.fault)
        return reader.fault is None and self._links.get(link.number) is (link.main or link)

    def _refuse_outdated(self, link: Link, bus_port: int) -> None:
        """Log why a peer is refused whose release has shown only after the handshake. That peer logs a reason only
        during a handshake, so it is told on a connection of its own."""
        assert self._nursery is not None
        self._refused += 1
        is_news = self._warn("warning", link.peer_ip, REFUSAL, port=bus_port)
        if is_news and link.credential is not Credential.MISSING and 0 < bus_port < 65536:
            address = link.address if link.is_outbound else (link.peer_ip, bus_port)
            start_task(
                self._nursery, "Refusing an outdated node", self._send_refusal, *address, afterwards=lambda: None
            )

    async def _send_refusal(self, ip: str, port: int) -> None:
        with trio.move_on_after(self.limits.setup_timeout), suppress(OSError):
            sock = unwrapped(await dial(self._source(), ip, port, is_peer=True))
            with closing(sock if (tls := self._tls()) is None else await self._in_turn(tls.enter, sock)) as secured:
                await send_all(secured, refusal(REFUSAL))
                await receive(secured, 1)  # The peer closes the connection when it has read the reason.

    def _deliver_each(self, link: Link, messages: list[Message | Signal]) -> None:
        main = link.main or link
        for message in messages:
            if self._links.get(main.number) is not main:
                break  # the machine closed it because of the message before
            if isinstance(message, Signal):
                self._take_signal(link, message)
                continue
            link.node = message.header.sender
            self._received[COUNTER_NAMES[type(message)]] += 1
            self._deliver(Received(main.number, message, main.peer_ip, main.local_ip, main.credential))

    def _warn(self, level: Level, ip: str, why: str, *, port: int = 0) -> bool:
        """Log a warning about a peer, rate-limited because a misconfigured peer keeps reconnecting. Returns whether it
        was logged."""
        peer = f"{ip} (bus port {port})" if port else ip
        line = f"Closed a cluster bus link with {peer}: {why}" if ip else why
        now = self._clock()
        if now - self._tellings.get(line, -QUIET) < QUIET:
            return False
        while len(self._tellings) >= WARNINGS_MAX:
            del self._tellings[next(iter(self._tellings))]
        self._tellings.pop(line, None)
        self._tellings[line] = now
        self._log(level, line)
        return True


def _plain_ip(ip: str) -> str:
    """Convert an IPv4-mapped IPv6 address to plain IPv4."""
    return ip.removeprefix("::ffff:") if "." in ip else ip
