"""How a node reaches another: from which address, whether by TLS, and under which login.

| connection | to | TLS with |
|---|---|---|
| the bus, relayed clients | the bus port | ``tls-cluster`` |
| forwarded requests, transactions, slots, shared configuration | the client port | either option |
| replication | the client port | ``tls-replication``, as in Redis |
| MIGRATE | what its client names | ``tls-cluster``, as in Redis |
"""

import os
import socket
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING

import trio

from shardkv.cluster.clients.routing import client_port
from shardkv.cluster.timing import QUICK_ANSWER

from ..clients.dead_links import patience_of, probe_when_idle
from ..process.resolver import resolver
from ..process.tasks import start_task

if TYPE_CHECKING:
    from shardkv.cluster.topology.nodes import Node, NodeId
    from shardkv.config import Config

    from ..clients.polled import Polled
    from ..clients.tls import Stream, Tls


async def dial(source: str | None, host: str, port: int, *, is_peer: bool = False) -> trio.SocketStream:
    """A TCP connection from ``bind-source-addr``, if that is set. If the host ``is_peer``, which means a node of the
    cluster, its last good addresses will do. Raises only OSError."""
    if not host or not 0 < port < 65536:
        raise socket.gaierror(socket.EAI_NONAME, "not a valid address or host name")
    addresses = await (resolver.look_up_peer if is_peer else resolver.look_up)(host)
    sources = await resolver.look_up_peer(source) if source else ()

    async def connect(address: str) -> trio.SocketStream:
        local = next((each for each in sources if (":" in each) == (":" in address)), sources[0] if sources else None)
        stream = await trio.open_tcp_stream(address, port, local_address=local)
        if is_peer:
            resolver.note_reached(host, address)
            resolver.note_reached(source or "", local or "")
        return stream

    if len(addresses) == 1:
        return await connect(addresses[0])
    return await _first_to_connect(sorted(addresses, key=resolver.reached(host).__ne__), connect)


async def _first_to_connect(
    addresses: Sequence[str], connect: Callable[[str], Awaitable[trio.SocketStream]]
) -> trio.SocketStream:
    """Begin with each address when the one before has failed or is slow. Trio does that only for its own lookups."""
    streams: list[trio.SocketStream] = []
    errors = [OSError("no connection could be made")]

    async def attempt(address: str) -> None:
        try:
            streams.append(await connect(address))
            nursery.cancel_scope.cancel()
        except OSError as error:
            errors.append(error)

    try:
        async with trio.open_nursery() as nursery:
            for address in addresses:
                has_ended = trio.Event()
                start_task(nursery, "Dialling one of several addresses", attempt, address, afterwards=has_ended.set)
                with trio.move_on_after(QUICK_ANSWER):
                    await has_ended.wait()
        if not streams:
            raise errors[-1]
        return streams.pop()
    finally:
        for stream in streams:
            stream.socket.close()


def unwrapped(stream: trio.SocketStream) -> socket.socket:
    """The non-blocking socket of a stream, which is closed. Trio's wrapper can send only by waiting."""
    with stream.socket as wrapped:
        sock = socket.socket(fileno=os.dup(wrapped.fileno()))
    sock.setblocking(False)
    return sock


class Dialler:
    """Connects to the client ports of other nodes. ``login_for`` returns a user, or nothing, and a password."""

    def __init__(self, config: Config, tls: Tls, login_for: Callable[[NodeId], tuple[bytes, bytes]]) -> None:
        self._config = config
        self._tls = tls
        self._login_for = login_for

    @property
    def patience(self) -> float:
        """After how many seconds without an answer from the other host a connection counts as dead."""
        return patience_of(self._config)

    def is_secure(self, node: Node) -> bool:
        """Whether connections to a node use TLS."""
        return (self._config.tls_cluster or self._config.tls_replication) and bool(node.tls_port)

    def port(self, node: Node) -> int:
        """The port that they go to."""
        return client_port(node, self.is_secure(node))

    def login(self, node: Node) -> list[tuple[bytes, ...]]:
        """The requests that they begin with."""
        user, password = self._login_for(node.id)
        return [(b"AUTH", user, password) if user else (b"AUTH", password)] if password else []

    async def stream(self, node: Node) -> Stream:
        """A connection for a task. Raises OSError."""
        stream = await self._dial(node)
        return self._tls.dialled(stream) if self.is_secure(node) else stream

    async def polled(self, node: Node) -> Polled:
        """A connection for the reactor. Raises OSError."""
        sock = unwrapped(await self._dial(node))
        return await self._tls.enter(sock) if self.is_secure(node) else sock

    async def _dial(self, node: Node) -> trio.SocketStream:
        stream = await dial(self._config.bind_source_addr, node.ip or "127.0.0.1", self.port(node), is_peer=True)
        probe_when_idle(stream.socket, self._config)
        return stream
