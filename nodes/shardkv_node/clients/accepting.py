"""Accepts client connections, or refuses them with an error."""

import errno
import socket
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from shardkv.resp.parser import RequestParser
from shardkv.state.mode import Mode

from ..platforms import TCP_KEEPIDLE
from ..process.clock import stopwatch
from .connection import Connection
from .poller import READ, Poller
from .reserve import REFUSAL, Reserve

if TYPE_CHECKING:
    from trio.socket import SocketType

    from shardkv.engine.engine import Engine
    from shardkv.state.session import Session

    from .tls import SecureSocket

    type Welcome = Callable[[socket.SocketType], SecureSocket]
    type Door = Callable[[socket.socket, tuple[str, int]], None]

#: How long accepting pauses when the process is out of file descriptors.
ACCEPT_REST_SECONDS: Final = 0.1

TOO_MANY: Final = b"-ERR max number of clients reached\r\n"
_DENIED: Final = (
    b"-DENIED Redis is running in protected mode because protected mode is enabled and no password is set for "
    b"the default user. In this mode connections are only accepted from the loopback interface. If you want to "
    b"connect from external computers to Redis you may adopt one of the following solutions: 1) Just disable "
    b"protected mode sending the command 'CONFIG SET protected-mode no' from the loopback interface by "
    b"connecting to Redis from the same host the server is running, however MAKE SURE Redis is not publicly "
    b"accessible from internet if you do so. Use CONFIG REWRITE to make this change permanent. 2) Alternatively"
    b" you can just disable the protected mode by editing the Redis configuration file, and setting the "
    b"protected mode option to 'no', and then restarting the server. 3) If you started the server manually just"
    b" for testing, restart it with the '--protected-mode no' option. 4) Setup a an authentication password for"
    b" the default user. NOTE: You only need to do one of the above things in order for the server to start "
    b"accepting connections from the outside.\r\n"
)


class Arrival(NamedTuple):
    """A client of the endpoint. If a node relays it: where it has connected to, that node, and its address."""

    client: tuple[str, int]
    local: tuple[str, int] | None = None
    relay: str = ""
    relay_address: tuple[str, int] | None = None
    mode: Mode = Mode.ENDPOINT


class Acceptor:
    """Accepts connections. ``take`` gets each new client, ``clients`` returns their number."""

    def __init__(
        self,
        engine: Engine,
        poller: Poller,
        log: Callable[[str, str], None],
        take: Callable[[Connection], None],
        clients: Callable[[], int],
    ) -> None:
        self._engine = engine
        self._config = engine.config
        self._stats = engine.statistics.stats
        self._poller = poller
        self._log = log
        self._take = take
        self._clients = clients
        self._reserve = Reserve(engine)
        self._listeners: dict[int, socket.socket] = {}
        self._families: dict[int, socket.AddressFamily] = {}
        self._secured: dict[int, Welcome] = {}  #: listeners whose clients speak TLS
        self._diverted: dict[int, Door] = {}  #: listeners whose clients are not admitted here
        self._resting_until = 0.0
        self._told = ""  #: the logged reason why accepting fails

    def listen(self, socks: Iterable[socket.socket], secure: Welcome | None = None, door: Door | None = None) -> None:
        """Accept clients from these listening sockets. ``secure`` puts each one inside TLS; ``door`` takes it instead
        of ``admit``."""
        for sock in socks:
            self._listeners[sock.fileno()] = sock
            self._families[sock.fileno()] = sock.family
            if secure is not None:
                self._secured[sock.fileno()] = secure
            if door is not None:
                self._diverted[sock.fileno()] = door
            self._poller.register(sock.fileno(), READ)

    def stop_listening(self, socks: Iterable[socket.socket]) -> None:
        """Stop accepting from these sockets and close them."""
        for sock in socks:
            fd = sock.fileno()
            del self._listeners[fd], self._families[fd]
            self._secured.pop(fd, None)
            self._diverted.pop(fd, None)
            self._poller.unregister(fd)
            sock.close()

    def close(self) -> None:
        """Close all listeners."""
        self.stop_listening(list(self._listeners.values()))

    @property
    def is_waiting(self) -> bool:
        """Whether accepting has paused, or the reserve has connections that have yet to introduce themselves."""
        return bool(self._resting_until) or self._reserve.has_strangers

    def look(self) -> None:
        """Resume accepting after a pause, and clear the reserve. Call it ten times a second while ``is_waiting``."""
        self._reserve.expire()
        if self._resting_until and stopwatch() >= self._resting_until:
            self._resting_until = 0.0
            for fd in self._listeners:
                self._poller.modify(fd, READ)

    def accept(self, fd: int, others_wait: bool = True) -> None:
        """Accept pending connections, up to the limit per cycle. If no ``others_wait``, one: the next round comes at
        once, and costs less than a failing ``accept``."""
        listener = self._listeners.get(fd)
        if listener is None:
            return
        config = self._config
        secure, door = self._secured.get(fd), self._diverted.get(fd)
        most = config.max_new_connections_per_cycle if secure is None else config.max_new_tls_connections_per_cycle
        family = self._families[fd]
        for _ in range(most if others_wait else 1):
            try:
                # The Python code of ``socket.socket`` takes longer than these system calls.
                accepted, peer = listener._accept()  # type: ignore[attr-defined]  # not in the stubs
            except BlockingIOError:
                return
            except OSError as error:
                if error.errno in (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM):
                    self._rest(error)
                    return
                continue  # the client disconnected before it was accepted
            self._told = ""
            if door is None:
                self.admit(socket.SocketType(family, socket.SOCK_STREAM, 0, accepted), peer, secure)
            else:
                door(socket.socket(family, socket.SOCK_STREAM, 0, accepted), peer)

    def _rest(self, error: OSError) -> None:
        """No descriptor is left: stop accepting for a moment instead of spinning."""
        reason = error.strerror or str(error)
        if self._told != reason:
            self._told = reason
            self._log("warning", f"Accepting client connection: accept: {reason}")
        if not self._resting_until:
            for fd in self._listeners:
                self._poller.modify(fd, 0)
        self._resting_until = stopwatch() + ACCEPT_REST_SECONDS

    def admit(
        self, sock: socket.SocketType, peer: object, secure: Welcome | None, arrival: Arrival | None = None
    ) -> None:
        """Open a session for a connection, or send an error and close it."""
        sock.setblocking(False)
        stats = self._stats
        refusal = b""
        cluster = self._engine.sharding.cluster if arrival is None else None
        links = 0 if cluster is None else cluster.link_totals()[0]
        is_full = self._clients() + links >= (
            self._config.maxclients if cluster is None else self._reserve.limit(cluster.view)
        )
        if is_full and (cluster is None or not self._reserve.make_room(cluster.view)):
            refusal = TOO_MANY if cluster is None else REFUSAL
        elif isinstance(peer, tuple) and self.denies(peer):
            refusal = _DENIED
        elif arrival is not None and arrival.relay and self.denies(arrival.relay_address):
            refusal = _DENIED  # without a password, any host could join the cluster and name a local client
        if refusal:
            stats.rejected_connections += 1
            try:
                if secure is None:
                    sock.send(refusal)
            except OSError:
                pass
            sock.close()
            return
        try:
            session = self._open(sock, peer)
        except OSError:
            sock.close()
            return
        if arrival is not None:
            session.offered, session.relay = arrival.mode, arrival.relay
            session.refresh()
            session.local_address = session.local_address if arrival.local is None else show_address(arrival.local)
        taken: socket.SocketType | SecureSocket = sock
        if secure is not None:
            session.secure = True
            try:
                taken = secure(sock)
            except OSError:
                self._engine.clients.disconnect(session)
                sock.close()
                return
        parser = RequestParser(max_bulk=self._config.proto_max_bulk_len)
        parser.authenticated = session.authenticated
        if not isinstance(taken, socket.SocketType):
            taken.on_established = partial(self._log_in_by_certificate, session, parser)
        connection = Connection(taken, session, parser, self._engine.clients.limits.output)
        if is_full:
            self._reserve.add(connection)
        self._take(connection)

    def _log_in_by_certificate(self, session: Session, parser: RequestParser, secure: SecureSocket) -> None:
        field = self._config.tls_auth_clients_user
        if field != "off":
            self._engine.clients.access.log_in_by_certificate(session, secure.peer_names(field))
            parser.authenticated = session.authenticated

    def _open(self, sock: socket.SocketType, peer: object) -> Session:
        if not isinstance(peer, tuple):
            path = str(sock.getsockname())
            return self._engine.clients.open(
                fd=sock.fileno(), address=f"{path}:0", local_address=f"{path}:0", unix_socket=True
            )
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        keepalive(sock, self._config.tcp_keepalive)
        return self._engine.clients.open(
            fd=sock.fileno(), address=show_address(peer), local_address=show_address(sock.getsockname())
        )

    def denies(self, peer: object) -> bool:
        """Protected mode: without a password only this machine may connect."""
        if not self._config.protected_mode or not self._engine.clients.access.users.default.needs_no_password:
            return False
        host = peer[0] if isinstance(peer, tuple) else ""
        return host not in ("127.0.0.1", "::1", "::ffff:127.0.0.1") and not host.startswith("127.")


def show_address(address: object) -> str:
    """``ip:port``, or ``[ip]:port`` for IPv6."""
    if not isinstance(address, tuple):
        return str(address)
    host, port = address[0], address[1]
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def keepalive(sock: socket.SocketType | SocketType, seconds: int) -> None:
    """Probe a silent peer after ``seconds``, then three times at a third of that (0: never)."""
    if not seconds:
        return
    seconds = min(seconds, 32767)  # Linux refuses more.
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, TCP_KEEPIDLE, seconds)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, max(1, seconds // 3))
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3)
