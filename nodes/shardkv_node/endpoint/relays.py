"""The connections that this node relays to the front, and those that wait for one.

None of a client's bytes is read before a front has accepted it, so it can be offered to one front after another. A
client that gives up meanwhile has often sent a request already. That request must not run, because the client
considers it failed.
"""

import errno
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from shardkv.cluster.clients import front
from shardkv.extensions import is_compiled

from ..clients.accepting import keepalive
from ..clients.dead_links import patience_of, probe_when_idle
from ..platforms import bind_without_port, has_hung_up
from ..process.clock import stopwatch
from ..process.periodic import Alarm
from ..process.process import raise_descriptor_limit
from ..process.resolver import resolver
from ..process.tasks import start_task
from .pipes import Pipes, TaskPipes, close_pair

if TYPE_CHECKING:
    from shardkv.cluster.topology.nodes import Node, NodeId
    from shardkv.config import Config

    from ..clients.reactor import Reactor
    from ..process.logs import Log

#: The first pause before a front that did not accept is tried again. Only the oldest client retries, on behalf of all.
_RETRY_SECONDS: Final = 0.01
#: The pause between retries grows up to this.
_LONGEST_RETRY_SECONDS: Final = 0.2
#: A connection waits for a front for two node timeouts and this many seconds, as a forwarded request does.
_PATIENCE_SECONDS: Final = 10.0
#: A client that is accepted at the first attempt and within this time is served even if it has closed its sending side,
#: because it may still be reading, as ``nc -N`` does.
_PROMPT_SECONDS: Final = 1.0
_NO_PRIMARY: Final = "no primary serves"


def speaks_tls(config: Config) -> bool:
    """Whether the endpoint's clients use TLS. With ``tls-cluster`` they must, because their bytes are relayed
    unchanged."""
    return config.tls_cluster or not config.port


def refuse(config: Config, sock: socket.socket, error: bytes) -> None:
    """Close a new connection. A client without TLS gets the error first."""
    with sock, suppress(OSError):
        sock.setblocking(False)
        if not speaks_tls(config):
            sock.send(error)
            sock.recv(65536)  # Closing with unread input would reset the connection and discard the error.


@dataclass(slots=True, eq=False)
class _WaitingClient:
    """A connection that no front has accepted yet."""

    sock: socket.socket
    peer: tuple[str, int]
    since: float
    delayed: bool = False  #: an attempt has failed, or there was no front
    reason: str = _NO_PRIMARY  #: why the client is still waiting
    upstream: socket.socket | None = None  #: the running attempt's connection to the front
    greeting: bytes = b""  #: the part of the greeting that is not sent yet

    @property
    def has_given_up(self) -> bool:
        return (self.delayed or stopwatch() - self.since > _PROMPT_SECONDS) and has_hung_up(self.sock)


class Relays:
    """Connects clients to the front. ``key_of`` returns the key that signs greetings to a node, or None until that node
    has been heard from."""

    def __init__(self, config: Config, reactor: Reactor, log: Log, key_of: Callable[[NodeId], bytes | None]) -> None:
        self._config = config
        self._reactor = reactor
        self._log = log
        self._key_of = key_of
        self._myself = ""
        self._front: Node | None = None
        self._waiting: dict[_WaitingClient, None] = {}  #: the clients that no front has accepted, oldest first
        self._awaiting_retry: dict[_WaitingClient, None] = {}  #: the waiting clients that have no running attempt
        self._retry = Alarm(self._try_oldest)
        self._retry_is_set = False
        self._retry_seconds = _RETRY_SECONDS
        self._logged_reason = ""  #: why clients were last turned away, so that it is logged once
        self._pipes: Pipes | None = None
        self._finishing: TaskPipes  #: the connections that only wait for their last replies
        self._nursery: trio.Nursery

    @property
    def relayed(self) -> int:
        """How many clients are connected to the front."""
        return 0 if self._pipes is None else len(self._pipes)

    @property
    def waiting(self) -> int:
        """How many clients are waiting for a front."""
        return len(self._waiting)

    @property
    def is_full(self) -> bool:
        """Whether one more client would exceed ``maxclients``, or take descriptors that the node itself needs."""
        clients, most = self.relayed + self.waiting, self._config.maxclients
        descriptors = raise_descriptor_limit(3 * most)  # A local client needs one descriptor, and a relayed one two.
        return clients >= most or 2 * clients + self._reactor.clients >= descriptors

    def start(self, nursery: trio.Nursery) -> None:
        """Begin to serve."""
        self._nursery = nursery
        self._finishing = TaskPipes(nursery)
        start_task(nursery, "Retrying to relay clients", self._retry.run)

    def take(self, sock: socket.socket, peer: tuple[str, int]) -> None:
        """Connect a new client to the front, as soon as there is one."""
        client = _WaitingClient(sock, peer, stopwatch())
        self._waiting[client] = None
        self._attempt(client)

    @property
    def is_finishing(self) -> bool:
        """Whether a connection that is being closed waits for its last replies."""
        return bool(self._finishing)

    def end_relayed(self, seconds: float, *, is_patient: bool = True) -> None:
        """Close the relayed connections. They get so many seconds for the replies to the requests that have been passed
        on. Without any, those that are being closed already wait no longer. ``is_patient``: they also wait for a silent
        front."""
        released = [] if seconds else self._finishing.release()
        released += () if self._pipes is None else self._pipes.release()
        for client, upstream, replies in released:
            if seconds:
                self._finishing.finish(client, upstream, replies, seconds, is_patient=is_patient)
            else:
                close_pair(socket.socket(fileno=client), socket.socket(fileno=upstream))
        self._reactor.yield_soon()

    def follow(self, myself: NodeId, node: Node | None) -> None:
        """Switch to another front, or to none, after ``end_relayed``. Waiting clients are offered to the new front."""
        self._myself, self._front, self._retry_seconds = myself, node, _RETRY_SECONDS
        for client in list(self._waiting):
            client.delayed = True
            self._end_attempt(client)
            self._attempt(client)

    def release(self) -> list[tuple[socket.socket, tuple[str, int]]]:
        """Stop relaying, because this node has become the front. Returns the waiting clients with their addresses."""
        self.follow(self._myself, None)
        clients = [(client.sock, client.peer) for client in self._waiting]
        self._waiting.clear()
        self._awaiting_retry.clear()
        return clients

    def close_all(self, seconds: float) -> None:
        """``end_relayed``, and close the connections that wait, without an error: their clients try another node."""
        self.end_relayed(seconds)
        for client in list(self._waiting):
            self._end_attempt(client)
            client.sock.close()
        self._waiting.clear()
        self._awaiting_retry.clear()

    def turn_away(self, reason: str) -> None:
        """Close the connections of all waiting clients, with an error that gives this reason."""
        for client in list(self._waiting):
            self._give_up(client, reason)

    @property
    def has_clients(self) -> bool:
        """Whether any client is relayed, or waits for that."""
        return bool(self._pipes or self._waiting or self._finishing)

    def expire(self) -> None:
        """Close the connections that have waited too long, have died, or whose clients have left. Call it regularly."""
        if self._pipes:
            self._pipes.close_dead(patience_of(self._config))
        self._finishing.close_dead(patience_of(self._config))
        limit = stopwatch() - 2 * self._config.cluster_node_timeout / 1000 - _PATIENCE_SECONDS
        for client in list(self._waiting):
            if client.has_given_up:
                self._dismiss(client)
            elif client.since < limit:
                self._give_up(client, client.reason)

    # ---- attempts

    def _attempt(self, client: _WaitingClient) -> None:
        self._awaiting_retry.pop(client, None)
        node = self._front
        if client.has_given_up:
            self._dismiss(client)
        elif node is None:
            self._retry_later(client, _NO_PRIMARY)
        elif (key := self._key_of(node.id)) is None:
            self._retry_later(client, f"the primary {node.address} has not been heard")
        elif not key:
            self._give_up(client, f"the primary {node.address} has no endpoint-port")
        else:
            self._run_step(client, node, partial(self._connect, key=key))

    def _run_step(self, client: _WaitingClient, node: Node, step: Callable[[_WaitingClient, Node], None]) -> None:
        try:
            step(client, node)
        except BlockingIOError:
            pass
        except OSError as error:
            self._retry_later(client, f"the primary {node.address} is not reachable: {error.strerror or error}")

    def _connect(self, client: _WaitingClient, node: Node, key: bytes) -> None:
        config = self._config
        greeting = front.Greeting(self._myself, client.peer[:2], client.sock.getsockname()[:2], speaks_tls(config))
        client.greeting = front.pack_greeting(greeting, key)
        if not (address := resolver.reached(node.ip)):
            raise OSError("the cluster bus has not connected to it")
        upstream = client.upstream = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
        upstream.setblocking(False)
        if source := resolver.reached(config.bind_source_addr):
            bind_without_port(upstream, source)
        if (code := upstream.connect_ex((address, node.bus_port))) not in (0, errno.EINPROGRESS):
            raise OSError(code, os.strerror(code))
        ready = partial(self._run_step, client, node, self._greet)
        self._reactor.add_reader(upstream.fileno(), ready, partial(self._give_up, client, "an internal error"))
        self._reactor.poll_writable(upstream.fileno(), True)

    def _greet(self, client: _WaitingClient, node: Node) -> None:
        """Send the greeting once the connection is established, and then read the front's answer."""
        upstream = client.upstream
        assert upstream is not None
        if client.greeting:
            client.greeting = client.greeting[upstream.send(client.greeting) :]
            self._reactor.poll_writable(upstream.fileno(), bool(client.greeting))
        elif (answer := upstream.recv(1)) == front.MISMATCH:
            self._give_up(client, f"only one of this node and the primary {node.address} uses TLS for it")
        elif answer != front.ACCEPTED:
            self._retry_later(client, f"the primary {node.address} does not serve")
        else:
            self._start_relaying(client, upstream)
            self._logged_reason, self._retry_seconds = "", _RETRY_SECONDS
            for other in list(self._awaiting_retry):
                self._attempt(other)

    def _start_relaying(self, client: _WaitingClient, upstream: socket.socket) -> None:
        if client.has_given_up:
            self._dismiss(client)
            return
        pipes = self._pipes = self._pipes if self._pipes is not None else self._start_pipes()
        for sock in (client.sock, upstream):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        keepalive(client.sock, self._config.tcp_keepalive)
        probe_when_idle(upstream, self._config)
        client.sock.setblocking(False)
        self._reactor.remove_reader(upstream.fileno())
        del self._waiting[client]
        pipes.add(client.sock.detach(), upstream.detach())
        if isinstance(pipes, TaskPipes):
            self._reactor.yield_soon()

    def _retry_later(self, client: _WaitingClient, reason: str) -> None:
        self._end_attempt(client)
        client.delayed, client.reason = True, reason
        self._awaiting_retry[client] = None
        self._schedule_retry()

    def _schedule_retry(self) -> None:
        if self._front is not None and not self._retry_is_set:
            self._retry_is_set = True
            self._retry.set(self._retry_seconds)
            self._retry_seconds = min(self._retry_seconds * 1.25, _LONGEST_RETRY_SECONDS)
            self._reactor.yield_soon()

    def _try_oldest(self) -> None:
        self._retry_is_set = False
        if self._awaiting_retry:
            self._attempt(next(iter(self._awaiting_retry)))
        if self._awaiting_retry:
            self._schedule_retry()

    def _end_attempt(self, client: _WaitingClient) -> None:
        if client.upstream is not None:
            self._reactor.remove_reader(client.upstream.fileno())
            client.upstream.close()
            client.upstream = None

    # ---- closing connections

    def _give_up(self, client: _WaitingClient, reason: str) -> None:
        if reason != self._logged_reason:
            self._logged_reason = reason
            self._log("warning", f"Closing connections to the endpoint port: {reason}.")
        self._dismiss(client, reason)

    def _dismiss(self, client: _WaitingClient, reason: str = "the client has left before a primary served") -> None:
        self._end_attempt(client)
        self._waiting.pop(client, None)
        self._awaiting_retry.pop(client, None)
        with suppress(OSError):
            if not client.sock.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT):
                # The client has asked nothing, and would mistake an error for the reply to its next request.
                client.sock.close()
        refuse(self._config, client.sock, f"-CLUSTERDOWN The endpoint cannot be served: {reason}\r\n".encode())

    def _start_pipes(self) -> Pipes:
        if is_compiled("..clients.relay_thread", __package__):
            from ..clients.relay_thread import ThreadPipes

            return ThreadPipes()
        return TaskPipes(self._nursery)
