"""A peer that talks to a node's bus."""

import socket
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from time import time

import trio
from shardkv_node.clients.listeners import listen_tcp
from shardkv_node.cluster.bus import Bus
from shardkv_node.cluster.bus_links import BusLimits

from shardkv.cluster.bus.handshake import Handshake
from shardkv.cluster.bus.messages import Header
from shardkv.cluster.effects import Connect
from shardkv.cluster.events import Event, LinkAccepted, LinkUp, Received

HOST = "127.0.0.1"
SECRET = b"a long and random secret"


def header(sender: str) -> Header:
    return Header(sender, 1, 1, bytes(2048), None, 0, "", 7000, 0, 17000, 1, 0, True, "", "", "")


class Peer:
    """A bus that only records its events."""

    def __init__(self, name: str, secret: bytes = b"", limits: BusLimits | None = None) -> None:
        self.name = name
        self.events: list[Event] = []
        self.accepted: list[Event] = []
        self.lines: list[str] = []
        self.port = 0
        self.bus = Bus(
            deliver=lambda event: (self.accepted if isinstance(event, LinkAccepted) else self.events).append(event),
            log=lambda level, text: self.lines.append(text) if level == "warning" else None,
            clock=time,
            secret=secret,
            limits=limits,
        )

    @asynccontextmanager
    async def running(self) -> AsyncIterator[Peer]:
        listening = listen_tcp([HOST], self.port, 511)
        self.port = listening[0].getsockname()[1]
        async with trio.open_nursery() as nursery:
            self.bus.start(nursery)
            nursery.start_soon(accept_for, self.bus, listening[0])
            yield self
            nursery.cancel_scope.cancel()

    def dial(self, link: int, port: int) -> None:
        self.bus.connect(Connect(link, "?", HOST, port))

    def heard(self) -> list[object]:
        return [event.message for event in self.events if isinstance(event, Received)]


async def accept_for(bus: Bus, listening: socket.socket) -> None:
    with listening:
        while True:
            await trio.lowlevel.wait_readable(listening)
            with suppress(BlockingIOError):
                bus.take(listening.accept()[0])


async def until(condition: Callable[[], object]) -> None:
    with trio.fail_after(30):
        while not condition():  # noqa: ASYNC110 - the conditions are of many kinds, and none is an event of its own
            await trio.sleep(0.002)


def listen() -> trio.SocketListener:
    """A bare listener on a free port, for a peer that is not a bus."""
    return trio.SocketListener(trio.socket.from_stdlib_socket(listen_tcp([HOST], 0, 16)[0]))


async def connected(a: Peer, b: Peer, link: int = 1) -> None:
    a.dial(link, b.port)
    await until(lambda: LinkUp(link) in a.events)


def meet(dialer: Handshake, acceptor: Handshake) -> None:
    """Carries bytes between the two until both are silent."""
    data = dialer.start() + acceptor.start()
    sides = [acceptor, dialer]
    while data:
        data = sides[0].feed(data)
        sides.reverse()
