"""Lets a process that ``multiprocessing`` starts by ``spawn`` or ``forkserver`` use the engines of its parent.

Such a worker inherits no memory. It gets a call to make at its start, along with the data that ``multiprocessing``
sends it, and reaches an engine through a port of 127.0.0.1. A connection begins with a secret that names the engine.
"""

from __future__ import annotations

import secrets
import socket
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakKeyDictionary, WeakValueDictionary

from . import forks
from .listener import relay, shut_down
from .options import words_of
from .platforms import at_fork
from .sockets import EngineSocket
from .unpatched import Socket, accept, blocking, getpid, start_thread

if TYPE_CHECKING:
    from .engine_host import EngineHost

_SECRET_SIZE: Final = 16
_hosts: Final[WeakValueDictionary[bytes, EngineHost]] = WeakValueDictionary()
#: The connections that this process has opened to engines of its ancestors.
_connections: Final[WeakKeyDictionary[socket.socket, EngineHost | RemoteEngine]] = WeakKeyDictionary()
at_fork(after_in_child=_connections.clear)


@dataclass(frozen=True, slots=True)
class RemoteEngine:
    """An engine of an ancestor process. All fields after the secret are those of its ``EngineHost``."""

    port: int
    secret: bytes
    has_users: bool
    has_logins: bool
    seed: int
    options: Mapping[str, object]


def remote(host: EngineHost | RemoteEngine) -> RemoteEngine:
    """What a worker needs to reach an engine, for as long as this process uses it."""
    if isinstance(host, RemoteEngine):
        return host
    secret = secrets.token_bytes(_SECRET_SIZE)
    _hosts[secret] = host
    options = {name: words_of({name: value})[1::2] for name, value in host.options.items()}  # they can be pickled
    return RemoteEngine(_port_of(getpid()), secret, host.has_users, host.has_logins, host.seed, options)


def connect(host: EngineHost | RemoteEngine) -> socket.socket:
    """A connection to an engine in another process. Raises OSError if that process has ended."""
    if isinstance(host, RemoteEngine):
        sock = socket.create_connection(("127.0.0.1", host.port))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.sendall(host.secret)
    else:
        sock = socket.socket(fileno=forks.connect_to_original(host).detach())
    _connections[sock] = host
    return sock


def disconnect(host: EngineHost | RemoteEngine) -> None:
    """End the connections that ``connect`` has opened to an engine."""
    for sock, target in list(_connections.items()):
        if target is host:
            shut_down(sock)


@cache
def _port_of(process: int) -> int:
    """Listen until the process ends. A forked one lacks the thread, so it needs a port of its own."""
    listener = blocking(socket.create_server(("127.0.0.1", 0)))
    start_thread(_accept, listener)
    return int(listener.getsockname()[1])


def _accept(listener: Socket) -> None:
    while True:
        with suppress(ConnectionError):
            start_thread(_admit, accept(listener))


def _admit(peer: Socket) -> None:
    def to_its_engine() -> Socket | EngineSocket:
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        host = _hosts.get(peer.recv(_SECRET_SIZE))  # it was sent in one segment
        if host is None:
            raise ConnectionRefusedError
        return forks.connect(host)

    relay(to_its_engine, peer)


class _Call:
    """It is made when it is unpickled."""

    def __init__(self, function: Callable[..., object], *arguments: object) -> None:
        self._call = function, arguments

    def __reduce__(self) -> tuple[Callable[..., object], tuple[object, ...]]:
        return self._call


@contextmanager
def calling_at_start(function: Callable[..., object], arguments: Callable[[], tuple[object, ...]]) -> Iterator[None]:
    """A worker that is started inside the block calls ``function(*arguments())`` before it imports the main module."""
    from multiprocessing import forkserver, spawn  # only a redirect needs them

    usual_data: Any = spawn.get_preparation_data
    server: Any = vars(forkserver)["_forkserver"]
    usual_start = server.ensure_running

    def data(name: str) -> dict[str, Any]:
        set_path = _Call(exec, "import sys; sys.path[:] = path", {"path": sys.path})  # to find this package
        return {**usual_data(name), "shardkv": (set_path, _Call(function, *arguments()))}

    def start_without_preloading() -> None:
        """The fork server would import the application before that call."""
        preloaded, server._preload_modules = server._preload_modules, []
        try:
            usual_start()
        finally:
            server._preload_modules = preloaded

    spawn.get_preparation_data, server.ensure_running = data, start_without_preloading
    try:
        yield
    finally:
        spawn.get_preparation_data = usual_data
        del server.ensure_running
