"""Listening sockets: TCP addresses and a unix socket, with Redis's notation for ``bind``."""

import errno
import os
import shutil
import socket
import stat
from collections.abc import Callable, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING

from ..process.resolver import is_address

if TYPE_CHECKING:
    from shardkv.config import Config

_UNAVAILABLE = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT, errno.ENOPROTOOPT, errno.EPROTONOSUPPORT)
_ALL = {"*": (socket.AF_INET, "0.0.0.0"), "::*": (socket.AF_INET6, "::")}


class ListenFault(Exception):
    """A socket cannot be bound. ``str()`` is the reason for the log; ``port`` is 0 for a unix socket."""

    def __init__(self, reason: str, port: int = 0) -> None:
        super().__init__(reason)
        self.port = port


def listen_tcp(addresses: Sequence[str], port: int, backlog: int) -> list[socket.socket]:
    """Listen on each address (``*`` and ``::*`` are all; a leading ``-`` means: if the machine has it), of which there
    may be none. Raises ListenFault."""
    made: list[socket.socket] = []
    try:
        # An address goes before the names, which may stand for it too.
        for address in sorted(addresses, key=lambda word: _is_name(word.removeprefix("-"))):
            optional = address.startswith("-")
            host = address[1:] if optional else address
            try:
                _listen_on_host(host, port, backlog, made)
            except OSError as error:
                if optional and error.errno in _UNAVAILABLE:
                    continue
                reason = f"Could not create server TCP listening socket {host}:{port}: bind: {error.strerror or error}"
                raise ListenFault(reason, port) from error
        if addresses and not made:
            raise ListenFault(
                f"Could not create server TCP listening socket: none of the addresses is available on port {port}", port
            )
    except ListenFault:
        for sock in made:
            sock.close()
        raise
    return made


@cache
def resolve(host: str) -> tuple[tuple[socket.AddressFamily, str], ...]:
    """Return the first address of each family for a word of ``bind``. The result is cached, because the node reopens
    ports by itself, and must not wait for a name server then. Raises OSError."""
    try:
        found = socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    except ValueError as error:
        raise OSError("not a valid address or host name") from error
    first: dict[socket.AddressFamily, str] = {}
    for family, *_, resolved in found:
        first.setdefault(family, str(resolved[0]))
    return tuple(first.items())


def _is_name(host: str) -> bool:
    return host not in _ALL and not is_address(host)


def _listen_on_host(host: str, port: int, backlog: int, made: list[socket.socket]) -> None:
    """Add a listener for each address of a host that this machine has. A name skips those that are covered already.
    Raises OSError if the machine has none of them, or if one is in use."""
    addresses = (_ALL[host],) if host in _ALL else resolve(host)
    covered = {(sock.family, sock.getsockname()[0]) for sock in made} if _is_name(host) else set()
    missing: list[OSError] = []
    for family, where in addresses:
        if covered.isdisjoint([(family, where), *(each for each in _ALL.values() if each[0] == family)]):
            try:
                made.append(_listen_one(family, where, port, backlog))
            except OSError as error:
                if error.errno not in _UNAVAILABLE:
                    raise
                missing.append(error)
    if len(missing) == len(addresses):
        raise missing[0]


def _listen_one(family: socket.AddressFamily, where: str, port: int, backlog: int) -> socket.socket:
    sock = socket.socket(family, socket.SOCK_STREAM)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        sock.bind((where, port))
        sock.listen(backlog)
        sock.setblocking(False)
    except OSError:
        sock.close()
        raise
    return sock


def listen_unix(path: str, mode: int, group: str, backlog: int) -> socket.socket:
    """Listen on a unix socket, whose file has this mode unless it is 0, and this group unless it is empty. A socket
    that an earlier run left is replaced; any other file is not. Raises ListenFault."""
    try:
        if stat.S_ISSOCK(os.stat(path).st_mode):
            os.unlink(path)
    except FileNotFoundError:
        pass
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        sock.bind(path)
        if mode:
            os.chmod(path, mode)
        if group:
            shutil.chown(path, group=group)
        sock.listen(backlog)
        sock.setblocking(False)
    except LookupError as error:
        sock.close()
        raise ListenFault(f"Failed opening Unix socket: unixsocketgroup: {error.args[0]}") from error
    except OSError as error:
        sock.close()
        raise ListenFault(f"Failed opening Unix socket: bind: {error.strerror or error}") from error
    return sock


class Listeners:
    """The TCP listeners for clients: created at start-up, changed by CONFIG SET port and bind."""

    def __init__(
        self,
        watch: Callable[[Sequence[socket.socket]], None],
        close: Callable[[Sequence[socket.socket]], None],
        backlog: int,
    ) -> None:
        """``watch`` begins to accept from sockets, ``close`` ends that and closes them."""
        self._watch = watch
        self._close = close
        self._backlog = backlog
        self._sockets: list[socket.socket] = []
        self.where: tuple[tuple[str, ...], int] = ((), 0)
        self._before: tuple[tuple[str, ...], int] = ((), 0)

    def __bool__(self) -> bool:
        """Whether there is any."""
        return bool(self._sockets)

    def open(self, addresses: Sequence[str], port: int) -> None:
        """Replace the listeners; port 0 means none. Raises ListenFault and then keeps the old addresses."""
        before, old = self.where, self._sockets
        if port == before[1]:
            # A specific and a wildcard address conflict on one port, so the old sockets close first.
            self._close(old)
            old = self._sockets = []
        try:
            made = listen_tcp(addresses, port, self._backlog) if port else []
        except ListenFault:
            if port == before[1]:
                self._sockets = listen_tcp(*before, self._backlog)
                self._watch(self._sockets)
            raise
        self._close(old)
        self._sockets, self.where, self._before = made, (tuple(addresses), port), before
        self._watch(made)

    def go_back(self) -> None:
        """Undo the last change."""
        self.open(*self._before)

    def suspend(self) -> None:
        """Close the sockets, so that new connections are refused, but remember the addresses."""
        self._close(self._sockets)
        self._sockets = []

    def resume(self) -> None:
        """Undo ``suspend``. Raises ListenFault if the port has been taken meanwhile."""
        addresses, port = self.where
        self.where = addresses, 0
        self.open(addresses, port)


class UnixListener:
    """Listens on ``unixsocket``. ``watch`` and ``close`` are as for ``Listeners``. Raises ListenFault."""

    def __init__(
        self,
        watch: Callable[[Sequence[socket.socket]], None],
        close: Callable[[Sequence[socket.socket]], None],
        config: Config,
    ) -> None:
        self._watch = watch
        self._close = close
        self._listen = partial(
            listen_unix, config.unixsocket, config.unixsocketperm, config.unixsocketgroup, config.tcp_backlog
        )
        self._sockets: list[socket.socket] = []
        self.resume()

    def suspend(self) -> None:
        """Close the socket, so that new connections are refused."""
        self._close(self._sockets)
        self._sockets = []

    def resume(self) -> None:
        """Undo ``suspend``. Raises ListenFault."""
        self._sockets = [self._listen()]
        self._watch(self._sockets)
