"""The connections that this node relays to the front."""

from __future__ import annotations

import socket
from collections.abc import Callable
from typing import TYPE_CHECKING

import trio

from shardkv.cluster import front
from shardkv.extensions import is_compiled

from ..clients.accepting import keepalive
from ..process.process import raise_descriptor_limit
from .pipes import Pipes, TaskPipes

if TYPE_CHECKING:
    from shardkv.cluster.nodes import Node, NodeId
    from shardkv.config import Config


class Unreachable(Exception):
    """The front has not taken a connection; ``str()`` says why. ``final``: another attempt would not help."""

    def __init__(self, reason: str, *, final: bool = False) -> None:
        super().__init__(reason)
        self.final = final


class Relays:
    """``key_of`` returns the key for a node's greetings: None while that node has not been heard."""

    def __init__(self, config: Config, key_of: Callable[[NodeId], bytes | None]) -> None:
        self._config = config
        self._key_of = key_of
        self._pipes: Pipes | None = None
        self._nursery: trio.Nursery

    def __len__(self) -> int:
        return 0 if self._pipes is None else len(self._pipes)

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Keep the connections until cancelled."""
        try:
            async with trio.open_nursery() as self._nursery:
                task_status.started()
                await trio.sleep_forever()
        finally:
            self.close_all()

    async def open(
        self, client: socket.socket, peer: tuple[str, int], myself: str, node: Node, *, secure: bool
    ) -> None:
        """Join a client to the front. Raises Unreachable, and then none of its bytes has been read."""
        key = self._key_of(node.id)
        if key is None:
            raise Unreachable(f"the primary {node.address} has not been heard")
        if not key:
            raise Unreachable(f"the primary {node.address} has no endpoint-port", final=True)
        try:
            greeting = front.Greeting(myself, peer[:2], client.getsockname()[:2], secure)
            with trio.socket.socket(socket.AF_INET6 if ":" in node.ip else socket.AF_INET) as upstream:
                await self._greet(upstream, node, front.pack_greeting(greeting, key))
                await trio.lowlevel.checkpoint_if_cancelled()  # the front may have changed meanwhile
                pipes = self._pipes = self._pipes if self._pipes is not None else self._start_pipes()
                sock: socket.socket | trio.socket.SocketType
                for sock in (client, upstream):
                    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    keepalive(sock, self._config.tcp_keepalive)
                client.setblocking(False)
                pipes.add(client.detach(), upstream.detach())
        except OSError as error:
            raise Unreachable(f"the primary {node.address} is not reachable: {error.strerror or error}") from None

    async def _greet(self, upstream: trio.socket.SocketType, node: Node, greeting: bytes) -> None:
        """Connect without ``dial``, which would make a relayed connection cost a quarter more."""
        if self._config.bind_source_addr:
            await upstream.bind((self._config.bind_source_addr, 0))
        await upstream.connect((node.ip, node.bus_port))
        await upstream.send(greeting)
        answer = await upstream.recv(1)
        if answer == front.MISMATCH:
            raise Unreachable(f"only one of this node and the primary {node.address} uses TLS for it", final=True)
        if answer != front.ACCEPTED:
            raise Unreachable(f"the primary {node.address} does not serve")

    def _start_pipes(self) -> Pipes:
        raise_descriptor_limit(3 * self._config.maxclients)  # its own clients, and two for each relayed one
        if is_compiled("..clients.relay_thread", __package__):
            from ..clients.relay_thread import ThreadPipes

            return ThreadPipes()
        return TaskPipes(self._nursery)

    def close_all(self) -> None:
        """Close every relayed connection."""
        if self._pipes is not None:
            self._pipes.close_all()
